"""Notices the end of a with statement whose exit method was interrupted.

A signal handler can raise an exception at the first instruction of __exit__, before any
try statement. But a with statement looks up that method before it enters, and drops it
when it ends. A weak reference to the method therefore shows the end in every case.

A finalizer on the context manager would not do: a traceback keeps it alive, and a program
may call __enter__ and drop it in order to hold a lock until it exits.
"""

import inspect
import threading
import weakref
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, TypeVar, cast

F = TypeVar("F", bound=Callable[..., Any])


class Statement:
    """The with statement of a context manager, if it has one."""

    def __init__(self) -> None:
        self._lookup: tuple[int, weakref.ref[Any]] | None = None
        self._watcher: weakref.ref[Any] | None = None

    def looked_up(self, method: object) -> None:
        self._lookup = (threading.get_ident(), weakref.ref(method))

    def watch(self, on_end: Callable[[], None]) -> None:
        """Calls on_end when the statement that this thread is entering has ended."""
        if self._lookup is None:
            return
        thread, reference = self._lookup
        if thread == threading.get_ident() and (method := reference()):
            self._watcher = weakref.ref(method, lambda _: on_end())

    def unwatch(self) -> None:
        self._watcher = None


class ExitMethod:
    def __init__(self, function: Callable[..., Any]) -> None:
        self._function = function
        self._is_async = inspect.iscoroutinefunction(function)

    def __get__(self, instance: Any, owner: type | None = None) -> Callable[..., Any]:
        if instance is None:
            return self._function

        method = partial(self._function, instance)  # a bound method would be dropped before its call
        instance.statement.looked_up(method)
        return partial(_keep_while_awaited, method) if self._is_async else method


async def _keep_while_awaited(method: Callable[..., Awaitable[None]], *arguments: object) -> None:
    await method(*arguments)


def exit_method(function: F) -> F:
    """Decorates __exit__ or __aexit__ of a class whose attribute statement is a Statement."""
    return cast(F, ExitMethod(function))
