"""A WSGI application that uses the client while it is imported, and so before a preloading server forks.

A request for /KEY holds that lock and KEY/entered until the former is lost. The response
is the locked key, its fencing token and the cause of the loss. A request for / takes a
short lock, and returns the worker's process ID.
"""

import os
from collections.abc import Callable
from typing import Any

import locksidecar

locks = locksidecar.Client()
with locks.lock("migration"):
    locks.holders("migration")


def hold(key: str) -> str:
    try:
        with locks.lock(key, ttl=3600) as lock, locks.lock(key + "/entered"):
            lock.lost.wait()
    except locksidecar.LockLost as error:
        return f"{lock.key} {lock.fencing_token} {error.cause}"
    return "no loss"


def application(environ: dict[str, Any], start_response: Callable[..., object]) -> list[bytes]:
    if key := environ["PATH_INFO"][1:]:
        body = hold(key).encode()
    else:
        with locks.lock("short"):
            body = str(os.getpid()).encode()
    start_response("200 OK", [("Content-Length", str(len(body)))])
    return [body]
