"""The worker's side of the Work protocol. It turns events into messages, and does no I/O."""

from __future__ import annotations

import logging
import secrets
import time
from typing import Any

from ._dispatcher import Dispatcher
from ._revoke import REVOKED
from ._uploads import STALL_TTLS, UPLOADS_VERSION
from ._values import base

_log = logging.getLogger("fanfold")

Message = dict[str, Any]
_CAUSES = {
    "TIMEOUT": "timeout",
    **dict.fromkeys(("JOB_CANCELED", "JOB_EXPIRED", "JOB_FAILED"), "canceled"),
}


class Session:
    """Its methods are called with `lock` held."""

    def __init__(self, dispatcher: Dispatcher, identity: Message, ttl: float) -> None:
        self.lock = dispatcher.lock
        self.name: str = identity["worker"]
        self.heartbeat = ttl / 3
        self.leaving = False  # say goodbye once all reports are sent
        self.closed = False
        self.outbox = dispatcher.outbox
        self.cluster_version = 0  # as far as it is known
        self._work, self._identity, self.ttl = dispatcher, identity, ttl
        self.id = "0"
        self._nonce = secrets.token_bytes(16)
        self._hellos = 0
        self._next_beat = 0.0
        self._beat_sent: float | None = None  # of the heartbeat that has no answer yet
        self._drain_sent = False
        self._stopped = False
        self._prefetched = False

    def hello(self) -> Message:
        self._hellos += 1
        work = self._work
        work.outbox.resend_all()
        self._beat_sent, self._drain_sent = None, False
        resume = {"session": self.id, "nonce": base(self._nonce), "held": self.held()}
        hello = {**self._identity, **resume, "ttl_ms": str(int(self.ttl * 1000))}
        hello |= {"sequence": str(self._hellos), "reports_lost_leases": True}
        return {"hello": hello}

    def held(self) -> list[Message]:
        """The fences of the attempts that run, wait, or have a report without an answer."""
        work = self._work
        running = {
            f: a.message["fence"] for f, a in work.attempts.items() if not (a.gone or a.reported)
        }
        reported = {f: r.report["fence"] for f, r in work.outbox.unanswered.items()}
        return list({**running, **reported}.values())

    def end_drain(self) -> float:
        """Tells the leader, and returns the time to which its answer extends the lease."""
        self._stopped, self._drain_sent = True, False
        self._next_beat = time.monotonic()
        self.lock.notify_all()
        return self._next_beat + self.ttl

    def polled(self, lost: list[Message], sent: float) -> None:
        """Applies what a poll or other request, sent at the given time, says about the session."""
        self._work.lease_until = max(self._work.lease_until, sent + self.ttl)
        for fence in lost:
            self._work.revoke(fence, "lost")

    def awaits_uploads(self) -> bool:
        """Whether a shutdown must still wait for the results of functions that have finished."""
        uploads = self.outbox.uploads
        stalled = time.monotonic() - max(uploads.advanced, uploads.told_to_wait)
        return bool(uploads.all) and stalled < STALL_TTLS * self.ttl

    def request(self, message: Message) -> Message:
        """The SendWorkRequest for a message."""
        return {"session": self.id, "namespace": self._identity["namespace"], "work": message}

    def welcome(self, w: Message, hello_sent: float) -> None:
        work = self._work
        self.ttl = int(w.get("ttlMs", 0)) / 1000 or self.ttl
        self.heartbeat = int(w.get("heartbeatMs", 0)) / 1000 or max(self.ttl / 3, 0.1)
        self._next_beat = time.monotonic() + self.heartbeat
        work.lease_until = hello_sent + self.ttl
        lost = w.get("drop", [])
        if not w.get("resumed"):
            lost = [a.message["fence"] for a in work.attempts.values()]  # of the previous session
            lost += [upload.place["fence"] for upload in work.outbox.uploads.all.values()]
            self._nonce = secrets.token_bytes(16)
        for fence in lost:
            work.revoke(fence, "lost")
        for lane in work.lanes:  # the last change may have been lost with the previous stream
            lane.changed |= self._prefetched
        self.id = w.get("session", "0")
        # "session" is a secret, and "id" is not.
        _log.info("worker %s is connected, session %s", self.name, w.get("id"))

    def set_aside(self, report: Message) -> None:
        self._work.outbox.set_aside(report)

    def receive(self, m: Message) -> bool:
        """Applies a WorkResponse. It returns False if the worker must reconnect."""
        work, now = self._work, time.monotonic()
        self.cluster_version = max(self.cluster_version, m.get("clusterVersion", 0))
        before = len(work.outbox.unsent), work.outbox.uploads.next_due()
        for ack in m.get("acks", ()):
            work.outbox.acknowledge(ack)
        for r in m.get("revokes", ()):
            cause = _CAUSES.get(r.get("cause", ""), "lost")
            let_finish = cause == "canceled" and r.get("reason") == REVOKED
            work.revoke(r["fence"], cause, let_finish)
        if (len(work.outbox.unsent), work.outbox.uploads.next_due()) != before:
            self.lock.notify_all()
        if m.get("heartbeat") and self._beat_sent is not None:
            work.lease_until = max(work.lease_until, self._beat_sent + self.ttl)
            self._beat_sent = None
        assignments = m.get("assignments", ())
        if assignments and now > work.lease_until:
            return False  # this process was suspended; the leader resends what is still valid
        for assignment in assignments:
            work.assign(assignment, self.id, now)
        return True

    def next_message(self, now: float) -> Message:
        """The WorkRequest that is due, which is empty if there is nothing to send."""
        work = self._work
        m: Message = {}
        logs: list[Message] = []
        if now >= self._next_beat:
            self._next_beat = now + self.heartbeat
            if self._beat_sent is None:  # one at a time, so that each answer has its send time
                m["heartbeat"], self._beat_sent = True, now
            work.outbox.resend_deferred()
            work.outbox.uploads.send_pieces()
        finished = work.outbox.uploads.take_finished(now)
        if finished and self.cluster_version >= UPLOADS_VERSION:  # older nodes lack the field
            m["finished"] = finished
        if work.outbox.unsent and (m or now >= work.reports_due):
            m["reports"], logs = work.outbox.take()
        if changed := [lane for lane in work.lanes if lane.changed and not work.draining]:
            m["prefetch"] = [{"queue": lane.queue, "slots": lane.prefetch} for lane in changed]
            self._prefetched = True
            for lane in changed:
                lane.changed = False
        if work.updates_due is not None and (m or now >= work.updates_due):
            work.updates_due = None
            for a in work.attempts.values():
                if a.progress:
                    m.setdefault("progress", []).append(a.progress)
                    a.progress = None
                if log := a.take_log():
                    logs.append(log)
        if logs:
            m["logs"] = logs
        if work.draining and not self._drain_sent:
            m["drain"] = self._drain_sent = True
            if self._stopped:
                m["stopped"] = True
        if self.leaving and not (work.outbox.unsent or self.closed):
            m["goodbye"] = self.closed = True
            if work.holds_only_unstarted():
                m["unstarted"] = True  # any other lease is an assignment that crossed the drain
        return m

    def next_due(self) -> float:
        """When next_message will have something, unless `lock` is notified before."""
        work = self._work
        reports = work.reports_due if work.outbox.unsent else self._next_beat
        updates = work.updates_due or self._next_beat
        return min(self._next_beat, reports, updates, work.outbox.uploads.next_due())
