"""Delivers a polling worker's large reports over a slow link.

The worker's requests have short timeouts, so that a frozen node holds up no report. On a slow link,
a large report would never meet them. So when its tries have timed out, it is uploaded in the
background, where nothing small waits behind it. It gets one patient request. That one may be lost,
so short duplicates follow at growing intervals.
"""

from __future__ import annotations

import contextlib
import functools
import queue
import time

from ._errors import Error
from ._outbox import Entry
from ._patient import Abandon, PatientRequests, start
from ._session import Message, Session
from ._wire import TRY_TIMEOUT, Lost, Refused

_PATIENT_TIMEOUT = 120.0  # a node waits no longer for the body of a request
# An upload that takes longer shows a slow link. It is also the first interval.
_QUICK = 1.0
_MAX_INTERVAL = 15.0  # the cluster repeats a task that is not reported 20 s after its timeout
_WARN_AFTER = 5.0  # outlasts a failover


class BackgroundUpload:
    """It outlives channels, because a full link can break one after another.

    Its queue is the outbox's `uploading`. The session's lock guards both.
    """

    def __init__(self, session: Session, requests: PatientRequests) -> None:
        self._session, self._requests = session, requests
        self._queue = session.outbox.uploading
        self._current: Abandon | None = None  # of the upload that is under way
        self._last_took = 0.0  # of the request that delivered the previous report; 0 before that

    def large_reports(self, message: Message) -> list[Entry]:
        """A goodbye keeps its reports, because it would end the session before them."""
        if message.get("goodbye"):
            return []
        with self._session.lock:
            return self._session.outbox.large_among(message.get("reports", []))

    def take(self, message: Message, timed_out: bool) -> Message:
        """Returns a message without the reports that are now queued, or were revoked.

        A new report joins only after a timeout, or while the link is slow.
        """
        with self._session.lock:
            message = self._session.outbox.without_revoked(message)
            if not (timed_out or self._queue):
                return message
            is_slow = bool(self._queue) and not 0 < self._last_took <= _QUICK
            large = self.large_reports(message)
            taken = [entry for entry in large if timed_out or is_slow or entry in self._queue]
            own_logs = {id(log) for log in message.get("logs", [])}
            for entry in taken:
                if id(entry.log) not in own_logs:
                    entry.log = None  # it went ahead, in another part of the message
            self._queue += [entry for entry in taken if entry not in self._queue]
            if self._queue and not self._current:
                self._last_took = 0.0
                self._start_next()
        if not taken:
            return message
        gone = {id(part) for entry in taken for part in (entry.report, entry.log)}
        reports = [report for report in message["reports"] if id(report) not in gone]
        logs = [log for log in message.get("logs", []) if id(log) not in gone]
        return {**message, "reports": reports, "logs": logs}

    def end(self) -> None:
        """Drops the queue. The caller holds the lock."""
        if self._current:
            self._current.set()
        self._current = None
        self._queue.clear()

    def _start_next(self) -> None:
        self._current = Abandon() if self._queue else None
        if self._current:
            self._queue[0].end_upload = self._current.set
            start(functools.partial(self._deliver, self._queue[0], self._current))

    def _deliver(self, entry: Entry, abandon: Abandon) -> None:
        session, began = self._session, time.monotonic()
        answer = self._upload(entry, abandon)
        abandon.set()
        with session.lock:
            if self._current is not abandon:
                return
            if entry in self._queue:  # otherwise its attempt was revoked
                self._conclude(entry, answer, began)
            self._start_next()
            session.lock.notify_all()  # a goodbye may be waiting

    def _conclude(self, entry: Entry, answer: tuple[Message, float] | None, began: float) -> None:
        self._queue.remove(entry)
        if answer is not None:
            response, self._last_took = answer
            self._session.receive(response)
        elif time.monotonic() - began >= _PATIENT_TIMEOUT:  # the others may pass
            self._queue.append(entry)
        else:  # the channel knows what to do about an error
            self._session.outbox.unsent += [entry, *self._queue]
            self._queue.clear()

    def _upload(self, entry: Entry, abandon: Abandon) -> tuple[Message, float] | None:
        """Returns the first response, or None if the patient request fails before that.

        Its duration leaves out the requests that were lost, which say nothing about the link.
        """
        session, began = self._session, time.monotonic()
        responses: queue.SimpleQueue[tuple[Message, float] | None] = queue.SimpleQueue()

        def send(timeout: float) -> None:
            with session.lock:
                request = session.request_of([entry])
            sent = time.monotonic()
            with contextlib.suppress(Lost, Refused, Error, ValueError):
                response = self._requests.send(request, timeout, abandon)
                responses.put((response, time.monotonic() - sent))

        def send_patiently() -> None:
            send(_PATIENT_TIMEOUT)
            responses.put(None)

        start(send_patiently)
        interval = min(max(self._last_took, _QUICK), _MAX_INTERVAL)
        while time.monotonic() - began < _PATIENT_TIMEOUT:
            with contextlib.suppress(queue.Empty):
                return responses.get(timeout=interval)
            interval = min(2 * interval, _MAX_INTERVAL)
            if time.monotonic() - began >= _WARN_AFTER:
                with session.lock:
                    session.outbox.warn_of_stalled_upload(entry)
            if not self._requests.is_link_full():  # otherwise the patient request is under way
                start(functools.partial(send, min(interval, TRY_TIMEOUT)))
        return None
