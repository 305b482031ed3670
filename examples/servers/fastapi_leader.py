"""A leader beside FastAPI 0.93 or later. An older FastAPI ignores lifespan, and never leads.

To cancel a long step at a loss, use the work from "Stop and finish work" in the Python client's README.
"""

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterator

import fastapi
import locksidecar

locks = locksidecar.Client()


async def work(lock: locksidecar.AsyncLock) -> None:
    while lock.held():
        # Get a database connection for each step, or a restart of the database breaks the leader.
        print("working")  # replace with one short step; it must not swallow CancelledError
        await asyncio.sleep(1)


async def lead() -> None:
    while True:
        try:
            await locks.lead_async("leader/shop", work)
        except Exception:
            logging.exception("the leader failed")
        await asyncio.sleep(5)


@contextlib.asynccontextmanager
async def lifespan(app: fastapi.FastAPI) -> AsyncIterator[None]:
    leader = asyncio.create_task(lead())
    yield
    leader.cancel()
    await asyncio.wait([leader])


app = fastapi.FastAPI(lifespan=lifespan)
