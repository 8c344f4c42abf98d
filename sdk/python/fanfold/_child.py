"""A pool process. It runs one task at a time in its main thread, where signals can interrupt it."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import faulthandler
import functools
import mmap
import os
import resource
import signal
import socket
import sys
import threading
from collections.abc import Callable, Coroutine
from typing import Any

from ._context import StopSignal
from ._event_loop import EventLoop
from ._forkserver import ignore
from ._host import context_of, process_deaths
from ._pipe import CAUSES, STOP, Pipe
from ._runner import Caller, Runner
from ._signals import handling


class Child(Caller):
    def __init__(self, runner: Runner, page: mmap.mmap, sock: socket.socket, slot: int) -> None:
        self._runner, self._page, self._slot = runner, page, slot
        self._pipe = Pipe(sock)
        self._pid = os.getpid()
        self._sending = threading.RLock()
        self._sequence = -1
        self._stop = StopSignal()
        self._interruptible = False  # the main thread is in the task's function
        self._interrupted = False
        self._loop: EventLoop | None = None
        self._coroutine: asyncio.Task[Any] | None = None

    def serve(self) -> None:
        # The worker learns of a crash when the socket closes, so no descendant may keep it open.
        os.register_at_fork(after_in_child=self._pipe.sock.close)
        with contextlib.suppress(Exception):  # stderr may have been replaced
            faulthandler.enable()
        # systemd signals every process of a service, but the worker decides when tasks end.
        with handling({signal.SIGTERM: ignore, signal.SIGINT: ignore, signal.SIGUSR1: self._look}):
            self._runner.hooks._started()
            with contextlib.suppress(EOFError, ConnectionError):
                self._send(("ready",))
                while True:
                    for sequence, message, session in self._pipe.receive():
                        self._run(sequence, message, session)
            self._runner.hooks._stopping()

    def _run(self, sequence: int, message: dict[str, Any], session: str) -> None:
        self._stop, self._interrupted = StopSignal(), False
        self._sequence = sequence
        emit = functools.partial(self._emit, sequence)
        deaths = process_deaths(self._runner.client, message)
        context = context_of(self._runner.client, message, session, self._stop, emit, deaths)
        outcome = contextvars.copy_context().run(self._runner.run, message, context, self)
        if os.getpid() != self._pid:  # the task forked, and both processes returned
            os._exit(0)
        peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        memory = peak if sys.platform == "darwin" else peak << 10
        polluted = self._loop is not None and self._loop.polluted
        self._send(("done", sequence, outcome, memory, polluted))

    def call(self, function: Callable[[Any], Any], value: Any) -> Any:
        try:
            self._interruptible = True
            self._look()
            return function(value)
        finally:
            self._interruptible = False

    def wait(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        """The loop outlives the task, and with it the application's asyncio connections."""
        if self._loop is None:
            self._loop = EventLoop()
        loop = self._loop.loop
        try:
            self._coroutine = task = loop.create_task(coroutine)
            task.add_done_callback(lambda _: loop.stop())
            self._look()
            self._loop.run_until(task.done)
            return task.result()
        finally:
            self._coroutine = None

    def _look(self, *_: object) -> None:
        """Applies the worker's stop record, on its signal and wherever that may have been early."""
        sequence, cause, interrupt = STOP.unpack_from(self._page, self._slot * STOP.size)
        if sequence != self._sequence:
            return
        self._stop.set(CAUSES[cause])
        if not interrupt or self._interrupted:
            return
        if self._loop is not None and self._coroutine is not None:
            self._interrupted = True
            self._loop.loop.call_soon_threadsafe(self._stop.cancel, self._coroutine)
        elif self._interruptible:
            self._interrupted = True
            raise self._stop.error()

    def _emit(self, sequence: int, event: tuple[Any, ...]) -> None:
        if os.getpid() != self._pid:
            return
        if threading.current_thread() is not threading.main_thread():
            self._send(("emit", sequence, event))
            return
        # An exception in the middle of a message would corrupt the pipe.
        before, self._interruptible = self._interruptible, False
        try:
            self._send(("emit", sequence, event))
        finally:
            self._interruptible = before
        self._look()

    def _send(self, message: tuple[Any, ...]) -> None:
        with self._sending:
            self._pipe.send(message)
