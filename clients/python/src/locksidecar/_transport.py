"""Sends requests to the sidecar, over a pool of connections without a size limit."""

import socket
import weakref
from collections import deque
from typing import Any
from urllib.parse import quote

from . import _sockets
from ._clock import now
from ._errors import Error, Unavailable, from_response
from ._response import Response, parse_object
from ._runtime import Runtime
from ._settings import Address, Token

CONNECT_TIMEOUT = 2.0
MAX_IDLE = 64
MAX_IDLE_TIME = 60.0

JSON = "application/json"
EVENTS = "text/event-stream"


def escape(text: str) -> str:
    """Percent-encodes text. Invalid Unicode stays invalid, for the sidecar to reject."""
    return quote(text, safe="", errors="surrogatepass")


def close_all(idle: deque[tuple[socket.socket, float]]) -> None:
    for sock, _ in list(idle):
        _sockets.close(sock)


class Transport:
    """Can be shared by threads and event loops. Its methods raise only subclasses of Error."""

    def __init__(self, address: Address, token: Token) -> None:
        self._address = address
        self._token = token
        self._idle: deque[tuple[socket.socket, float]] = deque()  # each with the time of its last use
        weakref.finalize(self, close_all, self._idle)

    async def call(self, runtime: Runtime, method: str, target: str, deadline: float) -> dict[str, Any]:
        """Sends a request, and returns the body of a successful response."""
        response = await self._send(runtime, method, target, JSON, deadline)
        return await self._read_result(response, deadline)

    async def stream(self, runtime: Runtime, method: str, target: str, deadline: float) -> Response:
        """Opens an event stream. The caller must pass it to finish."""
        response = await self._send(runtime, method, target, EVENTS, deadline)
        if response.status not in (200, 201):
            await self._read_result(response, deadline)
            raise from_response(response.status, {})
        return response

    def finish(self, response: Response) -> None:
        """Keeps a response's connection for the next request, or closes it."""
        if response.reusable and len(self._idle) < MAX_IDLE:
            self._idle.append((response.sock, now()))
        else:
            _sockets.close(response.sock)

    def unreachable(self, cause: OSError) -> Error:
        error = Unavailable(f"no response from the sidecar at {self._address.url}: {str(cause) or 'timed out'}")
        error.__cause__ = cause
        return error

    async def _read_result(self, response: Response, deadline: float) -> dict[str, Any]:
        try:
            body = await response.read_body(deadline)
        except OSError as error:
            raise self.unreachable(error)
        finally:
            self.finish(response)

        if response.status == 204:
            return {}
        try:
            result = parse_object(body)
        except OSError:
            raise from_response(response.status, {}) from None
        if response.status != 200:
            raise from_response(response.status, result)
        return result

    async def _send(self, runtime: Runtime, method: str, target: str, accept: str, deadline: float) -> Response:
        """Sends a request, and returns when the head of the response has arrived."""
        request = self._format(method, target, accept)
        sock = self._take_idle()
        try:
            if sock is not None:
                response = Response(runtime, sock)
                try:
                    return await self._exchange(runtime, response, request, deadline)
                except ConnectionError:  # the sidecar may have closed the idle connection
                    if response.started:
                        raise

            response = Response(runtime, await self._connect(runtime))
            return await self._exchange(runtime, response, request, deadline)
        except OSError as error:
            raise self.unreachable(error)

    async def _exchange(self, runtime: Runtime, response: Response, request: bytes, deadline: float) -> Response:
        try:
            await runtime.send(response.sock, request, deadline)
            await response.read_head(deadline)
            return response
        except BaseException:
            _sockets.close(response.sock)  # leaves the queue, and frees a grant that is on its way
            raise

    def _format(self, method: str, target: str, accept: str) -> bytes:
        token = self._token.get()
        authorization = f"Authorization: Bearer {token}\r\n" if token else ""
        return (
            f"{method} {target} HTTP/1.1\r\n"
            f"Host: {self._address.host_header}\r\n"
            f"Accept: {accept}\r\n"
            f"{authorization}"
            "Connection: keep-alive\r\n"  # also after a stream
            "Content-Length: 0\r\n\r\n"
        ).encode()

    def _take_idle(self) -> socket.socket | None:
        while True:
            try:
                sock, used_at = self._idle.pop()
            except IndexError:
                return None

            closed_by_fork = sock.fileno() < 0
            if not closed_by_fork and now() - used_at < MAX_IDLE_TIME:
                return sock
            _sockets.close(sock)

    async def _connect(self, runtime: Runtime) -> socket.socket:
        if self._address.path:
            return await self._connect_to(runtime, socket.AF_UNIX, self._address.path)

        # localhost may resolve to an address on which the sidecar does not listen.
        *others, last = await runtime.resolve(self._address.host, self._address.port)
        for family, *_, address in others:
            try:
                return await self._connect_to(runtime, family, address)
            except OSError:
                continue
        return await self._connect_to(runtime, last[0], last[-1])

    async def _connect_to(self, runtime: Runtime, family: int, address: Any) -> socket.socket:
        sock = _sockets.create(family)
        try:
            await runtime.connect(sock, address, now() + CONNECT_TIMEOUT)
            if not self._address.path:
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return sock
        except BaseException:
            sock.close()
            raise
