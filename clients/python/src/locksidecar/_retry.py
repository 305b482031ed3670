"""How long each attempt to acquire a lock waits, and the pauses between attempts."""

import math
import random

from ._clock import now

FIRST_PAUSE = 0.05
MAX_PAUSE = 1.0
CAMPAIGN_PAUSE = 0.25  # after a loss
RESPONSE_TIMEOUT = 15.0  # in addition to the wait
MAX_EXACT_WAIT = 86400.0  # longer waits are sent as forever

_random = random.SystemRandom()  # leaves the application's seeded sequence alone


class Backoff:
    def __init__(self) -> None:
        self._pause = FIRST_PAUSE

    def next(self) -> float:
        pause = self._pause * _random.uniform(0.5, 1)
        self._pause = min(2 * self._pause, MAX_PAUSE)
        return pause


class Wait:
    """The caller's wait, which may be longer than the sidecar's LOCKSIDECAR_MAX_WAIT.

    If the sidecar refuses the duration, the client sends forever and ends the wait
    itself. With LOCKSIDECAR_MAX_WAIT=0s, the sidecar refuses that too, and the client polls.
    """

    def __init__(self, seconds: float) -> None:
        self._ends_at = now() + seconds
        self._forever = seconds > MAX_EXACT_WAIT
        self._polls = False

    def remaining(self) -> float:
        return max(self._ends_at - now(), 0)

    def next_attempt(self) -> tuple[str, float]:
        """Returns the wait parameter, and the deadline for the response."""
        remaining = self.remaining()
        if self._forever and remaining > 0:
            return "forever", self._ends_at

        seconds = 0 if self._polls else remaining
        return f"{math.ceil(seconds * 1000)}ms", now() + seconds + RESPONSE_TIMEOUT

    def refused(self) -> bool:
        """Handles invalid_wait, and reports whether there is another way to wait."""
        if self._polls:
            return False

        if self._forever:
            self._forever = False
            self._polls = True
        else:
            self._forever = True
        return True
