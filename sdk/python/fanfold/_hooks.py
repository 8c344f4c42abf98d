"""Functions that a worker calls at the start and end of a process, and around each task."""

from __future__ import annotations

import contextlib
import inspect
import logging
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from typing import Any, TypeVar

from ._context import Context
from ._errors import Invalid

F = TypeVar("F", bound=Callable[..., Any])

_log = logging.getLogger("fanfold")


class Hooks:
    """A worker's hooks. Each method is a decorator; App.hooks is the usual instance."""

    def __init__(self) -> None:
        self._start: list[Callable[[], object]] = []
        self._stop: list[Callable[[], object]] = []
        self._around: list[Callable[[Context], AbstractContextManager[Any]]] = []
        self._around_async: list[Callable[[Context], AbstractAsyncContextManager[Any]]] = []

    def process_start(self, function: F) -> F:
        """Runs in each process that runs tasks, before its first task."""
        self._start.append(_synchronous(function))
        return function

    def process_stop(self, function: F) -> F:
        """Runs before such a process exits, unless it crashes or is killed."""
        self._stop.append(_synchronous(function))
        return function

    def around_task(self, function: F) -> F:
        """Wraps each task in a generator that takes the Context and yields once.

        It runs in the task's thread, and the task's exception is raised at the yield. An async
        generator wraps only `async def` tasks. An error in a hook fails the attempt.
        """
        if inspect.isasyncgenfunction(function):
            self._around_async.append(contextlib.asynccontextmanager(function))
        elif inspect.isgeneratorfunction(function):
            self._around.append(contextlib.contextmanager(function))
        else:
            raise Invalid("an around_task hook must be a generator: yield where the task runs")
        return function

    def _started(self) -> None:
        for hook in self._start:
            hook()

    def _stopping(self) -> None:
        for hook in reversed(self._stop):
            try:
                hook()
            except Exception:
                _log.exception("a process_stop hook failed")


def _synchronous(function: F) -> F:
    if inspect.iscoroutinefunction(function):
        raise Invalid("a process hook must be a plain function, not `async def`")
    return function
