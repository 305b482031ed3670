"""The client's clock, and the validity of a grant on it. All times are in seconds."""

import math
import sys
import time
from typing import Any

MAX_MARGIN = 0.5
MAX_DRIFT = 0.001  # twice the largest frequency correction of NTP


def now() -> float:
    """Reads a monotonic clock. On Linux, it advances while the machine is suspended."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    return time.monotonic()


def sidecar_time(message: dict[str, Any]) -> float:
    """Returns the time of a message on the sidecar's clock."""
    milliseconds: int = message["valid_until_boottime_ms"] - message["valid_for_ms"]
    return milliseconds / 1000


class Validity:
    """Converts the sidecar's deadlines to the client's clock.

    The sidecar may run on another machine, so the offset between the clocks is
    measured. The first offset is a lower bound. Each event gives an upper bound, which is
    too high by the event's delay. The offset rises towards it only as fast as the clocks
    can drift, so a delayed event cannot extend the lock.
    """

    def __init__(self, grant: dict[str, Any], received_at: float) -> None:
        self._margin: float = min(MAX_MARGIN, grant["valid_for_ms"] / 1000 / 10)
        self._offset = math.inf
        self._measured_at = received_at
        self._written_at = sidecar_time(grant)
        self.deadline = 0.0
        """When to signal the loss: shortly before the validity ends."""
        self.observe(grant, received_at)

    def deadline_of(self, message: dict[str, Any]) -> float:
        if self._is_outdated(message):
            return self.deadline
        valid_until: float = message["valid_until_boottime_ms"] / 1000
        return valid_until + self._offset - self._margin

    def observe(self, message: dict[str, Any], received_at: float) -> None:
        if self._is_outdated(message):
            return
        self._written_at = sidecar_time(message)
        drift = abs(received_at - self._measured_at) * MAX_DRIFT

        self._offset = min(received_at - sidecar_time(message), self._offset + drift)
        self._measured_at = received_at
        self.deadline = self.deadline_of(message)

    def _is_outdated(self, message: dict[str, Any]) -> bool:
        """After a pause, the stream has events that are older than the GET. Rounding accounts for 1 ms."""
        return round((self._written_at - sidecar_time(message)) * 1000) > 1
