"""Reads and watches the holders of a lock."""

from typing import Any

from ._clock import now
from ._errors import Error, Unavailable, is_temporary
from ._holders import Holders, parse_holders
from ._network import NetworkError
from ._outage import Outage
from ._request import text
from ._response import Response
from ._retry import RESPONSE_TIMEOUT, Backoff
from ._runtime import Runtime
from ._transport import Transport, escape

MAX_SILENCE = 30.0  # the sidecar sends a comment every 10 s


def convert(data: dict[str, Any]) -> Holders:
    try:
        return parse_holders(data)
    except (KeyError, TypeError, ValueError, AttributeError):
        raise Unavailable("the response is not a list of holders; check the sidecar's URL") from None


def holders_target(key: str) -> str:
    return "/holders/" + escape(text("key", key))


async def get_holders(transport: Transport, runtime: Runtime, key: str) -> Holders:
    return convert(await transport.call(runtime, "GET", holders_target(key), now() + RESPONSE_TIMEOUT))


class Watch:
    """A stream of changes that reconnects after temporary failures."""

    def __init__(self, transport: Transport, runtime: Runtime, outage: Outage, key: str) -> None:
        self._transport = transport
        self._runtime = runtime
        self._outage = outage
        self._target = holders_target(key)
        self._stream: Response | None = None
        self._reported = False

    async def next(self) -> Holders:
        backoff = Backoff()
        while True:
            try:
                return await self._read()
            except NetworkError:
                self.close()
            except Error as error:
                if not is_temporary(error):
                    raise
                self._outage.begin(error.code, error)
                self._reported = True
            await self._runtime.sleep(backoff.next())

    def close(self) -> None:
        if self._stream is not None:
            self._transport.finish(self._stream)
            self._stream = None

    async def _read(self) -> Holders:
        if self._stream is None:
            self._stream = await self._transport.stream(self._runtime, "GET", self._target, now() + RESPONSE_TIMEOUT)
            if self._reported:
                self._reported = False
                self._outage.end()
        while True:
            name, data = await self._stream.read_event(now() + MAX_SILENCE)
            if name == "holders":
                return convert(data)
