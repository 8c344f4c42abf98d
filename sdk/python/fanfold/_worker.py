"""Runs tasks."""

from __future__ import annotations

import base64
import logging
import os
import random
import secrets
import signal
import socket
import threading
import time
from collections.abc import Iterable, Mapping
from typing import Any, Optional

from ._attempt import GIVE_UP, RELEASE, Attempt, Fence, failure, fence_of
from ._client import Client, value_of
from ._context import Permanent, _running
from ._errors import Error, Invalid, Unavailable
from ._graph import Task
from ._stream import Stream
from ._values import Span, base, count, document, millis, name
from ._wire import Lost, Refused

_log = logging.getLogger("fanfold")

_LOOK = 0.1  # seconds between looks at clocks
_ALONE = 5.0  # seconds without a leader, until it is said
_SAY_EVERY = 1.0  # how long lines and progress wait for company
_REPORTS = 1000  # of one message
_REPORT_BYTES = 1 << 20
_LOG_BYTES = 2 << 20  # of the lines of all tasks that wait
_PUT_OFF = ("OVERLOADED", "NO_LEADER", "NOT_LEADER", "OUTCOME_UNKNOWN")


class _Report:
    def __init__(self, report: dict[str, Any], log: Optional[dict[str, Any]]) -> None:
        self.report = report
        self.log = log  # travels with it, and counts before it
        self.size = 64 + len(report.get("result", {}).get("inline", "")) + sum(len(line["text"]) for line in (log or {}).get("lines", []))


class Worker:
    """Runs tasks, each in a thread of its own, until stop() or, when run() was called in the main thread, SIGTERM or SIGINT.

    slots: how many tasks run at once, by queue. lease: how long after the worker's last sign of life its tasks are given to others.
    version: of the tasks, for jobs that are bound to one.
    drain: how long running tasks have when the worker stops; at half of it they are told, at its end they are handed back.

    When the leader dies, running tasks run on, and the worker goes to the next one.
    """

    def __init__(
        self,
        client: Client,
        tasks: Iterable[Task[Any, Any]],
        *,
        slots: Optional[Mapping[str, int]] = None,
        worker_name: str = "",
        version: str = "",
        lease: Span = 15.0,
        drain: Span = 25.0,
    ) -> None:
        self._client = client
        self._tasks: dict[str, Task[Any, Any]] = {}
        for t in tasks:
            if t.run is None:
                raise Invalid(f"task {t.name} has no function: a worker cannot run it")
            if self._tasks.setdefault(name(t.name, "task"), t) is not t:
                raise Invalid(f"two tasks are named {t.name}")
        if not self._tasks:
            raise Invalid("a worker needs at least one task")
        self._slots = {name(q, "queue"): count(n, 1, 10_000, f"slots of {q}") for q, n in (slots or {"default": 8}).items()}
        self._name = worker_name or f"{socket.gethostname()}-{os.getpid()}"
        document(self._name, "worker_name")
        self._version = name(version, "version") if version else ""
        self._ttl = count(millis(lease, "lease"), 1000, 600_000, "milliseconds of lease") / 1000
        self._drain = millis(drain, "drain") / 1000
        self._stopping = False
        self._failed: Optional[Error] = None
        self._tries = 0  # since there was a stream
        self._alone_since: Optional[float] = None

        self._lock = threading.Condition()  # guards what follows
        self._stream: Optional[Stream] = None
        self._session = "0"
        self._nonce = secrets.token_bytes(16)
        self._running: dict[Fence, Attempt] = {}
        self._reports: dict[Fence, _Report] = {}  # that have no answer yet
        self._waiting: list[_Report] = []  # to be sent on this stream
        self._later: list[_Report] = []  # put off by the leader: sent with the next heartbeat
        self._draining = self._drained = self._leaving = self._gone = False
        self._beat = self._ttl / 3
        self._beat_sent: Optional[float] = None  # of the heartbeat that has no answer yet
        self._lease_until = 0.0
        self._say_at: Optional[float] = None

    def stop(self) -> None:
        """Makes run() drain and return. It may be called by a signal's handler."""
        self._stopping = True

    def run(self) -> None:
        """Works until stop(). An Error means that the cluster refuses the worker as it is; without a leader it goes on trying."""
        if threading.current_thread() is not threading.main_thread():
            return self._run()
        before = {s: signal.signal(s, self._signaled) for s in (signal.SIGTERM, signal.SIGINT)}
        try:
            self._run()
        finally:
            for s, handler in before.items():
                signal.signal(s, handler)

    def _signaled(self, number: int, _frame: Any) -> None:
        self.stop()
        signal.signal(number, signal.SIG_DFL)  # a second one ends the process at once

    def _run(self) -> None:
        streams = threading.Thread(target=self._keep_connected, name="fanfold-streams", daemon=True)
        streams.start()
        while not self._stopping and streams.is_alive():
            self._look()
            time.sleep(_LOOK)
        begun = time.monotonic()
        with self._lock:
            self._draining = True
            self._lock.notify_all()
        while streams.is_alive() and not self._quiet():
            self._look()
            past = time.monotonic() - begun
            if past >= self._drain:
                self._end_all("draining", RELEASE)
                break
            if past >= self._drain / 2:
                self._end_all("draining", None)
            time.sleep(_LOOK / 10)
        with self._lock:
            self._leaving = True
            self._lock.notify_all()
        streams.join(2.0)  # without an answer to the goodbye, the session ends by its lease
        with self._lock:
            self._gone = True
        if self._failed:
            self._end_all("lost", None)
            raise self._failed

    def _quiet(self) -> bool:
        with self._lock:
            return not self._running and not self._reports

    def _look(self) -> None:
        """Looks at the clocks of leases and time limits."""
        now = time.monotonic()
        with self._lock:
            running = list(self._running.values())
            expired = now > self._lease_until
        for a in running:
            if expired:
                a.cancel("lost")
            if a.deadline is not None and now > a.deadline:
                a.cancel("timeout")
                if now > a.deadline + GIVE_UP:
                    self._finish(a, failure(TimeoutError("the function does not heed its time limit"), True))

    def _end_all(self, cause: str, outcome: Optional[dict[str, Any]]) -> None:
        with self._lock:
            running = list(self._running.values())
        for a in running:
            a.cancel(cause)
            if outcome:
                self._finish(a, outcome)

    # The streams.

    def _keep_connected(self) -> None:
        nodes = self._client.nodes
        while not self._gone:
            node, pause = nodes.pick(), 0.0
            try:
                self._connect(node)
            except Refused as e:
                # STALE: the session was closed for its silence. The next hello opens another.
                if not self._gone and not e.passing and e.error.code != "STALE":
                    self._failed = e.error
                    return
                self._say_alone(e)
                nodes.leave(node)
                pause = e.error.retry_after
                if e.leader and nodes.follow(e.leader) and self._tries < 3:
                    self._tries += 1
                    continue
            except Lost as e:
                self._say_alone(e)
                nodes.leave(node)
            except Error as e:  # the client was closed, or does not trust the node
                self._failed = e
                return
            except Exception as e:  # no node says such things: somebody else listens there
                self._say_alone(e)
                nodes.leave(node)
            self._tries = min(self._tries + 1, 4)
            time.sleep(pause + random.uniform(0.001, 0.025 * 2**self._tries))

    def _say_alone(self, why: Exception) -> None:
        """Is for people: the worker is there, and works for nobody."""
        _log.debug("worker %s lost its stream or could not open one: %r", self._name, why)
        if self._alone_since is None:
            self._alone_since = time.monotonic()
        elif time.monotonic() - self._alone_since > _ALONE and not self._gone:
            _log.warning("worker %s cannot reach a leader; still retrying: %s", self._name, why)
            self._alone_since = float("inf")  # once

    def _connect(self, node: str) -> None:
        """Works on one stream until it ends, with Refused or Lost."""
        stream = Stream(self._client.nodes, node, "Work")
        sender = threading.Thread(target=self._send_all, args=(stream,), name="fanfold-sender", daemon=True)
        try:
            sent = time.monotonic()
            stream.send({"hello": self._hello()})
            first = stream.receive()
            self._welcome(stream, first.get("welcome", {}), sent)
            sender.start()
            self._receive(stream, first)
            while True:
                self._receive(stream, stream.receive())
        finally:
            with self._lock:
                self._stream = None
                self._lock.notify_all()
            stream.hang_up()
            if sender.ident is not None:
                sender.join()
            stream.close()

    def _hello(self) -> dict[str, Any]:
        with self._lock:
            held = [a.message["fence"] for a in self._running.values() if not a.gone]
            self._waiting, self._later = list(self._reports.values()), []  # the answers to some were lost with the last stream
            self._beat_sent, self._drained = None, False
            return {
                "session": self._session,
                "nonce": base(self._nonce),
                "namespace": self._client.namespace,
                "worker": self._name,
                "version": self._version,
                "queues": [{"queue": q, "slots": n} for q, n in self._slots.items()],
                "kinds": [{"name": t} for t in self._tasks],
                "ttl_ms": str(int(self._ttl * 1000)),
                "held": held + [r.report["fence"] for r in self._waiting],
            }

    def _welcome(self, stream: Stream, w: dict[str, Any], sent: float) -> None:
        with self._lock:
            self._ttl = int(w.get("ttlMs", 0)) / 1000 or self._ttl
            self._beat = int(w.get("heartbeatMs", 0)) / 1000 or max(self._ttl / 3, 0.1)
            self._lease_until = sent + self._ttl
            dropped = [fence_of(f) for f in w.get("drop", [])]
            if not w.get("resumed"):
                dropped = list(self._running)  # they were leased to the session before
                self._nonce = secrets.token_bytes(16)
            for f in dropped:
                self._revoke(f, "lost")
            self._session = w.get("session", "0")
            self._stream = stream
            stream.silence(self._beat + 3.0)
        self._tries, self._alone_since = 0, None
        _log.info("worker %s is connected, session %s", self._name, self._session)

    def _send_all(self, stream: Stream) -> None:
        """Sends what there is to send, in as few messages as go, until the stream ends."""
        next_beat = time.monotonic() + self._beat
        try:
            while True:
                with self._lock:
                    while True:
                        if self._stream is not stream:
                            return
                        now = time.monotonic()
                        beat = now >= next_beat
                        message = self._take(now, beat)
                        if beat:
                            next_beat = now + self._beat
                        if message:
                            break
                        self._lock.wait(max(0.001, min(next_beat, self._say_at or next_beat) - now))
                stream.send(message)
                if message.get("goodbye"):
                    self._gone = True
                    stream.end()
                    return
        except Lost:
            stream.hang_up()  # the receiver says why

    def _take(self, now: float, beat: bool) -> dict[str, Any]:
        """The next message, empty when there is nothing to say. The lock is held."""
        m: dict[str, Any] = {}
        if beat:
            if self._beat_sent is None:  # one at a time, so that each answer has its time of sending
                m["heartbeat"], self._beat_sent = True, now
            self._waiting += self._later
            self._later = []
        n = size = 0
        logs = []
        while n < len(self._waiting) and n < _REPORTS and (n == 0 or size < _REPORT_BYTES):
            size += self._waiting[n].size
            logs += [self._waiting[n].log] if self._waiting[n].log else []
            n += 1
        if n:
            m["reports"] = [r.report for r in self._waiting[:n]]
            del self._waiting[:n]
        if self._say_at is not None and (m or now >= self._say_at):
            self._say_at = None
            progress = []
            for a in self._running.values():
                if a.progress:
                    progress.append(a.progress)
                    a.progress = None
                logs += [log for log in [a.take_log()] if log]
            if progress:
                m["progress"] = progress
        if logs:
            m["logs"] = logs
        if self._draining and not self._drained:
            m["drain"] = self._drained = True
        if self._leaving and not self._waiting and not self._gone:
            m["goodbye"] = True
        return m

    def _receive(self, stream: Stream, m: dict[str, Any]) -> None:
        begun = []
        with self._lock:
            for ack in m.get("acks", []):
                self._acknowledge(ack)
            for r in m.get("revokes", []):
                cause = {"TIMEOUT": "timeout", "JOB_CANCELED": "canceled", "JOB_EXPIRED": "canceled", "JOB_FAILED": "canceled"}
                self._revoke(fence_of(r["fence"]), cause.get(r.get("cause", ""), "lost"))
            if m.get("heartbeat") and self._beat_sent is not None:
                self._lease_until, self._beat_sent = self._beat_sent + self._ttl, None
            assignments = m.get("assignments", [])
            if assignments and time.monotonic() > self._lease_until:
                stream.hang_up()  # this process was stopped, and the message is from before. What of it still holds comes again.
                return
            for message in assignments:
                f = fence_of(message["fence"])
                if f in self._running or f in self._reports:
                    continue
                a = Attempt(message)
                if self._draining:
                    self._post(f, a.report(RELEASE), None)
                    continue
                self._running[f] = a
                begun.append(a)
        for a in begun:
            threading.Thread(target=self._work, args=(a,), name=f"fanfold-{a.message.get('kind')}", daemon=True).start()

    # What follows up to _finish is called with the lock held.

    def _acknowledge(self, ack: dict[str, Any]) -> None:
        f = fence_of(ack["fence"])
        r, code = self._reports.get(f), ack.get("code", "")
        if r is None:
            return  # the answer to a report that was sent twice
        if not ack.get("accepted") and code in _PUT_OFF:
            self._later.append(r)
            return
        del self._reports[f]
        if ack.get("accepted") or code in ("STALE", "CANCELED"):
            return
        _log.warning("report rejected: %s: %s", code, ack.get("message"))
        instead = {k: r.report[k] for k in ("fence", "task")}
        if "result" in r.report and code != "NOT_FOUND":
            refused = Permanent(f"the result was refused: {code}: {ack.get('message')}")
            self._post(f, {**instead, **failure(refused)}, None)
        elif "release" not in r.report:
            self._post(f, {**instead, **RELEASE}, None)

    def _revoke(self, f: Fence, cause: str) -> None:
        a = self._running.get(f)
        if a is not None:
            a.gone = a.gone or cause == "lost"
            a.cancel(cause)

    def _post(self, f: Fence, report: dict[str, Any], log: Optional[dict[str, Any]]) -> None:
        r = self._reports[f] = _Report(report, log)
        self._waiting.append(r)
        self._lock.notify_all()

    # Attempts.

    def _finish(self, a: Attempt, outcome: dict[str, Any]) -> None:
        with self._lock:
            if a.over:
                return
            a.over = True
            f = fence_of(a.message["fence"])
            if self._running.get(f) is a:
                del self._running[f]
            if not a.gone:
                self._post(f, a.report(outcome), a.take_log())

    def _work(self, a: Attempt) -> None:
        """The thread of an attempt."""

        def soon() -> None:  # the lock is held
            if self._say_at is None:
                self._say_at = time.monotonic() + _SAY_EVERY
                self._lock.notify_all()

        def say(done: int, total: int, note: str) -> None:
            with self._lock:
                if not a.over:
                    a.progress = {"fence": a.message["fence"], "done": str(done), "total": str(total), "note": note}
                    soon()

        def log(level: int, text: str) -> None:
            with self._lock:
                if a.over:
                    return
                if sum(r.lines_size for r in self._running.values()) > _LOG_BYTES:
                    a.dropped += 1
                else:
                    a.log(level, text)
                soon()

        def tell(what: dict[str, Any]) -> None:
            task = a.message["task"]
            with self._lock:
                session = self._session
            of = {"session": session, "fence": a.message["fence"], "job": a.message["job"], "step": task.get("step", 0), "shard": task.get("shard", 0)}
            self._client.call("TellJob", {**of, **what})

        try:
            outcome = self._outcome(a, a.context(say, log, tell))
        except BaseException as e:  # of the worker itself: the task is not to blame
            _log.exception("worker %s could not run a task: %s", self._name, e)
            outcome = RELEASE
        self._finish(a, outcome)

    def _outcome(self, a: Attempt, context: Any) -> dict[str, Any]:
        task = self._tasks.get(a.message.get("kind", ""))
        if task is None or task.run is None:
            return RELEASE
        try:
            doc = self._input(a)
        except Error as e:
            if e.code != "INTERNAL":
                raise
            return failure(e)  # the cluster itself cannot read it, so a released task would come back without end
        try:
            value = value_of(doc)
        except Invalid as e:
            return failure(Permanent(str(e)))
        token = _running.set(context)
        try:
            result = task.run(value)
        except BaseException as e:  # SystemExit too ends the attempt and not the worker
            if a.stop.is_set() and a.cause != "timeout":
                return RELEASE
            return failure(e, a.stop.is_set())
        finally:
            _running.reset(token)
        try:
            doc = document(result, "the result")
        except Invalid as e:  # the work is done: another attempt would do it again, and end here again
            permanent = Permanent(str(e))
            permanent.__cause__ = e
            return failure(permanent)
        while not a.gone:
            try:
                return {"result": self._client.upload(doc)}
            except Unavailable:
                if a.stop.is_set() and a.cause != "timeout":
                    break
        return RELEASE

    def _input(self, a: Attempt) -> bytes:
        if not a.message.get("large"):
            return base64.b64decode(a.message.pop("input", ""))
        ask = {"id": a.message["job"], "namespace": self._client.namespace, "task": a.message["task"]}
        return self._client.nodes.read(ask, self._client.timeout)
