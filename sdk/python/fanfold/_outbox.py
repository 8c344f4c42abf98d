"""Reports that the leader has not acknowledged yet."""

from __future__ import annotations

import logging
import math
import time
from typing import Any

from ._attempt import Fence, fence_of, job_of
from ._outcome import LEASE_LOST, RELEASE, plain_failure
from ._uploads import SMALL, Upload, Uploads
from ._values import base

_log = logging.getLogger("fanfold")

_MESSAGE_REPORTS = 1000
_MESSAGE_BYTES = 1 << 20
_TRY_LATER = ("OVERLOADED", "NO_LEADER", "NOT_LEADER", "OUTCOME_UNKNOWN")
_WARN_EVERY = 30.0
_OVERSIZED_WARNING = (
    "a proxy rejects the result of job %s as too large; still retrying: raise the proxy's limit, "
    "such as nginx's client_max_body_size"
)
_UNDELIVERED_WARNING = (
    "the shutdown has ended with %d unconfirmed results, whose tasks may run again"
)


class Entry:
    """A report, until it is acknowledged."""

    def __init__(self, report: dict[str, Any], log: dict[str, Any] | None) -> None:
        self.report = report
        self.log = log  # travels in the same message, and is applied before the report
        self.doc: bytes = report.get("result", b"")
        self.is_revoked = False

    @property
    def place(self) -> dict[str, Any]:
        return {"fence": self.report["fence"], "task": self.report["task"]}

    @property
    def size(self) -> int:
        report = self.report
        error = report["failure"]["error"] if "failure" in report else {}
        size = 64 + len(report.get("result", {}).get("inline", "")) + sum(map(len, error.values()))
        return size + (sum(len(line["text"]) for line in self.log["lines"]) if self.log else 0)


class Outbox:
    """The worker's lock guards it."""

    def __init__(self) -> None:
        self.unanswered: dict[Fence, Entry] = {}
        self.unsent: list[Entry] = []
        self.uploads = Uploads()
        self._deferred: list[Entry] = []  # the leader asked for them later
        self._oversized: set[Entry] = set()  # see set_aside
        self._warning_due = -math.inf

    def post(self, fence: Fence, report: dict[str, Any], log: dict[str, Any] | None = None) -> None:
        """Queues a report. Its result is JSON, which goes ahead of it if it is large."""
        if replaced := self.unanswered.get(fence):
            self._oversized.discard(replaced)
            self.uploads.forget(fence)
        self.unanswered[fence] = entry = Entry(report, log)
        if not self.uploads.admit(fence, len(entry.doc)):
            report["result"] = {}
            self._upload(fence, entry)
            return
        if "result" in report:
            report["result"] = {"inline": base(entry.doc)}
        self.unsent.append(entry)

    def _upload(self, fence: Fence, entry: Entry) -> None:
        def deliver(value: dict[str, Any]) -> None:
            entry.report = entry.place | {"result": value}
            self.unsent.append(entry)

        self.uploads.start(fence, Upload(entry.place, entry.doc, deliver))

    def resend_all(self) -> None:
        """For a new stream: acknowledgments may have been lost with the previous one."""
        self.uploads.resend()
        self.unsent = [
            entry
            for fence, entry in self.unanswered.items()
            if entry not in self._oversized and not self.uploads.is_uploading(fence)
        ]
        self._deferred = []
        self._retry_oversized()

    def resend_deferred(self) -> None:
        self.unsent += self._deferred
        self._deferred = []
        self._retry_oversized()

    def _retry_oversized(self) -> None:
        smallest = min(self._oversized, key=lambda entry: entry.size, default=None)
        if smallest and smallest not in self.unsent:
            self.unsent.append(smallest)

    def revoke(self, fence: Fence, cause: str) -> bool:
        """Gives up the attempt's report if it was set aside, or waits for its upload.

        The leader would reject it, and it holds up other results.
        """
        entry = self.unanswered.get(fence)
        if entry is None:
            return False
        if entry in self._oversized or self.uploads.is_uploading(fence):
            self.post(fence, entry.place | LEASE_LOST, entry.log)
            return True
        # A lease is also lost when its report has just been accepted.
        entry.is_revoked |= cause != "lost" and "result" in entry.report
        return False

    def set_aside(self, report: dict[str, Any]) -> None:
        """Handles a report that a proxy rejects as too large, by uploading its result.

        If that cannot help, the report is kept, because the limit may be raised. Each heartbeat
        tries only the smallest, since a proxy may block a client that causes many errors. If that
        passes, the next one follows.
        """
        fence = fence_of(report["fence"])
        entry = self.unanswered.get(fence)
        if entry is None or entry.report is not report or entry in self.unsent:
            return  # it has been answered or replaced
        entry.log = None  # it went ahead of the report
        if len(entry.doc) > SMALL and fence not in self.uploads.all:
            self._upload(fence, entry)
            return
        self._oversized.add(entry)
        if time.monotonic() >= self._warning_due:  # or the job would seem to hang in its task
            self._warning_due = time.monotonic() + _WARN_EVERY
            _log.warning(_OVERSIZED_WARNING, job_of(report))

    def warn_of_undelivered(self) -> None:
        """Is for a session that has ended. The work of those tasks is done, but may be lost."""
        entries = self.unanswered.values()
        count = sum("release" not in entry.report and not entry.is_revoked for entry in entries)
        if count:
            _log.warning(_UNDELIVERED_WARNING, count)

    def take(self) -> tuple[list[dict[str, Any]], list[dict[str, Any]]]:
        """The reports and logs for one message."""
        n = size = 0
        while n < min(len(self.unsent), _MESSAGE_REPORTS) and size < _MESSAGE_BYTES:
            size += self.unsent[n].size
            n += 1
        taken, self.unsent = self.unsent[:n], self.unsent[n:]
        return [r.report for r in taken], [r.log for r in taken if r.log]

    def acknowledge(self, ack: dict[str, Any]) -> None:
        fence = fence_of(ack["fence"])
        entry, code = self.unanswered.get(fence), ack.get("code", "")
        if entry is None:
            return  # the report was sent twice
        if entry in self._oversized:
            self._oversized.remove(entry)
            self._retry_oversized()
        is_uploading = self.uploads.is_uploading(fence)  # then an earlier copy is answered
        if not ack.get("accepted") and code in _TRY_LATER:
            self.uploads.told_to_wait = time.monotonic()
            if not is_uploading:
                self._deferred.append(entry)
            return
        if code == "NOT_FOUND" and fence in self.uploads.all:  # lost, as in a failover
            if not is_uploading:
                self._upload(fence, entry)
            return
        del self.unanswered[fence]
        self.uploads.forget(fence)
        if ack.get("accepted") or code in ("STALE", "CANCELED"):
            return
        why = f"{code}: {ack.get('message')}"
        _log.warning("report rejected: %s", why)
        report = entry.report
        # Releasing is the last resort, because it would run the task again without counting.
        if "result" in report:
            instead = plain_failure(
                "fanfold.Rejected", f"the result was rejected: {why}", permanent=code != "NOT_FOUND"
            )
        elif "failure" in report and report["failure"]["error"]["type"] != "fanfold.Rejected":
            permanent = report["failure"]["permanent"]
            instead = plain_failure(
                "fanfold.Rejected", f"the error was rejected: {why}", permanent=permanent
            )
        elif "release" not in report:
            instead = RELEASE
        else:
            return
        self.post(fence, entry.place | instead)
