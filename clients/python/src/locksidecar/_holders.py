"""The holders of a lock, as the sidecar reports them."""

from dataclasses import dataclass
from datetime import datetime
from typing import Any


@dataclass(frozen=True)
class Holder:
    """A holder of a lock, in any pod."""

    pod: str
    note: str
    since: datetime | None
    fencing_token: int | None


@dataclass(frozen=True)
class Holders:
    """The state of a key. It is advisory: it may lag, and proves nobody's ownership."""

    state: str
    """held, free, min_hold, broken or unknown."""

    holders: tuple[Holder, ...]
    """Ordered by fencing token. Empty unless the state is held."""


def parse_holder(data: dict[str, Any]) -> Holder:
    since = datetime.fromisoformat(data["since"]) if data["since"] else None
    return Holder(data["pod"], data["note"], since, data.get("fencing_token"))


def parse_holders(data: dict[str, Any]) -> Holders:
    return Holders(data["state"], tuple(map(parse_holder, data["holders"])))
