"""Logs the start and the end of an outage that the client's calls wait through."""

import logging
import math

from ._clock import now
from ._errors import Error, Interrupted
from ._network import out_of_descriptors
from ._runtime import Background, Runtime
from ._threads import out_of_threads
from ._transport import Transport

CHECK_INTERVAL = 10.0
CHECK_TIMEOUT = 10.0
MIN_LOG_INTERVAL = 10.0  # between two outages, because requests at a limit fail and succeed in turn

# Without a handler of its own, so that Python prints warnings if logging is not configured.
log = logging.getLogger("locksidecar")


class Outage:
    """Is shared by a client's calls, so that an outage is logged once."""

    def __init__(self, url: str) -> None:
        self.checked_at = -math.inf
        self._url = url
        self._kinds: set[str] = set()  # of the failures that were logged in this outage
        self._logged_at = -math.inf

    def __reduce__(self) -> tuple[type, tuple[str]]:
        """Omits the times, which mean nothing on another host."""
        return Outage, (self._url,)

    def begin(self, kind: str, problem: object) -> None:
        """Logs each kind of failure once in an outage, so that the first does not hide a later one."""
        if kind not in self._kinds and now() - self._logged_at >= MIN_LOG_INTERVAL:
            state = "still unavailable" if self._kinds else "unavailable; still waiting"
            self._kinds.add(kind)
            self._logged_at = now()
            log.warning("locksidecar: locks are %s (%s): %s", state, self._url, problem)

    def end(self) -> None:
        if self._kinds:
            self._kinds.clear()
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
        try:
            self._running = self._runtime.start(self._run())
        except RuntimeError as error:
            if not out_of_threads(error):  # the wait itself needs no thread
                raise

    def stop(self) -> None:
        self._stopped = True
        if self._running is not None:
            self._running.cancel()

    async def _run(self) -> None:
        kind = "status"
        try:
            problem = await self._find_problem(now() + CHECK_TIMEOUT)
        except Interrupted:
            return
        except Error as error:
            if error.status or out_of_descriptors(error.__cause__):
                return  # this says nothing about the request that waits
            kind, problem = error.code, str(error)

        if self._stopped:
            return
        if problem:
            self._outage.begin(kind, problem)
        else:
            self._outage.end()

    async def _find_problem(self, deadline: float) -> str:
        """Reads the status, which unlike the holders needs no request to a Kubernetes API server."""
        status = await self._transport.call(self._runtime, "GET", "/?limit=0", deadline)
        store = status["store"]
        return "" if store == "ok" else f"the sidecar reports a problem with its store: {store}"
