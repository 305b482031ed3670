"""Sockets that a child process does not keep.

A lock lasts as long as its connection, so a child's copy of the socket would keep the
lock after its parent has died. Python closes sockets on exec, but not on fork.
"""

import socket
import weakref

from . import _process
from ._network import network_error, raise_if_from_application


def create(family: int) -> socket.socket:
    process = _process.current()
    with process.fork_lock:
        try:
            sock = socket.socket(family, socket.SOCK_STREAM)
        except OSError as error:
            raise network_error(error)

        # A WeakSet's callback is Python code, in which a signal handler's exception would be ignored.
        process.sockets.add(weakref.ref(sock, process.sockets.discard))
    return sock


def is_open(sock: socket.socket) -> bool:
    """Reports whether this process can use a socket. It cannot use an inherited one."""
    _process.current()
    return sock.fileno() >= 0


def shut_down(sock: socket.socket) -> None:
    """Ends the connection, which also wakes a reader."""
    try:
        if is_open(sock):
            sock.shutdown(socket.SHUT_RDWR)
    except OSError as error:  # it has ended already
        raise_if_from_application(error)


def close(sock: socket.socket) -> None:
    shut_down(sock)  # a concurrent fork could copy the socket while it is being closed
    sock.close()
