"""A lock from its grant to its release."""

import os
from collections.abc import Callable
from typing import Any

from . import _sockets
from ._clock import Validity, now
from ._errors import Error, LockLost, Unavailable, is_temporary, lock_lost
from ._response import Response
from ._runtime import Background, Runtime
from ._transport import Transport, escape

RELEASE_TIMEOUT = 5.0
STREAM_END_TIMEOUT = 1.0
RECORD_TIMEOUT = 60.0
RECORD_PAUSE = 0.25


def grant_target(data: dict[str, Any]) -> str:
    return f"/locks/{escape(data['key'])}?owner={escape(data['owner'])}&fencing_token={data['fencing_token']}"


class Grant:
    """A thread or task reads the grant's events and signals a loss.

    A loss is final, and leaves the connection open: closing it would release the lock
    while the work may still be running.
    """

    def __init__(
        self, transport: Transport, runtime: Runtime, stream: Response, data: dict[str, Any], validity: Validity
    ) -> None:
        self.key: str = data["key"]
        self.fencing_token: int = data["fencing_token"]
        self.loss = ""
        """The cause of a loss during the work."""

        self._transport = transport
        self._runtime = runtime
        self._stream = stream
        self._target = grant_target(data)
        self._validity = validity
        self._pid = os.getpid()
        self._on_loss: Callable[[], None] = lambda: None
        self._reader: Background | None = None
        self._work_ended = False
        self._finished = False  # the connection is closed or back in the pool
        self._stream_loss = ""  # a loss that the stream has shown, also after the work

    def watch(self, on_loss: Callable[[], None]) -> None:
        """Starts to read the events."""
        self._on_loss = on_loss
        self._reader = self._runtime.start(self._read())

    @property
    def inherited(self) -> bool:
        """Whether this process is a fork of the holder."""
        return os.getpid() != self._pid

    def held(self) -> bool:
        if self.inherited:
            self.loss = "forked"
        elif now() >= self._validity.deadline:  # the reader may not have run since
            self._lose("expired")
        return not self.loss and not self._work_ended

    async def release(self, on_success: str) -> None:
        """Releases the lock, and raises LockLost if it was lost at any time."""
        reusable = False
        try:
            held = self.held()
            self._work_ended = True
            if not held:
                raise lock_lost(self.key, self.loss)

            confirmed = await (self._record(on_success) if on_success else self._delete())
            stream_ended = self._reader is not None and await self._reader.join(STREAM_END_TIMEOUT)
            if not confirmed and self._stream_loss:
                raise lock_lost(self.key, self._stream_loss)
            reusable = confirmed and stream_ended
        except LockLost as error:
            self.loss = error.cause
            raise
        finally:
            if reusable:
                self._finished = True
                self._transport.finish(self._stream)
            else:
                self.disconnect()

    def disconnect(self) -> None:
        """Closes the connection, which releases the lock if it is still held."""
        self._work_ended = True
        if self._finished or self.inherited:  # a child's socket is closed, and it has no reader
            return

        sock = self._stream.sock
        _sockets.shut_down(sock)
        self._finished = True
        if self._reader is None:
            sock.close()
        else:
            self._reader.then(sock.close)

    async def _delete(self) -> bool:
        """Sends the release, and reports whether it was confirmed."""
        try:
            await self._transport.call(self._runtime, "DELETE", self._target, now() + RELEASE_TIMEOUT)
        except Error as error:
            self._raise_if_lost(error)
            return False  # the lock was valid to the end of the work, and ends with its connection
        return True

    async def _record(self, parameters: str) -> bool:
        """Sends a release that records a run's success, until it is confirmed."""
        give_up_at = now() + RECORD_TIMEOUT
        repeated = False
        while True:
            try:
                await self._transport.call(self._runtime, "DELETE", self._target + parameters, now() + RELEASE_TIMEOUT)
                return True
            except Error as error:
                if not (repeated and error.status == 404):  # an earlier attempt may have succeeded
                    self._raise_if_lost(error)
                if not is_temporary(error) or now() >= give_up_at:
                    raise self._not_recorded(error) from error
            repeated = True
            await self._runtime.sleep(RECORD_PAUSE)

    def _raise_if_lost(self, response: Error) -> None:
        if response.status not in (404, 409, 410):
            return
        error = lock_lost(self.key, response.cause if isinstance(response, LockLost) else "revoked")
        error.status = response.status
        error.detail = response.detail
        raise error from None

    def _not_recorded(self, cause: Error) -> Error:
        error = Unavailable(f"the work for {self.key!r} has run, but its record was not confirmed: {cause}")
        error.status = cause.status
        error.code = cause.code
        error.detail = cause.detail
        return error

    async def _read(self) -> None:
        try:
            await self._read_events()
        except OSError:
            self._stream_loss = self._stream_loss or "disconnected"
        finally:
            self._lose("disconnected")  # also if the application has canceled this task

    async def _read_events(self) -> None:
        while True:
            try:
                name, data = await self._stream.read_event(self._validity.deadline)
            except TimeoutError:
                self._lose("expired")
                await self._stream.discard()  # the sidecar disconnects a client that does not read
                return

            if name == "lost":
                self._stream_loss = str(data.get("cause") or "expired")
                self._lose(self._stream_loss)
                return
            if name == "released":
                self._lose("revoked")
                await self._stream.read_body(now() + STREAM_END_TIMEOUT)
                return
            if "valid_for_ms" in data and "valid_until_boottime_ms" in data:
                self._validity.observe(data, now())

    def _lose(self, cause: str) -> None:
        if not self.loss and not self._work_ended:
            self.loss = cause
            self._on_loss()
