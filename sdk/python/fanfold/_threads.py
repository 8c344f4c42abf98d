"""Runs plain functions in threads, and `async def` tasks on one shared event loop."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import queue
import threading

from ._attempt import Attempt
from ._context import Context
from ._event_loop import EventLoop
from ._host import context_of
from ._outcome import failure
from ._pool import Events
from ._runner import Runner

_RETIRE_CHECK = 0.05  # seconds; the loop outlives the pool while a coroutine keeps its lease


class ThreadPool:
    """With `reuse`, a thread runs one task after another and so keeps its database connections."""

    def __init__(self, runner: Runner, events: Events, reuse: bool) -> None:
        self._runner, self._events, self._reuse = runner, events, reuse
        self._idle: list[queue.SimpleQueue[Attempt | None]] = []
        self._closed = False
        self._loop: asyncio.AbstractEventLoop | None = None
        self._retired: set[asyncio.AbstractEventLoop] = set()
        self._coroutines: dict[Attempt, asyncio.Task[None]] = {}  # only the loop changes it

    def open(self) -> None:
        self._runner.hooks._started()

    def run(self, attempt: Attempt) -> None:
        try:
            if attempt.message.get("kind") in self._runner.coroutines:
                self._event_loop().call_soon_threadsafe(self._begin, attempt)
            elif self._idle:
                self._idle.pop().put(attempt)
            else:
                name = "fanfold-task" if self._reuse else f"fanfold-{attempt.message.get('kind')}"
                threading.Thread(target=self._work, args=(attempt,), name=name, daemon=True).start()
        except RuntimeError as e:  # the system has no more threads
            self._events.finished(attempt, failure(e))

    def stop(self, attempt: Attempt, interrupt: bool) -> None:
        if interrupt and self._loop is not None:
            self._loop.call_soon_threadsafe(self._cancel, attempt)

    def kill(self, attempt: Attempt) -> bool:
        return False

    def close(self) -> None:
        self._closed = True
        while self._idle:
            self._idle.pop().put(None)
        if self._loop is not None:
            self._loop.call_soon_threadsafe(self._retire, self._loop)
            self._loop = None
        self._runner.hooks._stopping()

    def _retire(self, loop: asyncio.AbstractEventLoop) -> None:
        if any(a.kept for a in self._coroutines):
            loop.call_later(_RETIRE_CHECK, self._retire, loop)
            return
        self._retired.add(loop)
        loop.stop()

    def _context(self, a: Attempt) -> Context:
        emit = functools.partial(self._events.emitted, a)
        return context_of(self._runner.client, a.message, a.session, a.stop, emit)

    def _work(self, attempt: Attempt | None) -> None:
        inbox: queue.SimpleQueue[Attempt | None] = queue.SimpleQueue()
        while attempt is not None:
            outcome = contextvars.Context().run(
                self._runner.run, attempt.message, self._context(attempt)
            )
            stays = self._reuse and not self._closed
            if stays:
                self._idle.append(inbox)  # first, so that this thread can get the slot's next task
            self._events.finished(attempt, outcome)
            attempt = inbox.get() if stays else None

    def _event_loop(self) -> asyncio.AbstractEventLoop:
        if self._loop is None:
            shared = EventLoop()
            threading.Thread(
                target=self._serve, args=(shared,), name="fanfold-asyncio", daemon=True
            ).start()
            self._loop = shared.loop
        return self._loop

    def _serve(self, shared: EventLoop) -> None:
        asyncio.set_event_loop(shared.loop)
        shared.run_until(lambda: shared.loop in self._retired)
        shared.loop.close()

    def _begin(self, attempt: Attempt) -> None:
        self._coroutines[attempt] = asyncio.ensure_future(self._await(attempt))

    async def _await(self, attempt: Attempt) -> None:
        try:
            outcome = await self._runner.run_async(attempt.message, self._context(attempt))
        except asyncio.CancelledError as e:  # interrupted while it was reporting an error
            outcome = failure(e, timeout=attempt.stop.cause == "timeout")
        del self._coroutines[attempt]
        self._events.finished(attempt, outcome)

    def _cancel(self, attempt: Attempt) -> None:
        if task := self._coroutines.get(attempt):
            # One turn later, because a task that is canceled before its first step never runs.
            asyncio.get_running_loop().call_soon(attempt.stop.cancel, task)
