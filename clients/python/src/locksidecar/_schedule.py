"""Runs each tick of a schedule on one replica, with the locks and records of exec --cron."""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from datetime import datetime

from ._acquire import WAIT_OVER_CODES, acquire
from ._clock import now
from ._errors import Error, Interrupted, LockHeld, LockLost, is_temporary
from ._grant import RECORD_PAUSE, RELEASE_TIMEOUT, Grant
from ._outage import Outage, log
from ._request import Duration, Request, format_duration
from ._retry import CAMPAIGN_PAUSE, Backoff
from ._run import Run
from ._runtime import uncancelable
from ._stop import Interruptible, Stop, delaying_exit
from ._ticks import Tick, Ticks
from ._transport import Transport, escape

LAST_SUCCESS_TIMEOUT = 5.0


@contextmanager
def logging_errors(key: str) -> Iterator[None]:
    """Nobody sees the exception of a task or future until the application waits for it, at its exit."""
    try:
        yield
    except (Error, TypeError) as error:
        log.error("locksidecar: schedule %r cannot run: %s", key, error)
        raise


class Schedule:
    def __init__(
        self,
        transport: Transport,
        outage: Outage,
        stop: Stop,
        key: str,
        cron: str,
        work: Callable[[Run, datetime], Awaitable[None]],
        *,
        max_delay: Duration | None,
        ttl: Duration | None,
        max_hold: Duration | None,
        note: str | None,
    ) -> None:
        self._transport = transport
        self._outage = outage
        self._stop = stop
        self._runtime = stop.runtime
        self._key = key
        self._work = work
        self._ttl = ttl
        self._max_hold = max_hold
        self._note = note
        self._ticks = Ticks(transport, stop, key, cron, note, max_delay=max_delay, ttl=ttl, max_hold=max_hold)
        self._ask_has_failed = False
        self._logged: set[tuple[int, str]] = set()  # the permanent errors since the last step that had none

    async def run(self) -> None:
        """Returns after a stop. It raises only a permanent error that precedes the first successful response."""
        backoff = Backoff()
        while not self._stop.is_set():
            try:
                pause = await self._step()
            except Interrupted:
                return
            except Error as error:
                if not self._ticks.after and not is_temporary(error):
                    raise
                self._report(error)
                pause = backoff.next()
            else:
                self._logged.clear()
                backoff = Backoff()
            await self._stop.sleep(pause)

    def _report(self, error: Error) -> None:
        if is_temporary(error):
            self._outage.begin(error.code, error)
        elif (error.status, error.code) not in self._logged:
            self._logged.add((error.status, error.code))
            log.error("locksidecar: schedule %r cannot run, and keeps trying: %s", self._key, error)

    async def _step(self) -> float:
        """Handles the tick that is due, if there is one, and returns the pause before the next step."""
        tick = await self._ask()
        if not isinstance(tick, Tick):
            return tick

        try:
            with delaying_exit(self._runtime), ExitStack() as connections:
                await self._handle(tick, connections)
        except LockLost as loss:
            log.warning("locksidecar: schedule %r: the tick %s may run again: %s", self._key, tick.id, loss)
            return CAMPAIGN_PAUSE
        return 0

    async def _ask(self) -> Tick | float:
        """The sidecar can respond without its store, so a response ends only an outage that this request has met."""
        try:
            result = await self._ticks.ask()
        except Error:
            self._ask_has_failed = True
            raise
        if self._ask_has_failed:
            self._ask_has_failed = False
            self._outage.end()
        return result

    async def _handle(self, tick: Tick, connections: ExitStack) -> None:
        """After an exception, closing the connections releases the locks."""
        request = Request(self._key, ttl=self._ttl, max_hold=0, note=self._note or tick.note).once(tick.id, tick.keep)
        tick_grant = await self._acquire(request, tick, self._stop.is_set)
        if tick_grant is None:  # the tick is done, or another replica has it
            self._ticks.after = tick.id
            return
        connections.callback(tick_grant.disconnect)
        tick_grant.watch(lambda: None)

        key_request = Request(self._key, ttl=self._ttl, max_hold=self._max_hold, note=self._note or "run " + tick.id)
        has_tick = tick_grant.held
        try:
            key_grant = await self._acquire(key_request, tick, lambda: self._stop.is_set() or not has_tick())
        except Interrupted:
            await tick_grant.release("")  # raises LockLost if that has ended the wait
            raise
        if key_grant is None:
            log.warning(
                "locksidecar: schedule %r: the tick %s is dropped, because another run still holds the key",
                self._key,
                tick.id,
            )
            self._ticks.after = tick.id
            await release(tick_grant)
            return
        connections.callback(key_grant.disconnect)
        key_grant.watch(lambda: None)

        run = Run(self._transport.url, key_request, tick_grant, key_grant)
        if await self._is_still_due(tick) and await self._succeeds(run, tick):
            await uncancelable(self._runtime, self._record(tick, tick_grant, request.on_success, key_grant))
        else:
            await release(key_grant)
            await release(tick_grant)

    async def _acquire(self, request: Request, tick: Tick, interrupted: Callable[[], bool]) -> Grant | None:
        """Returns None if the tick is done, or the lock was held until the wait was over."""
        wait = max(tick.wait_until - now(), 0)
        try:
            with Interruptible(self._runtime, interrupted) as runtime:
                return await acquire(self._transport, runtime, self._outage, request, wait, lambda: None)
        except LockHeld as error:
            if error.code != "done" and error.code not in WAIT_OVER_CODES:
                raise
            return None

    async def _is_still_due(self, tick: Tick) -> bool:
        """The process may have been paused, or the clock may have stepped, since the tick became due."""
        current = await self._ask()
        return isinstance(current, Tick) and current.id == tick.id and not self._stop.is_set()

    async def _succeeds(self, run: Run, tick: Tick) -> bool:
        """Calls the work. Only after a loss, which it raises, may this process try the tick again."""
        run.raise_if_lost()
        try:
            await self._work(run, tick.time)
        except Exception:
            run.raise_if_lost()
            log.exception("locksidecar: schedule %r: the tick %s has failed", self._key, tick.id)
            self._ticks.after = tick.id
            return False
        run.raise_if_lost()
        return True

    async def _record(self, tick: Tick, tick_grant: Grant, on_success: str, key_grant: Grant) -> None:
        try:
            await tick_grant.release(on_success)
        except LockLost:
            raise
        except Error as error:
            log.warning("locksidecar: schedule %r: the tick %s may run again: %s", self._key, tick.id, error)
        else:
            await self._record_last_success(tick, key_grant.fencing_token)
        self._ticks.after = tick.id
        await release(key_grant)

    async def _record_last_success(self, tick: Tick, fencing_token: int) -> None:
        target = f"/last-success/{escape(self._key)}?id={escape(tick.id)}&fencing_token={fencing_token}"
        target += "&keep=" + format_duration("keep", tick.keep)
        give_up_at = now() + LAST_SUCCESS_TIMEOUT
        while True:
            try:
                await self._transport.call(self._runtime, "POST", target, now() + RELEASE_TIMEOUT)
                return
            except Error as error:
                if not is_temporary(error) or now() >= give_up_at:
                    log.warning(
                        "locksidecar: schedule %r: the tick %s is done, but was not recorded as the last success: %s",
                        self._key,
                        tick.id,
                        error,
                    )
                    return
            await self._runtime.sleep(RECORD_PAUSE)


async def release(grant: Grant) -> None:
    """Releases a lock whose loss no longer matters."""
    with suppress(LockLost):
        await grant.release("")
