"""Keeps a worker's lease and its small reports from waiting behind large results.

On a slow link the lease would run out, which stops the tasks that must not overlap, and the tasks
of those reports would time out and run again. So the worker sends both beside its channel, in
requests of their own.
"""

from __future__ import annotations

import contextlib
import functools
import math
import threading
import time

from ._attempt import fence_of
from ._errors import Error
from ._outbox import Entry, size_of_log
from ._patient import PatientRequests, start
from ._session import Message, Session
from ._wire import Lost, Refused

_MAX_WAIT = 300.0  # because nothing proves that the upload advances
_MAX_IDLE = 30.0  # a proxy closes an unused connection after about a minute
_MAX_HOLD = 1.0  # for a message, since a proxy may give its heartbeat to a frozen node
_MAX_HELD_UP_LOGS = 2 << 20
_CHECKS_PER_TTL = 15
# The heartbeats do not wait for each other: a full link loses packets, and TCP then takes longer
# than the lease to repeat one.
_BEATS_PER_TTL = 8


class SlowUpload:
    """The session's lock guards it."""

    def __init__(self, session: Session, requests: PatientRequests) -> None:
        self._polls = False  # the latest channel that was welcomed
        self._session, self._requests = session, requests
        self._large_since = math.inf  # of the first check that found large reports
        self._last_beat = -math.inf
        self._ended_beat = -math.inf  # when a heartbeat was last answered, or has failed
        self._overtaking = False  # a request with small reports is unanswered
        # Each waits in the stream for as long as the report in front of it is unanswered.
        self._logs: list[tuple[Message, Entry | None]] = []
        self._log_bytes = 0

    def follow(self, node: str, polls: bool) -> None:
        """Is called for each channel that is welcomed."""
        if node != self._requests.node:
            self._last_beat = -math.inf
        self._requests.node = node
        self._polls = polls

    def watch(self, ended: threading.Event) -> None:
        session = self._session
        while not ended.wait(session.ttl / _CHECKS_PER_TTL):
            with session.lock:
                self._check(time.monotonic())
        self._requests.close_idle()

    def note_message(self, message: Message, now: float) -> None:
        """Is called for each message before it is sent. It may release the lock for a moment."""
        outbox = self._session.outbox
        if not self._polls and outbox.is_unanswered(outbox.last_large):
            for log in message.get("logs", ()):
                self._keep(log)
        if "reports" not in message or not outbox.took_much or not self._is_beat_due(now):
            return
        is_cold = now - self._last_beat > _MAX_IDLE
        self._check(now)  # the first heartbeat starts with large reports
        # It must connect before them: on a full link, a TLS handshake can outlast the lease.
        if is_cold and self._last_beat == now and not message.get("goodbye"):
            hold = min(self._session.ttl / _CHECKS_PER_TTL, _MAX_HOLD)
            self._session.lock.wait_for(lambda: self._ended_beat >= now, hold)

    def _keep(self, log: Message) -> None:
        outbox = self._session.outbox
        own = outbox.unanswered.get(fence_of(log["fence"]))
        is_final = own is not None and own.log is log  # it stays with its report anyway
        if not is_final and self._log_bytes < _MAX_HELD_UP_LOGS:
            self._logs.append((log, outbox.last_large))
            self._log_bytes += size_of_log(log)

    def _is_beat_due(self, now: float) -> bool:
        return now - self._last_beat >= self._session.ttl / _BEATS_PER_TTL

    def _check(self, now: float) -> None:
        session = self._session
        self._logs = [kept for kept in self._logs if session.outbox.is_unanswered(kept[1])]
        self._log_bytes = sum(size_of_log(log) for log, _ in self._logs)
        if not session.outbox.is_large():
            self._large_since = math.inf
            if now - self._last_beat > _MAX_IDLE:
                self._requests.close_idle()
            return
        self._large_since = min(self._large_since, now)
        waited = self._waited(now)
        # The assignments on a stream that has stalled may be out of date, so its lease must end.
        is_stalled = not self._polls and now - session.heard_at > session.ttl
        if is_stalled or now >= session.lease_until or waited > _MAX_WAIT:
            return
        if self._is_beat_due(now):
            self._last_beat = now
            request = session.request({"heartbeat": True}) | {"held": session.held()}
            start(functools.partial(self._beat, request))
        if self._polls or self._overtaking or waited < session.ttl / _CHECKS_PER_TTL:
            return
        # Copies of a backlog of small reports would only make that longer.
        if session.outbox.has_large_report() and (entries := session.outbox.oldest_small()):
            self._overtaking = True
            request = session.request_of(entries, self._held_up_logs(entries))
            start(functools.partial(self._overtake, entries, request))

    def _held_up_logs(self, entries: list[Entry]) -> list[Message]:
        """The leader drops the lines that arrive after their report, so its copy carries them."""
        fences = {fence_of(entry.report["fence"]) for entry in entries}
        return [log for log, _ in self._logs if fence_of(log["fence"]) in fences]

    def _waited(self, now: float) -> float:
        return now - max(self._large_since, self._session.answered_at)

    def _beat(self, request: Message) -> None:
        session, sent = self._session, time.monotonic()
        with contextlib.suppress(Lost, Refused, Error, ValueError):
            response = self._requests.send(request, session.ttl)
            now = time.monotonic()
            self._requests.note_delay(now - sent)
            with session.lock:
                # The response overtakes the channel's revocations, so it repeats them.
                session.apply({"revokes": response.get("revokes", [])})
                session.polled([], sent)
                if self._waited(now) > session.ttl / 2 and session.outbox.is_large():
                    session.outbox.warn_of_slow_upload()
        with session.lock:
            self._ended_beat = time.monotonic()
            session.lock.notify_all()

    def _overtake(self, entries: list[Entry], request: Message) -> None:
        """After a failure, the next check sends the reports again."""
        session, acks = self._session, []
        with contextlib.suppress(Lost, Refused, Error, ValueError):
            acks = self._requests.send(request, 2 * session.ttl).get("acks", [])
        with session.lock:
            self._overtaking = False
            session.apply({"acks": session.outbox.final_acks(entries, acks)})
