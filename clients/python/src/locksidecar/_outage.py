"""Logs the start and the end of an outage that the client's calls wait through."""

import logging
import math

from ._clock import now
from ._errors import Error
from ._network import out_of_descriptors
from ._runtime import Background, Runtime
from ._transport import Transport

CHECK_INTERVAL = 10.0
CHECK_TIMEOUT = 10.0
MIN_LOG_INTERVAL = 10.0  # between two outages, because requests at a limit fail and succeed in turn

# Without a handler of its own, so that Python prints warnings if logging is not configured.
log = logging.getLogger("locksidecar")


class Outage:
    """Is shared by a client's calls, so that an outage is logged once."""

    def __init__(self, url: str) -> None:
        self.active = False
        self.checked_at = -math.inf
        self._url = url
        self._logged_at = -math.inf

    def begin(self, problem: object) -> None:
        if not self.active and now() - self._logged_at >= MIN_LOG_INTERVAL:
            self.active = True
            self._logged_at = now()
            log.warning("locksidecar: locks are unavailable; still waiting (%s): %s", self._url, problem)

    def end(self) -> None:
        if self.active:
            self.active = False
            log.warning("locksidecar: locks are available again (%s)", self._url)


class Check:
    """Finds out why a waiting request is silent: the lock is held, or the sidecar or its store has failed.

    It uses another connection, so that the request keeps its place in the queue.
    """

    def __init__(self, transport: Transport, runtime: Runtime, outage: Outage) -> None:
        self._transport = transport
        self._runtime = runtime
        self._outage = outage
        self._running: Background | None = None
        self._stopped = False

    def start(self) -> None:
        """Starts a check in the background, unless any call of the client has recently done so."""
        if now() - self._outage.checked_at < CHECK_INTERVAL:
            return
        self._outage.checked_at = now()
        self._running = self._runtime.start(self._run())

    def stop(self) -> None:
        self._stopped = True
        if self._running is not None:
            self._running.cancel()

    async def _run(self) -> None:
        try:
            problem = await self._find_problem(now() + CHECK_TIMEOUT)
        except Error as error:
            if error.status or out_of_descriptors(error.__cause__):
                return  # this says nothing about the request that waits
            problem = str(error)

        if self._stopped:
            return
        if problem:
            self._outage.begin(problem)
        else:
            self._outage.end()

    async def _find_problem(self, deadline: float) -> str:
        """Reads the status, which unlike the holders needs no request to a Kubernetes API server."""
        status = await self._transport.call(self._runtime, "GET", "/?limit=0", deadline)
        store = status.get("store", "ok")
        return "" if store == "ok" else f"the sidecar reports a problem with its store: {store}"
