"""The protocol of the schedule scenarios in ../../README.md, as far as threads and asyncio share it."""

import os
import sys
import time
from collections.abc import Iterator
from datetime import datetime
from typing import Any

import locksidecar
import protocol

KEY, CRON = sys.argv[1:3]
WORK = os.environ.get("WORK")
OPTIONS: dict[str, Any] = protocol.options("lead", dict(word.split("=", 1) for word in sys.argv[3:]))


def write(line: str) -> None:
    os.write(1, f"{line}\n".encode())


def write_entered(lock: locksidecar.Lock | locksidecar.AsyncLock, tick: datetime) -> None:
    write(f"entered tick={tick.isoformat().replace('+00:00', 'Z')} token={lock.fencing_token}")


def hang() -> None:
    while not os.path.exists("resume"):
        time.sleep(0.05)


def end_work(command: str) -> None:
    if command == "lost":
        write("lost")
    elif command == "fail":
        raise protocol.WorkError("the work failed")


def commands() -> Iterator[str]:
    """Exits at the end of the input. Reading sys.stdin in a daemon thread would abort the interpreter's exit."""
    with open(0, closefd=False) as lines:
        yield from map(str.strip, lines)
    os._exit(0)
