"""Runs functions on threads that are reused, because a new thread for each lock is slow.

A ThreadPoolExecutor would limit the number of locks, and delay the interpreter's exit.
"""

import os
import queue
import threading
from collections.abc import Callable

MAX_IDLE_TIME = 1.0

_idle: list["queue.SimpleQueue[Job]"] = []  # the inbox of each thread that has no job


class Job:
    """A function that starts at once, and has a thread to itself until it returns."""

    def __init__(self, function: Callable[[], None]) -> None:
        self._function = function
        self._finished = False
        self._running = threading.Lock()  # cheaper than an Event
        self._running.acquire()

        try:
            inbox = _idle.pop()
        except IndexError:
            inbox = queue.SimpleQueue()
            inbox.put(self)
            threading.Thread(target=_serve, args=(inbox,), name="locksidecar", daemon=True).start()
        else:
            inbox.put(self)

    def wait(self, timeout: float = -1) -> bool:
        """Waits for the function, and reports whether it has ended. Only one thread may wait."""
        return self._finished or self._running.acquire(timeout=timeout)

    def run(self, inbox: "queue.SimpleQueue[Job]") -> None:
        try:
            self._function()
            _idle.append(inbox)  # before wait returns, so that its caller's next job finds this thread
        finally:
            self._finished = True
            self._running.release()


def _serve(inbox: "queue.SimpleQueue[Job]") -> None:
    while True:
        try:
            job = inbox.get(timeout=MAX_IDLE_TIME)
        except queue.Empty:
            if _retire(inbox):
                return
        else:
            job.run(inbox)
            del job  # it would keep its client's connections open


def _retire(inbox: "queue.SimpleQueue[Job]") -> bool:
    """Takes a thread out of service, unless a job is on its way to it."""
    try:
        _idle.remove(inbox)
    except ValueError:
        return False
    return True


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_idle.clear)  # a child has none of these threads
