"""Rejects functions that return before their work is done, and so would do it without the lock."""

import asyncio
import concurrent.futures
import inspect
from collections.abc import Awaitable
from typing import TypeVar

T = TypeVar("T")


def not_deferred(result: T) -> T:
    """Checks the result of a function that was called without await."""
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError("work is a coroutine function; use once_async or lead_async, or decorate an async def")
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise TypeError("work returned a generator, which would not run under the lock")
    return result


def awaitable(result: Awaitable[T]) -> Awaitable[T]:
    """Checks the result of a function that must be awaited."""
    if not inspect.isawaitable(result):
        raise TypeError("work has run, but returned nothing to await; define it with async def, or use once or lead")
    return result


def check_succeeded(result: object) -> None:
    """Checks the result of work whose success is about to be recorded."""
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError("work returned a coroutine, which has not run; await it")
    if isinstance(result, (concurrent.futures.Future, asyncio.Future)):
        if not result.done() or result.cancelled() or result.exception() is not None:
            raise TypeError("work returned a future that has not succeeded; wait for its result inside the work")
