"""An event loop that outlives jobs, without letting one job's coroutines affect another.

asyncio.run would give each job a clean loop, but connections that an application keeps between jobs
belong to one loop. So the loop stays, and a Scope gives each job the guarantees of asyncio.run.
"""

from __future__ import annotations

import asyncio
import contextvars
import logging
import sys
import weakref
from collections.abc import Callable, Collection
from types import FrameType
from typing import Any

from ._warnings import warn_once

_log = logging.getLogger("fanfold")

_CLEANUP = 5.0  # seconds for canceled coroutines to end
_scope: contextvars.ContextVar[Scope | None] = contextvars.ContextVar("scope", default=None)


class EventLoop:
    """A loop that survives sys.exit and loop.stop in the code that it runs."""

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        self.loop.set_task_factory(self)
        for name in ("call_later", "call_at"):
            setattr(self.loop, name, self._adopting(getattr(self.loop, name)))
        self.scopes: set[Scope] = set()
        self.polluted = False  # a coroutine of a finished job has ignored its cancellation

    def __call__(self, loop: Any, coroutine: Any, /, **options: Any) -> asyncio.Task[Any]:
        """Creates a task, and assigns it to the job that asks for it."""
        task = asyncio.Task(coroutine, loop=loop, **options)
        given = options.get("context")
        scope = _scope.get() if given is None else given.get(_scope)
        if scope is not None and scope in self.scopes:
            scope.adopt(task, sys._getframe(1))
        return task

    def _adopting(self, schedule: Callable[..., asyncio.TimerHandle]) -> Callable[..., Any]:
        def adopting(*args: Any, **options: Any) -> asyncio.TimerHandle:
            timer, scope = schedule(*args, **options), _scope.get()
            if scope is not None and scope in self.scopes:
                scope.adopt_timer(timer, sys._getframe(1))
            return timer

        return adopting

    def run_until(self, done: Callable[[], bool]) -> None:
        """Runs the loop until it is stopped while `done` holds."""
        while not done():
            try:
                self.loop.run_forever()
            except (SystemExit, KeyboardInterrupt) as e:  # asyncio passes these through the loop
                if not any(scope.fail_if_raised(e) for scope in self.scopes):
                    _log.debug("the event loop continues after %r", e)


class Scope:
    """Cancels the asyncio tasks and timers that its block has started and not finished.

    Those that an installed library starts are left alone: they serve connections and pools that
    other jobs share. `packages` are the application's own, which may be installed too.
    """

    def __init__(self, name: str, packages: Collection[str]) -> None:
        self._name, self._packages = name, packages
        self._tasks: set[asyncio.Task[Any]] = set()
        self._timers: weakref.WeakSet[asyncio.TimerHandle] = weakref.WeakSet()
        self._exit: BaseException | None = None

    async def __aenter__(self) -> None:
        factory = asyncio.get_running_loop().get_task_factory()
        self._owner = factory if isinstance(factory, EventLoop) else None
        self._main = asyncio.current_task()
        self._token = _scope.set(self)
        if self._owner:
            self._owner.scopes.add(self)

    async def __aexit__(self, raised: object, *_: object) -> None:
        self._main = None
        if raised is None and any(not t.done() for t in self._tasks):
            warn_once(
                f"task {self._name} returned before a coroutine that it started, which is "
                "canceled: await it, or start it in an async around_task hook"
            )
        try:
            if self._tasks:
                await self._cancel_leftovers()
        finally:
            for timer in list(self._timers):
                timer.cancel()
            _scope.reset(self._token)
            if self._owner:
                self._owner.scopes.discard(self)
        if self._exit is not None:
            raise self._exit from None

    def adopt(self, task: asyncio.Task[Any], caller: FrameType | None) -> None:
        while caller is not None and _package(caller) == "asyncio":
            caller = caller.f_back
        if caller is not None and self._is_application(caller):
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    def adopt_timer(self, timer: asyncio.TimerHandle, caller: FrameType) -> None:
        # The timers of sleep and wait_for end with the task that waits.
        if _package(caller) != "asyncio" and self._is_application(caller):
            self._timers.add(timer)

    def _is_application(self, caller: FrameType) -> bool:
        if caller.f_globals is globals():  # the loop itself, for a connection
            return False
        path = caller.f_code.co_filename
        installed = "site-packages" in path or "dist-packages" in path
        return not installed or _package(caller) in self._packages

    def fail_if_raised(self, e: BaseException) -> bool:
        """Ends the block with `e` if one of its tasks has just raised that."""
        if not any(t.done() and not t.cancelled() and t.exception() is e for t in self._tasks):
            return False
        if self._main is not None and self._exit is None:
            self._exit = e
            self._main.cancel()
        return True

    async def _cancel_leftovers(self) -> None:
        clock = asyncio.get_running_loop().time
        end = clock() + _CLEANUP
        while left := [t for t in self._tasks if not t.done()]:  # a cleanup may start more
            if clock() >= end:
                _log.warning("task %s left a coroutine that ignores cancellation", self._name)
                if self._owner:
                    self._owner.polluted = True
                return
            for task in left:
                task.cancel()
            await asyncio.wait(left, timeout=end - clock())


def _package(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__", "")).partition(".")[0]
