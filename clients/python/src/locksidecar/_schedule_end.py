"""Logs what ends a schedule, unless the application has stopped it.

Nobody sees the exception of a task or future until the application waits for it, at its exit.
"""

import asyncio
import sys
from collections.abc import Iterator
from contextlib import contextmanager

from . import _process
from ._errors import Error
from ._network import from_signal_handler
from ._outage import log


@contextmanager
def logging_errors(key: str) -> Iterator[None]:
    """Surrounds the whole call."""
    try:
        yield
    except SystemExit:
        raise  # is from a signal handler, or log_exit has reported it
    except BaseException as error:
        if is_stop(error):
            raise
        if isinstance(error, (Error, TypeError)):
            log.error("locksidecar: schedule %r cannot run: %s", key, error)
        else:
            log.exception("locksidecar: schedule %r cannot run: %r", key, error)
        raise


def log_exit(key: str, error: SystemExit) -> None:
    """Reports the work's sys.exit. In a task, that stops the event loop before logging_errors can see it."""
    if not from_signal_handler(error):
        log.error("locksidecar: schedule %r cannot run: the work has called sys.exit", key, exc_info=error)


def is_killed(error: BaseException) -> bool:
    """Recognizes gevent's cancellation."""
    return isinstance(error, getattr(sys.modules.get("greenlet"), "GreenletExit", ()))


def is_stop(error: BaseException) -> bool:
    if isinstance(error, BaseExceptionGroup):
        return all(map(is_stop, error.exceptions))

    if isinstance(error, (asyncio.CancelledError, KeyboardInterrupt)) or is_killed(error):
        return True
    if isinstance(error, RuntimeError) and _process.current().exiting:
        return True  # the interpreter starts no more threads
    if from_signal_handler(error) and asyncio._get_running_loop() is None:
        return True  # the main thread receives it, whereas a task would hide it
    return is_closed(error)


def is_closed(error: BaseException | None) -> bool:
    """The garbage collector closes the coroutines of a closed event loop, and their cleanup can then fail."""
    while isinstance(error, RuntimeError):
        error = error.__context__
    return isinstance(error, GeneratorExit)
