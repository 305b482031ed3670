"""Runs a leader's work, and decides after each term whether to campaign again."""

import asyncio
import threading
import time
from collections.abc import Awaitable, Callable
from contextlib import closing
from typing import TypeVar

from ._block import Block
from ._lock import AsyncLock, Lock
from ._outage import log
from ._retry import CAMPAIGN_PAUSE
from ._shutdown import LoopShutdown, count_cancellations, reset_cancellations
from ._work import awaitable, not_deferred

T = TypeVar("T")


def lead_in_thread(key: str, new_block: Callable[[], Block], work: Callable[[Lock], T]) -> T:
    while True:
        block = new_block()
        with EndWarning(key, lambda: block.told_of_loss):
            try:
                with block as lock:
                    return not_deferred(work(lock))
            except Exception:
                if not block.lost:
                    raise
            time.sleep(CAMPAIGN_PAUSE)


async def lead_in_task(key: str, new_block: Callable[[], Block], work: Callable[[AsyncLock], Awaitable[T]]) -> T:
    """The work runs in the caller's task, because programs rely on its context variables and anyio's shields."""
    cancellations = count_cancellations()

    def stopped_at_loss() -> bool:
        return block.told_of_loss and not shutdown.has_canceled_other_tasks()

    while True:
        block = new_block()
        with closing(LoopShutdown()) as shutdown, EndWarning(key, stopped_at_loss):
            try:
                async with block as lock:
                    return await awaitable(work(lock))
            except Exception:
                if not block.lost:
                    raise
            except asyncio.CancelledError:
                # Work that cancels another task and awaits it gets this exception too, but this task's
                # count then stays the same. A higher count can be a shutdown, which must not be ignored.
                if not stopped_at_loss() or count_cancellations() > cancellations:
                    raise
            shutdown.raise_if_begun()
            await asyncio.sleep(CAMPAIGN_PAUSE)  # a watcher's cancellation can arrive after the work has returned
        reset_cancellations(cancellations)  # or the next term's own timeouts could fail; see TimeLimit


class EndWarning:
    """A canceled task, a killed greenlet and a thread that calls sys.exit would all end without a message.

    contextlib.contextmanager would assign to the work's exception, which a frozen dataclass refuses.
    """

    def __init__(self, key: str, stopped_at_loss: Callable[[], bool]) -> None:
        self._key = key
        self._stopped_at_loss = stopped_at_loss

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None or not self._stopped_at_loss():
            return
        if issubclass(kind, (KeyboardInterrupt, SystemExit)) and threading.current_thread() is threading.main_thread():
            return  # the process ends
        log.warning(
            "locksidecar: the leader of %r has ended with %s after a loss, and does not wait for the lock again; "
            "unless this is a shutdown, let the work return at a loss",
            self._key,
            kind.__name__,
        )
