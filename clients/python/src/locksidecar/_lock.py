"""The locks that the work receives, and the context manager that provides them."""

import asyncio
import threading
from types import TracebackType
from typing import Protocol

from ._acquire import acquire
from ._errors import LockLost
from ._grant import Grant
from ._request import Request
from ._runtime import ASYNCIO, THREADS, run
from ._transport import Transport


class BaseLock:
    def __init__(self, grant: Grant) -> None:
        self._grant = grant

    @property
    def key(self) -> str:
        """The locked key. For a run with an ID, it is KEY@ID."""
        return self._grant.key

    @property
    def fencing_token(self) -> int:
        """A number that increases with each grant of the key."""
        return self._grant.fencing_token

    def held(self) -> bool:
        """Reports whether the work may still rely on the lock. It sends no request."""
        return self._grant.held()

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.key!r} fencing_token={self.fencing_token}>"


class Lock(BaseLock):
    """A lock that a thread holds."""

    def __init__(self, grant: Grant) -> None:
        super().__init__(grant)
        self._lost = threading.Event()
        grant.watch(self._lost.set)

    @property
    def lost(self) -> threading.Event:
        """An event that is set when the lock is lost. The work must then stop."""
        if not self.held() and self._grant.inherited:
            self._lost = threading.Event()  # the old one may have been locked during the fork
            self._lost.set()
        return self._lost


class AsyncLock(BaseLock):
    """A lock that an asyncio task holds."""

    def __init__(self, grant: Grant) -> None:
        super().__init__(grant)
        self._lost = asyncio.Event()
        self._loop = asyncio.get_running_loop()
        self._thread = threading.get_ident()
        grant.watch(self._signal_loss)

    @property
    def lost(self) -> asyncio.Event:
        """An event that is set when the lock is lost. The work must then stop."""
        if not self.held() and self._grant.inherited:
            self._lost = asyncio.Event()  # the old one belongs to the parent's event loop
            self._lost.set()
        return self._lost

    def _signal_loss(self) -> None:
        if threading.get_ident() == self._thread:
            self._lost.set()
        else:  # work in another thread has called held
            self._loop.call_soon_threadsafe(self._lost.set)


class LockContext(Protocol):
    """The context manager of one with or async with statement."""

    def __enter__(self) -> Lock: ...

    def __exit__(self, kind: type | None, error: BaseException | None, traceback: TracebackType | None) -> None: ...

    async def __aenter__(self) -> AsyncLock: ...

    async def __aexit__(
        self, kind: type | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...


class Block:
    """Implements LockContext."""

    def __init__(self, transport: Transport, request: Request) -> None:
        self._transport = transport
        self._request = request
        self._unused = threading.Lock()
        self._grant: Grant | None = None

    @property
    def entered(self) -> bool:
        return self._grant is not None

    @property
    def lost(self) -> bool:
        return self._grant is not None and bool(self._grant.loss)

    def __enter__(self) -> Lock:
        self._use()
        try:
            self._grant = run(acquire(self._transport, THREADS, self._request))
            return Lock(self._grant)
        except BaseException:
            self._abandon()
            raise

    def __exit__(self, kind: type | None, error: BaseException | None, traceback: TracebackType | None) -> None:
        try:
            run(self._release(error))
        except KeyboardInterrupt:
            self._abandon()
            raise

    async def __aenter__(self) -> AsyncLock:
        self._use()
        try:
            self._grant = await acquire(self._transport, ASYNCIO, self._request)
            return AsyncLock(self._grant)
        except BaseException:
            self._abandon()
            raise

    async def __aexit__(self, kind: type | None, error: BaseException | None, traceback: TracebackType | None) -> None:
        if error is not None or not self._request.on_success:
            await self._release(error)  # a cancellation closes the connection, which releases the lock
            return

        # Without its record, the work would run again. Only a second cancellation stops the recording.
        recording = asyncio.create_task(self._release(None))
        try:
            await asyncio.shield(recording)
        except asyncio.CancelledError:
            await asyncio.gather(recording, return_exceptions=True)
            raise

    def _use(self) -> None:
        """Prevents two threads or tasks from sharing this object, and releasing each other's grants."""
        if not self._unused.acquire(blocking=False):
            raise RuntimeError("the result of Client.lock can be used only once; call lock in each with statement")

    def _abandon(self) -> None:
        if self._grant is not None:
            self._grant.disconnect()

    async def _release(self, work_error: BaseException | None) -> None:
        assert self._grant is not None
        try:
            await self._grant.release(self._request.on_success if work_error is None else "")
        except LockLost as loss:
            if work_error is None:
                raise
            work_error.add_note(str(loss))
