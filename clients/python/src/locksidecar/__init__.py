"""Distributed locks from a locksidecar, for threads and asyncio.

    locks = locksidecar.Client()
    with locks.lock("orders/42", wait=60) as lock:
        save(order, fence=lock.fencing_token)
"""

from ._block import LockContext
from ._client import Client
from ._errors import Error, InvalidRequest, LockHeld, LockLost, Unavailable
from ._holders import Holder, Holders
from ._lock import AsyncLock, Lock

__version__ = "0.11.0"

__all__ = [
    "AsyncLock",
    "Client",
    "Error",
    "Holder",
    "Holders",
    "InvalidRequest",
    "Lock",
    "LockContext",
    "LockHeld",
    "LockLost",
    "Unavailable",
]
