"""The locks that the work receives."""

import asyncio
import threading
from collections.abc import Callable
from typing import Generic, Protocol, Self, TypeVar

E = TypeVar("E", threading.Event, asyncio.Event)


class Holding(Protocol):
    """A Grant, or the two of a scheduled run."""

    key: str
    fencing_token: int
    observed: bool

    @property
    def inherited(self) -> bool: ...

    def held(self) -> bool: ...

    def watch(self, on_loss: Callable[[], None]) -> None: ...


class BaseLock(Generic[E]):
    def __init__(self, key: str, fencing_token: int, lost: E) -> None:
        self._key = key
        self._fencing_token = fencing_token
        self._lost: E = lost
        self._grant: Holding | None = None

    @property
    def key(self) -> str:
        """The locked key. For a run with an ID, it is KEY@ID."""
        return self._key

    @property
    def fencing_token(self) -> int:
        """A number that increases with each grant of the key."""
        return self._fencing_token

    @property
    def lost(self) -> E:
        """An event that is set when the lock is lost, or when the work of lead or schedule has ended.

        The work must then stop.
        """
        if self._grant is None:
            return self._lost

        self._grant.observed = True
        if not self._grant.held() and self._grant.inherited:
            # The old event may have been locked during the fork, or belong to the parent's event loop.
            self._lost = type(self._lost)()
            self._lost.set()
        return self._lost

    def held(self) -> bool:
        """Reports whether the work may still rely on the lock. It sends no request."""
        if self._grant is None:
            return not self._lost.is_set()

        held = self._grant.held()
        if not held:
            self._grant.observed = True
        return held

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.key!r} fencing_token={self.fencing_token}>"


class Lock(BaseLock[threading.Event]):
    """A lock that a thread holds."""

    def __init__(self, key: str, fencing_token: int) -> None:
        """Creates a lock for a unit test. It locks nothing, and is held until lost is set."""
        super().__init__(key, fencing_token, threading.Event())

    @classmethod
    def _of(cls, grant: Holding) -> Self:
        lock = cls(grant.key, grant.fencing_token)
        lock._grant = grant
        grant.watch(lock._lost.set)
        return lock


class AsyncLock(BaseLock[asyncio.Event]):
    """A lock that an asyncio task holds."""

    def __init__(self, key: str, fencing_token: int) -> None:
        """Creates a lock for a unit test. It locks nothing, and is held until lost is set."""
        super().__init__(key, fencing_token, asyncio.Event())

    @classmethod
    def _of(cls, grant: Holding) -> Self:
        lock = cls(grant.key, grant.fencing_token)
        lock._grant = grant
        lost = lock._lost
        loop = asyncio.get_running_loop()
        thread = threading.get_ident()

        def signal_loss() -> None:
            if threading.get_ident() == thread:
                lost.set()
            else:  # work in another thread has called held
                loop.call_soon_threadsafe(lost.set)

        grant.watch(signal_loss)
        return lock
