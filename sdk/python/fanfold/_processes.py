"""The process pool, as the worker sees it: one task at a time in each process."""

from __future__ import annotations

import collections
import contextlib
import itertools
import logging
import mmap
import os
import selectors
import signal
import socket
import threading
import time
from dataclasses import dataclass

from ._attempt import Attempt
from ._child import Child
from ._errors import Error
from ._forkserver import ForkServer, kill_group
from ._outcome import PROCESS_DIED, RELEASE, UNSTARTED, Outcome, plain_failure
from ._pipe import CAUSES, STOP, Pipe
from ._pool import Events
from ._runner import Runner

_log = logging.getLogger("fanfold")

_EXIT_WAIT = 5.0  # for a retiring process's stop hooks
_START_TRIES = 3  # failed starts in a row, after which the worker gives up
_CRASH_LIMIT = 3


@dataclass(eq=False)
class _Process:
    pid: int
    pipe: Pipe
    slot: int
    ready: bool = False
    attempt: Attempt | None = None
    sequence: int = 0
    tasks: int = 0
    interrupted: bool = False
    killed: bool = False
    exit_by: float | None = None  # set once it is retiring


class ProcessPool:
    def __init__(
        self,
        runner: Runner,
        events: Events,
        lock: threading.Condition,
        size: int,
        max_tasks: int,
        max_memory: int,
    ) -> None:
        self._runner, self._events, self._lock = runner, events, lock
        self._size, self._max_tasks, self._max_memory = size, max_tasks, max_memory
        self._processes: list[_Process] = []
        self._idle: list[_Process] = []
        self._waiting: collections.deque[Attempt] = collections.deque()  # for a process to start
        self._vacant = {slot: 0.0 for slot in range(size)}  # with the time to fill it
        self._failed_starts = [0] * size
        self._sequence = itertools.count(1)
        self._closing = False

    def open(self) -> None:
        self._page = mmap.mmap(-1, self._size * STOP.size)
        self._server = ForkServer(
            lambda sock, slot: Child(self._runner, self._page, sock, slot).serve()
        )
        self._selector = selectors.DefaultSelector()
        self._thread = threading.Thread(target=self._supervise, name="fanfold-pool", daemon=True)
        self._thread.start()

    def run(self, attempt: Attempt) -> None:
        self._waiting.append(attempt)
        self._dispatch()

    def stop(self, attempt: Attempt, interrupt: bool) -> None:
        if attempt in self._waiting:
            self._waiting.remove(attempt)
            self._events.finished(attempt, UNSTARTED)
        for p in self._processes:
            if p.attempt is attempt:
                p.interrupted |= interrupt
                cause = CAUSES.index(attempt.stop.cause)
                STOP.pack_into(self._page, p.slot * STOP.size, p.sequence, cause, p.interrupted)
                with contextlib.suppress(ProcessLookupError):
                    os.kill(p.pid, signal.SIGUSR1)

    def kill(self, attempt: Attempt) -> bool:
        for p in self._processes:
            if p.attempt is attempt:
                cause = attempt.stop.cause or "draining"  # an at-most-once task gets no stop
                if cause != "timeout" and not p.killed:
                    _log.warning("killing %s, which has not stopped (%s)", attempt, cause)
                p.killed = True
                kill_group(p.pid)
        return True

    def close(self) -> None:
        with self._lock:
            self._closing = True
            self._vacant.clear()
            self._idle.clear()
            for p in self._processes:
                self._retire(p, 0.0 if p.attempt else _EXIT_WAIT)
        self._thread.join()
        self._server.close()
        self._selector.close()
        self._page.close()

    def _dispatch(self) -> None:
        while self._waiting and self._idle:
            p, a = self._idle.pop(), self._waiting[0]
            p.sequence = next(self._sequence)
            try:
                p.pipe.send((p.sequence, a.message, a.session))
            except OSError:  # it died while idle, which is not this task's failure
                continue
            p.attempt = self._waiting.popleft()

    def _supervise(self) -> None:
        try:
            while self._processes or not self._closing:
                if self._vacant:
                    self._fill()
                ready = self._selector.select(0.1)
                with self._lock:
                    for key, _ in ready:
                        self._read(key.data)
                    for p in self._processes:
                        if p.exit_by is not None and time.monotonic() > p.exit_by:
                            kill_group(p.pid)
                            with contextlib.suppress(OSError):  # reaps it even if the socket leaked
                                p.pipe.sock.shutdown(socket.SHUT_RD)
        except Exception as e:
            with self._lock:
                for p in self._processes:
                    kill_group(p.pid)
                self._processes.clear()
                self._idle.clear()
            self._events.broken(
                e if isinstance(e, Error) else Error(f"the process pool failed: {e!r}")
            )

    def _fill(self) -> None:
        with self._lock:
            due = [slot for slot, at in self._vacant.items() if at <= time.monotonic()]
        for slot in due:
            pid, sock = self._server.spawn(slot)
            with self._lock:
                self._vacant.pop(slot, None)
                p = _Process(pid, Pipe(sock), slot)
                self._processes.append(p)
                self._selector.register(sock, selectors.EVENT_READ, p)
                if self._closing:
                    self._retire(p)

    def _read(self, p: _Process) -> None:
        try:
            messages = p.pipe.receive()
        except EOFError:
            self._ended(p)
            return
        for kind, *fields in messages:
            if kind == "ready":
                p.ready, self._failed_starts[p.slot] = True, 0
                self._free(p)
            elif p.attempt is not None and fields[0] == p.sequence:
                if kind == "emit":
                    self._events.emitted(p.attempt, fields[1])
                else:
                    self._done(p, p.attempt, *fields[1:])

    def _done(
        self, p: _Process, attempt: Attempt, outcome: Outcome, memory: int, polluted: bool
    ) -> None:
        p.attempt = None
        p.tasks += 1
        # An exception from a signal can leave locks held, and subprocesses running.
        unsafe = p.interrupted or polluted
        if unsafe or 0 < self._max_tasks <= p.tasks or 0 < self._max_memory < memory:
            _log.info(
                "replacing process %d after %d tasks, at %d MiB", p.pid, p.tasks, memory >> 20
            )
            self._retire(p)
        else:
            self._free(p)
        self._events.finished(attempt, outcome)

    def _free(self, p: _Process) -> None:
        if p.exit_by is None:
            self._idle.append(p)
            self._dispatch()

    def _retire(self, p: _Process, wait: float = _EXIT_WAIT) -> None:
        if p.exit_by is None:
            p.exit_by = time.monotonic() + wait
            with contextlib.suppress(OSError):
                p.pipe.sock.shutdown(socket.SHUT_WR)
            if not self._closing:
                self._vacant[p.slot] = 0.0

    def _ended(self, p: _Process) -> None:
        self._selector.unregister(p.pipe.sock)
        p.pipe.sock.close()
        code = self._server.reap(p.pid)
        how = _describe(code)
        self._processes.remove(p)
        if p in self._idle:
            self._idle.remove(p)
        if p.exit_by is None:
            self._vacant[p.slot] = 0.0 if p.ready else time.monotonic() + 1
            self._failed_starts[p.slot] += not p.ready
            if p.attempt is None:
                _log.warning(
                    "process %d %s while %s", p.pid, how, "idle" if p.ready else "starting"
                )
            if self._failed_starts[p.slot] >= _START_TRIES:
                self._events.broken(Error(f"pool processes cannot start: the last one {how}"))
        if p.attempt is not None:
            self._events.finished(p.attempt, self._death(p, p.attempt, code))

    def _death(self, p: _Process, a: Attempt, code: int) -> Outcome:
        if p.killed:  # the worker knows why, and reports a timeout itself
            return RELEASE
        policy = self._runner.tasks[a.message["kind"]].retry
        limit = policy.crash_limit or _CRASH_LIMIT
        text = f"the task's process {_describe(code)}"
        # SIGKILL may strike any process. A task that ends its own runs no more often than its
        # policy allows.
        retried = policy._retries_any_error()
        if code != -signal.SIGKILL and (not retried or (policy.attempts or limit) < limit):
            return plain_failure(PROCESS_DIED, text, permanent=not retried)
        died = plain_failure(PROCESS_DIED, text)
        return {"failure": died["failure"] | {"crash": True}}


def _describe(code: int) -> str:
    if code >= 0:
        return f"exited with code {code}"
    name = next((s.name for s in signal.Signals if s == -code), f"signal {-code}")
    return f"was killed by {name}" + (", possibly for lack of memory" if name == "SIGKILL" else "")
