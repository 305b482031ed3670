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
        try:
            with block as lock:
                return not_deferred(work(lock))
        except Exception:
            if not block.lost:
                raise
        except asyncio.CancelledError:  # from the work's own event loop
            if not block.told_of_loss:
                raise
        except BaseException as error:
            warn_of_end(key, block, error)
            raise
        time.sleep(CAMPAIGN_PAUSE)


async def lead_in_task(key: str, new_block: Callable[[], Block], work: Callable[[AsyncLock], Awaitable[T]]) -> T:
    """The work runs in the caller's task, because programs rely on its context variables and anyio's shields."""
    cancellations = count_cancellations()
    while True:
        block = new_block()
        with closing(LoopShutdown()) as shutdown:
            try:
                async with block as lock:
                    return await awaitable(work(lock))
            except Exception:
                if not block.lost:
                    raise
            except asyncio.CancelledError as error:
                if not block.told_of_loss or shutdown.has_canceled_other_tasks():
                    raise
                # Work that cancels another task and awaits it gets this exception too, but this task's
                # count then stays the same. A higher count can be a shutdown, which must not be ignored.
                if count_cancellations() > cancellations:
                    warn_of_end(key, block, error)
                    raise
            except BaseException as error:
                warn_of_end(key, block, error)
                raise
            shutdown.raise_if_begun()

        await asyncio.sleep(CAMPAIGN_PAUSE)
        reset_cancellations(cancellations)  # or the next term's own timeouts could fail; see TimeLimit


def warn_of_end(key: str, block: Block, error: BaseException) -> None:
    """A canceled task, a killed greenlet and a thread that calls sys.exit all end without a message."""
    on_main_thread = threading.current_thread() is threading.main_thread()
    ends_process = on_main_thread and isinstance(error, (KeyboardInterrupt, SystemExit))
    if block.told_of_loss and not ends_process:
        log.warning(
            "locksidecar: the leader of %r has ended with %s after a loss, and does not wait for the lock again; "
            "unless this is a shutdown, let the work return at a loss",
            key,
            type(error).__name__,
        )
