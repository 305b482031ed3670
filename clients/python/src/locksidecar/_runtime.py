"""The operations that differ between threads and asyncio.

The protocol is written once, as coroutines that wait only through a Runtime. With
THREADS, every operation blocks, so the coroutines never suspend and run() needs no
event loop. Deadlines are readings of now(), or infinity.
"""

import asyncio
import math
import socket
import time
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, Protocol, TypeVar, cast

from . import _threads
from ._clock import now

T = TypeVar("T")

RECEIVE_SIZE = 16384
MIN_TIMEOUT = 0.001  # 0 would make a socket non-blocking
MAX_TIMEOUT = 2_000_000.0  # poll takes milliseconds in 32 bits


class Background(Protocol):
    """A coroutine that runs in its own thread or task."""

    async def join(self, timeout: float) -> bool:
        """Waits for the coroutine, and reports whether it has finished."""

    def then(self, action: Callable[[], None]) -> None:
        """Calls action when the coroutine, which must be about to finish, has finished."""


class Runtime(Protocol):
    async def resolve(self, host: str, port: int) -> Sequence[tuple[Any, ...]]: ...

    async def connect(self, sock: socket.socket, address: Any, deadline: float) -> None: ...

    async def send(self, sock: socket.socket, data: bytes, deadline: float) -> None: ...

    async def receive(self, sock: socket.socket, deadline: float) -> bytes: ...

    async def sleep(self, seconds: float) -> None: ...

    def start(self, coroutine: Coroutine[Any, Any, None]) -> Background: ...


def run(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that uses THREADS."""
    try:
        coroutine.send(None)
    except StopIteration as stop:
        return cast(T, stop.value)
    raise RuntimeError("a blocking operation suspended")


def timeout_until(deadline: float) -> float | None:
    if deadline == math.inf:
        return None
    return min(max(deadline - now(), MIN_TIMEOUT), MAX_TIMEOUT)


class BackgroundThread:
    def __init__(self, coroutine: Coroutine[Any, Any, None]) -> None:
        self._job = _threads.Job(lambda: run(coroutine))

    async def join(self, timeout: float) -> bool:
        return self._job.wait(timeout)

    def then(self, action: Callable[[], None]) -> None:
        self._job.wait()
        action()


class Threads:
    async def resolve(self, host: str, port: int) -> Sequence[tuple[Any, ...]]:
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)

    async def connect(self, sock: socket.socket, address: Any, deadline: float) -> None:
        sock.settimeout(timeout_until(deadline))
        sock.connect(address)

    async def send(self, sock: socket.socket, data: bytes, deadline: float) -> None:
        sock.settimeout(timeout_until(deadline))
        sock.sendall(data)

    async def receive(self, sock: socket.socket, deadline: float) -> bytes:
        sock.settimeout(timeout_until(deadline))
        return sock.recv(RECEIVE_SIZE)

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def start(self, coroutine: Coroutine[Any, Any, None]) -> Background:
        return BackgroundThread(coroutine)


class BackgroundTask:
    def __init__(self, coroutine: Coroutine[Any, Any, None]) -> None:
        self._task = asyncio.create_task(coroutine, name="locksidecar")

    async def join(self, timeout: float) -> bool:
        if not self._task.done():
            await asyncio.wait([self._task], timeout=timeout)
        return self._task.done()

    def then(self, action: Callable[[], None]) -> None:
        if self._task.done():
            action()
        else:
            self._task.add_done_callback(lambda _: action())


class Asyncio:
    async def resolve(self, host: str, port: int) -> Sequence[tuple[Any, ...]]:
        try:  # an IP address needs no place in the executor, which the application may have filled
            return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        except socket.gaierror:
            return await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)

    async def connect(self, sock: socket.socket, address: Any, deadline: float) -> None:
        sock.setblocking(False)
        async with asyncio.timeout(timeout_until(deadline)):
            await asyncio.get_running_loop().sock_connect(sock, address)

    async def send(self, sock: socket.socket, data: bytes, deadline: float) -> None:
        sock.setblocking(False)  # a thread may have used the socket before
        async with asyncio.timeout(timeout_until(deadline)):
            await asyncio.get_running_loop().sock_sendall(sock, data)

    async def receive(self, sock: socket.socket, deadline: float) -> bytes:
        async with asyncio.timeout(timeout_until(deadline)):
            return await asyncio.get_running_loop().sock_recv(sock, RECEIVE_SIZE)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def start(self, coroutine: Coroutine[Any, Any, None]) -> Background:
        return BackgroundTask(coroutine)


THREADS: Runtime = Threads()
ASYNCIO: Runtime = Asyncio()
