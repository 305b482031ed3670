"""The state that belongs to one process, and that a forked child must not use.

uWSGI forks in C, without running Python's fork hooks. Each use therefore compares the
process ID. The hooks only make a child close its parent's sockets sooner.
"""

import os
import queue
import socket
import threading
import weakref
from typing import Any


class Process:
    def __init__(self) -> None:
        self.pid = os.getpid()
        self.sockets: set[weakref.ref[socket.socket]] = set()
        self.fork_lock = threading.RLock()
        """Delays a fork until a new socket is in sockets."""

        self.idle_threads: list[queue.SimpleQueue[Any]] = []
        """The inbox of each thread that has no job."""

        self.warned_of_blocking = False

        self.exiting = False
        self.runs: set[threading.Event] = set()
        """An event for the end of each scheduled run that the interpreter's exit waits for."""


_processes: dict[int, Process] = {}


def current() -> Process:
    """Returns this process's state. The first call in a child closes the inherited sockets."""
    return _processes.get(os.getpid()) or _start()


def _start() -> Process:
    # A mutex could be inherited in the locked state, so several threads may run this at once.
    pid = os.getpid()
    for parent in _processes.copy().values():
        if parent.pid == pid:
            continue
        for reference in parent.sockets.copy():
            if sock := reference():
                sock.close()  # without a shutdown, which would end the parent's connection
        _processes.pop(parent.pid, None)
    return _processes.setdefault(pid, Process())


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=lambda: current().fork_lock.acquire(),
        after_in_parent=lambda: current().fork_lock.release(),
        after_in_child=current,
    )
