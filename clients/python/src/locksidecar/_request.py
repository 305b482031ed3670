"""The arguments of a call, converted to the API's parameters."""

import math
from datetime import timedelta

from ._errors import InvalidRequest
from ._transport import escape

Duration = float | timedelta

MIN_KEEP = timedelta(seconds=1)
MAX_KEEP = timedelta(days=366)
MAX_SHARED_HOLDERS = 1024


def text(name: str, value: str) -> str:
    if not isinstance(value, str):
        raise InvalidRequest(f"{name} must be a string, not {type(value).__name__}")
    return value


def seconds(name: str, duration: Duration) -> float:
    if isinstance(duration, timedelta):
        return duration.total_seconds()
    if isinstance(duration, bool) or not isinstance(duration, (int, float)) or math.isnan(duration):
        raise InvalidRequest(f"{name} must be a number of seconds or a timedelta, not {duration!r}")
    return duration


def format_duration(name: str, duration: Duration) -> str:
    value = seconds(name, duration)
    if math.isinf(value):
        raise InvalidRequest(f"{name} must be finite")
    return f"{math.ceil(value * 1000)}ms"


class Request:
    """A request for a lock. The sidecar validates its parameters, except keep."""

    def __init__(
        self,
        key: str,
        *,
        wait: Duration | None = None,
        ttl: Duration | None = None,
        max_hold: Duration | None = None,
        note: str | None = None,
        limit: int | None = None,
        shared: bool = False,
    ) -> None:
        self.key = text("key", key)
        """The key of the grant. For a run with an ID, it is KEY@ID."""

        self.limit = MAX_SHARED_HOLDERS if shared else limit if isinstance(limit, int) else 1
        self.wait = math.inf if wait is None else max(seconds("wait", wait), 0)
        self.on_success = ""
        """The parameters to add to the release if the work succeeds."""

        self.target = f"/locks/{escape(key)}?bind=connection"
        if ttl is not None:
            self._add("ttl", format_duration("ttl", ttl))
        if max_hold is not None:
            self._add("max_hold", format_duration("max_hold", max_hold))
        if note:
            self._add("note", text("note", note))
        if limit is not None:
            self._add("limit", str(limit))
        if shared:
            self._add("shared", "true")

    def once(self, run_id: str, keep: Duration | None) -> "Request":
        """Makes this the request for a run whose success is recorded."""
        self._add("id", text("id", run_id))
        self.key += "@" + run_id.replace("%", "%25").replace("@", "%40")
        self.on_success = "&done=true"
        if keep is None:
            return self

        # The sidecar would reject keep only after the work has run.
        if not MIN_KEEP.total_seconds() <= seconds("keep", keep) <= MAX_KEEP.total_seconds():
            raise InvalidRequest("keep must be from 1 second to 366 days")
        self.on_success += "&keep=" + format_duration("keep", keep)
        return self

    def _add(self, name: str, value: str) -> None:
        self.target += f"&{name}={escape(value)}"
