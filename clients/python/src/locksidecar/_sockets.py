"""Sockets that a child process does not keep.

A lock lasts as long as its connection, so a child's copy of the socket would keep the
lock after its parent has died. Python closes sockets on exec, but not on fork.
"""

import os
import socket
import threading
import weakref

_sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()
_fork_lock = threading.RLock()  # no fork happens between creating a socket and listing it


def create(family: int) -> socket.socket:
    with _fork_lock:
        sock = socket.socket(family, socket.SOCK_STREAM)
        _sockets.add(sock)
    return sock


def shut_down(sock: socket.socket) -> None:
    """Ends the connection, which also wakes a reader."""
    try:
        sock.shutdown(socket.SHUT_RDWR)
    except OSError:
        pass  # it has ended already


def close(sock: socket.socket) -> None:
    shut_down(sock)  # a concurrent fork could copy the socket while it is being closed
    sock.close()


def _close_inherited() -> None:
    for sock in _sockets:
        sock.close()  # without a shutdown, which would end the parent's connection
    _fork_lock.release()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_fork_lock.acquire, after_in_parent=_fork_lock.release, after_in_child=_close_inherited)
