"""The driver protocol of ../../README.md, as far as threads and asyncio share it."""

import os
import time
from typing import Any
from urllib.parse import quote, unquote

import locksidecar
from locksidecar._grant import Grant

MESSAGES = ("leave", "fail", "check")


class WorkError(Exception):
    """The block's own error."""


def parse(line: str) -> tuple[str, str, dict[str, str]]:
    task, command, *words = line.split()
    fields = (word.partition("=") for word in words)
    return task, command, {name: unquote(value) for name, _, value in fields}


def write(task: str, event: str, **fields: object) -> None:
    words = [task, event, *(f"{name}={quote(str(value))}" for name, value in fields.items())]
    os.write(1, (" ".join(words) + "\n").encode())


def boolean(value: bool) -> str:
    return "true" if value else "false"


def options(command: str, fields: dict[str, str]) -> dict[str, Any]:
    """Returns the keyword arguments of a call."""
    result: dict[str, Any] = {} if command == "lead" else {"wait": 0}
    for name, value in fields.items():
        if name.endswith("_ms"):
            result[name.removesuffix("_ms")] = None if value == "forever" else int(value) / 1000
        elif name in ("limit", "attempts"):
            result[name] = int(value)
        elif name == "shared":
            result[name] = value == "true"
        elif name == "note":
            result[name] = value
    return result


def write_holders(task: str, state: locksidecar.Holders) -> None:
    notes = ",".join(holder.note for holder in state.holders)
    tokens = ",".join(str(holder.fencing_token) for holder in state.holders)
    write(task, "holders", notes=notes, tokens=tokens)


def write_lost(task: str, lock: locksidecar.Lock | locksidecar.AsyncLock) -> None:
    assert isinstance(lock._grant, Grant)
    write(task, "lost", cause=lock._grant.loss)  # an application gets the cause with LockLost, after the block


def write_error(task: str, error: BaseException) -> None:
    kinds: dict[type, str] = {
        locksidecar.LockHeld: "held",
        locksidecar.LockLost: "lost",
        locksidecar.Unavailable: "unavailable",
        locksidecar.InvalidRequest: "other",
        WorkError: "work",
    }
    kind = kinds.get(type(error), "unexpected") if isinstance(error, Exception) else "canceled"
    code = getattr(error, "code", "")
    write(task, "error", kind=kind, code=code, detail=getattr(error, "detail", ""), message=repr(error))


def spawn() -> None:
    """Forks, and returns when the child is running."""
    started, in_child = os.pipe()
    if os.fork() == 0:
        os.closerange(0, 3)
        os.write(in_child, b".")
        time.sleep(60)
        os._exit(0)
    os.read(started, 1)
