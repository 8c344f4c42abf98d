"""Worker: its configuration and its life cycle."""

from __future__ import annotations

import contextlib
import json
import logging
import os
import signal
import socket
import threading
import time
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Literal

from ._client import Client
from ._connection import Connection
from ._dispatcher import Dispatcher
from ._errors import Error, Invalid
from ._hooks import Hooks
from ._lane import Lane
from ._output import write_by_line
from ._pool import Events, Pool
from ._rate_limit import set_rates
from ._revoke import RevokedRetries
from ._runner import Runner
from ._session import Session
from ._shutdown import Shutdown
from ._signals import handling
from ._task import HasTask, Task, as_task, step_options
from ._terminate import watch_for_terminate
from ._threads import ThreadPool
from ._upload_sender import UploadSender
from ._values import Span, count, document, millis, name

_log = logging.getLogger("fanfold")

_TICK = 0.05
_ALONE = 5.0  # seconds without a leader before a warning
_POOLS = ("processes", "threads", "asyncio", "thread-per-task")


class Worker:
    """Runs tasks until stop(), or until SIGTERM or SIGINT if it runs in the main thread.

    pool: "processes" can kill a task and survives its crash. "threads" and "asyncio" run plain
        functions in reused threads and `async def` tasks on one loop, and differ in their default
        concurrency. "thread-per-task" starts a new thread for each task.
    slots: the queues to serve, as a dict with the slots of each, or as a list that shares them;
        by default `default` and the queue of every task
    concurrency: the shared slots; by default one per CPU for processes, 100 for asyncio, else 8
    max_tasks_per_child, max_memory_per_child: replace a process after this many tasks, or after a
        task that took its resident memory above this many bytes
    kill_after: how long an interrupted task may continue before its process is killed
    exit_when_stuck: raise from run() if every slot is held by a thread that does not stop
    lease: how long after the last heartbeat the worker's tasks are given to others
    drain: the shutdown period. Tasks are asked to stop 5 s before its end, but not before half
        of it, and are released at its end. The uploads of results can take longer.
        A thread whose task must not overlap keeps its lease until it returns or the process ends.
    version: the worker version, for pinned jobs
    """

    def __init__(
        self,
        client: Client,
        tasks: Iterable[Task[Any, Any] | HasTask],
        *,
        slots: Mapping[str, int] | Sequence[str] | None = None,
        worker_name: str = "",
        version: str = "",
        lease: Span = 15.0,
        drain: Span = 25.0,
        pool: Literal["processes", "threads", "asyncio", "thread-per-task"] = "thread-per-task",
        concurrency: int | None = None,
        hooks: Hooks | None = None,
        max_tasks_per_child: int = 0,
        max_memory_per_child: int = 0,
        kill_after: Span = 10.0,
        exit_when_stuck: bool = False,
    ) -> None:
        self._tasks = _by_name(tasks)
        if pool not in _POOLS:
            raise Invalid(f"pool {pool!r} is not one of {', '.join(_POOLS)}")
        if pool == "processes" and not hasattr(os, "fork"):
            raise Invalid("the process pool needs fork, which this system lacks: use threads")
        if pool != "processes" and (max_tasks_per_child or max_memory_per_child):
            raise Invalid("max_tasks_per_child and max_memory_per_child need the process pool")
        self._application, client = client, client._for_workers()
        self._client, self._pool, self._exit_when_stuck = client, pool, exit_when_stuck
        self._runner = Runner(client, self._tasks, hooks or Hooks())
        self._max_tasks = count(max_tasks_per_child, 0, 1 << 62, "max_tasks_per_child")
        self._max_memory = count(max_memory_per_child, 0, 1 << 62, "max_memory_per_child")
        self._drain = millis(drain, "drain") / 1000
        self._stopping = False

        self._lanes = self._lanes_for(slots, concurrency)
        self._work = Dispatcher(
            self._lanes, self._tasks, millis(kill_after, "kill_after") / 1000, self._make_pool
        )
        self._revoked = RevokedRetries(self._application)
        self._work.on_requeue = self._revoked.check
        self._work.on_spared = lambda attempt: watch_for_terminate(client, self._work, attempt)
        shared = len(self._work.lanes) < len(self._lanes)
        identity = {
            "namespace": client.namespace,
            "worker": worker_name or f"{socket.gethostname()}-{os.getpid()}",
            "version": name(version, "version") if version else "",
            # With shared slots, a queue's number is its weight.
            "queues": [
                {"queue": q, "slots": 1 if shared else lane.slots}
                for q, lane in self._lanes.items()
            ],
            "slots": self._work.lanes[0].slots if shared else 0,
            "kinds": [
                {"name": t.name, "defaults": json.dumps(step_options(t))}
                for t in self._tasks.values()
            ],
            "isolate": True,  # after a crash, the cluster runs the tasks apart to find the culprit
        }
        document(identity["worker"], "worker_name")
        ttl = count(millis(lease, "lease"), 1000, 600_000, "milliseconds of lease") / 1000
        self._session = Session(self._work, identity, ttl)
        self._work.outbox.uploads.send = UploadSender(self._session, client).start

    def stop(self) -> None:
        """Makes run() shut down gracefully and return. It is safe in a signal handler."""
        self._stopping = True

    @property
    def healthy(self) -> bool:
        """Whether the worker holds a valid lease and has a slot that is not stuck."""
        with self._work.lock:
            return time.monotonic() < self._work.lease_until and not self._work.stuck()

    def run(self) -> None:
        """Works until it is stopped, and through failovers. Raises Error if it cannot work."""
        write_by_line()
        main = threading.current_thread() is threading.main_thread()
        handlers = dict.fromkeys((signal.SIGTERM.value, signal.SIGINT.value), self._signaled)
        with handling(handlers) if main else contextlib.nullcontext():
            self._work.pool.open()
            try:
                set_rates(self._application, self._tasks.values(), lambda: self._stopping)
                self._serve()
            finally:
                self._work.pool.close()

    def _signaled(self, number: int, _frame: Any) -> None:
        self.stop()
        signal.signal(number, signal.SIG_DFL)  # a second signal ends the process immediately

    def _serve(self) -> None:
        work, nodes = self._work, self._client.nodes
        connection = Connection(self._session, nodes, _ALONE)
        connection.start()
        while not self._stopping and connection.is_alive() and not work.broken:
            with work.lock:
                work.check_clocks(time.monotonic())
                if self._exit_when_stuck and self._pool != "processes" and work.stuck():
                    work.broken = Error("every slot is held by a task that does not stop")
            time.sleep(_TICK)
        period = 0.0 if work.broken or connection.error else self._drain
        Shutdown(work, self._session, connection, nodes).drain(period)
        self._revoked.finish()
        if error := connection.error or work.broken:
            raise error

    def _lanes_for(
        self,
        slots: Mapping[str, int] | Sequence[str] | None,
        concurrency: int | None,
    ) -> dict[str, Lane]:
        if isinstance(slots, str):
            raise Invalid("slots must be a list of queues, or a dict with the slots of each")
        if concurrency is None:
            concurrency = {"processes": _cpus(), "asyncio": 100}.get(self._pool, 8)
        elif slots and isinstance(slots, Mapping):
            raise Invalid("pass either concurrency or the slots of each queue")
        count(concurrency, 1, 10_000, "concurrency")
        declared = [t.queue or "default" for t in self._tasks.values()]
        queues = [name(q, "queue") for q in dict.fromkeys(slots or ["default", *declared])]
        # A crash in a thread takes the prefetched tasks with it, so only processes prefetch.
        prefetch = self._pool == "processes"
        if slots and isinstance(slots, Mapping):
            return {
                q: Lane(q, count(slots[q], 1, 10_000, f"slots of {q}"), prefetch) for q in queues
            }
        return dict.fromkeys(queues, Lane(queues[0], concurrency, prefetch and len(queues) == 1))

    def _make_pool(self, events: Events, lock: threading.Condition) -> Pool:
        if self._pool != "processes":
            return ThreadPool(self._runner, events, reuse=self._pool != "thread-per-task")
        from ._processes import ProcessPool  # it imports modules that Windows lacks

        size = sum(lane.slots for lane in set(self._lanes.values()))
        return ProcessPool(self._runner, events, lock, size, self._max_tasks, self._max_memory)


def _by_name(tasks: Iterable[Task[Any, Any] | HasTask]) -> dict[str, Task[Any, Any]]:
    found: dict[str, Task[Any, Any]] = {}
    for task in map(as_task, tasks):
        if task.run is None:
            raise Invalid(f"task {task.name} has no function: a worker cannot run it")
        if found.setdefault(name(task.name, "task"), task) is not task:
            raise Invalid(f"two tasks are named {task.name}")
    if not found:
        raise Invalid("a worker needs at least one task")
    return found


def _cpus() -> int:
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
