"""A scheduled task beside FastAPI 0.93 or later. An older FastAPI ignores lifespan, and never runs the job.

Each worker is a replica: uvicorn fastapi_schedule:app --workers 4

For synchronous work, run schedule in a thread, with a threading.Event as stop. Join it after stop.set().
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from datetime import datetime

import fastapi
import locksidecar

locks = locksidecar.Client()


async def report(lock: locksidecar.AsyncLock, tick: datetime) -> None:
    print("reporting for", tick)  # replace with your work


@contextlib.asynccontextmanager
async def lifespan(app: fastapi.FastAPI) -> AsyncIterator[None]:
    stop = asyncio.Event()
    # A job with an invalid expression logs "cannot run", and the others continue. A TaskGroup
    # would cancel them all while the server keeps serving.
    jobs = asyncio.gather(  # one line for each job
        locks.schedule_async("nightly-report", "CRON_TZ=Europe/Berlin 0 3 * * *", report, stop=stop),
        return_exceptions=True,
    )
    yield
    stop.set()
    await jobs


app = fastapi.FastAPI(lifespan=lifespan)
