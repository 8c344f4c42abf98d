"""Waits for any number of jobs with one thread and one AwaitJobs stream."""

from __future__ import annotations

import contextlib
import json
import logging
import os
import random
import threading
import time
import weakref
from collections.abc import Iterator
from concurrent.futures import Future, InvalidStateError
from typing import Any

from ._client import Client
from ._errors import Error
from ._obstacles import RETRY_PAUSE, describe
from ._stream import Stream
from ._wire import TRY_TIMEOUT, Lost, Refused

_log = logging.getLogger("fanfold")
_IDS_PER_MESSAGE = 10_000
_WARN_AFTER = 5.0
_MAX_UNANSWERED = 2  # tries in a row, before a plain request looks for the reason
_ASK_AGAIN_AFTER = 15.0
_ASK_AGAIN_PER_JOB = 0.001  # added for each job, so that many waits do not load the leader

JobResult = dict[str, Any]


class Waiter:
    """The stream is silent while no job finishes, and so is a frozen leader. Therefore the waiter
    reconnects after each read timeout, and its thread ends when nobody is waiting then."""

    def __init__(self, client: Client) -> None:
        self._nodes, self._namespace = client.nodes, client.namespace
        self._lock = threading.Lock()  # guards the following, and writes to the stream
        self._futures: dict[str, list[Future[JobResult]]] = {}
        self._stream: Stream | None = None
        self._running = False
        self._unanswered = 0  # tries since a node last responded; only the thread uses it

    @contextlib.contextmanager
    def watch(self, job: str) -> Iterator[Future[JobResult]]:
        future: Future[JobResult] = Future()
        with self._lock:
            self._futures.setdefault(job, []).append(future)
            if self._stream is not None:
                with contextlib.suppress(Lost):  # the reader notices, and asks again
                    self._ask(self._stream, [job])
            elif not self._running:
                self._running = True
                threading.Thread(target=self._run, name="fanfold-waiter", daemon=True).start()
        try:
            yield future
        finally:
            with self._lock:
                self._futures[job].remove(future)
                if not self._futures[job]:
                    del self._futures[job]

    def _ask(self, stream: Stream, jobs: list[str]) -> None:
        for i in range(0, len(jobs), _IDS_PER_MESSAGE):
            stream.send({"ids": jobs[i : i + _IDS_PER_MESSAGE], "namespace": self._namespace})

    def _run(self) -> None:
        warn_at = time.monotonic() + _WARN_AFTER
        while True:
            with self._lock:
                if not self._futures:
                    self._running = False
                    return
            node = self._nodes.pick()
            trouble: Exception | None = None  # what would otherwise go unnoticed if it lasted
            try:
                if self._unanswered >= _MAX_UNANSWERED:
                    self._probe(node)
                node, proxied = self._nodes.survey(node, 0.0)
                (self._poll if proxied else self._read)(node)
            except Refused as e:
                if e.error._route_lost:
                    trouble = Error(describe(e.error))
                    time.sleep(RETRY_PAUSE)
                elif not e.passing:
                    self._fail_all(e.error)
                self._nodes.leave(node)
                if e.leader:
                    self._nodes.follow(e.leader)
            except Lost as e:
                self._unanswered += 1
                self._nodes.leave(node)
                if not e.sent:
                    trouble = e
            except Exception as e:  # the client is closed, or this is no Fanfold node
                self._fail_all(e if isinstance(e, Error) else Error(f"{node}: {e!r}"))
            if trouble and time.monotonic() > warn_at:
                _log.warning("still waiting for jobs; %s is unavailable: %s", node, trouble)
                warn_at = time.monotonic() + 30
            time.sleep(random.uniform(0.01, 0.1))

    def _read(self, node: str) -> None:
        stream = Stream(self._nodes, node, "AwaitJobs")
        try:
            # The results of other jobs can keep the stream from timing out, so a lost message
            # would go unnoticed. The node answers at once for a job that has finished.
            while True:
                with self._lock:
                    jobs = list(self._futures)
                    self._ask(stream, jobs)
                    self._stream = stream
                again = time.monotonic() + _ASK_AGAIN_AFTER + len(jobs) * _ASK_AGAIN_PER_JOB
                while time.monotonic() < again:
                    self._deliver(stream.receive())
        finally:
            with self._lock:
                self._stream = None
            if stream.answered:
                self._unanswered = 0
            stream.close()

    def _probe(self, node: str) -> None:
        """Polls once with the full timeout, because a rejected token can look like silence.

        It keeps the survey from finding a proxy, which may then buffer the stream forever. And a
        follower takes longer to reject a token than a short try lasts.
        """
        self._unanswered = 0
        with self._lock:
            jobs = list(self._futures)
        self._poll_once(node, jobs[:1], TRY_TIMEOUT)

    def _poll(self, node: str) -> None:
        """Behind a proxy. The waits are short, because a new job joins only the next request."""
        while True:
            with self._lock:
                jobs = [j for j, fs in self._futures.items() if not all(f.done() for f in fs)]
            if not jobs:
                return
            for i in range(0, len(jobs), _IDS_PER_MESSAGE):
                self._poll_once(node, jobs[i : i + _IDS_PER_MESSAGE], self._nodes.try_timeout())

    def _poll_once(self, node: str, jobs: list[str], timeout: float) -> None:
        body = json.dumps({"ids": jobs, "namespace": self._namespace, "wait_ms": 250})
        response = self._nodes.post(node, "PollJobs", body.encode(), timeout)
        self._unanswered = 0
        self._deliver(json.loads(response))

    def _deliver(self, response: dict[str, Any]) -> None:
        for result in response.get("results", []):
            with self._lock:
                futures = list(self._futures.get(result.get("id", ""), ()))
            for future in futures:
                with contextlib.suppress(InvalidStateError):
                    future.set_result(result)

    def _fail_all(self, error: Error) -> None:
        with self._lock:
            futures = [f for of_job in self._futures.values() for f in of_job]
        for future in futures:
            with contextlib.suppress(InvalidStateError):
                future.set_exception(error)


_waiters: weakref.WeakKeyDictionary[Client, Waiter] = weakref.WeakKeyDictionary()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_waiters.clear)  # their threads do not exist in the child


def waiter_of(client: Client) -> Waiter:
    return _waiters.get(client) or _waiters.setdefault(client, Waiter(client))
