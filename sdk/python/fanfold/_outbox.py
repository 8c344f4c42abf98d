"""Reports that the leader has not acknowledged yet."""

from __future__ import annotations

import base64
import logging
import math
import time
from collections.abc import Callable
from typing import Any

from ._attempt import Fence, fence_of
from ._outcome import RELEASE, plain_failure
from ._values import id_text

_log = logging.getLogger("fanfold")

_MESSAGE_REPORTS = 1000
_MESSAGE_BYTES = 1 << 20
_TRY_LATER = ("OVERLOADED", "NO_LEADER", "NOT_LEADER", "OUTCOME_UNKNOWN")
_LARGE_REPORT = 32 << 10  # a smaller one passes any link on which the worker can connect
_WARN_AFTER, _WARN_EVERY = 5.0, 30.0
_OVERSIZED_WARNING = (
    "a proxy rejects the result of job %s as too large; still retrying: raise the proxy's limit, "
    "such as nginx's client_max_body_size"
)
_STALLED_WARNING = (
    "the upload of the result of job %s keeps timing out, and is retried: check that every node "
    "responds; on a slow link, lower the worker's concurrency, or return less"
)
_SLOW_WARNING = (
    "the upload of the result of job %s is slow; other large results wait behind it, and their "
    "tasks' timeouts keep running: lower the worker's concurrency, or return less; if its lease "
    "runs out, lengthen it"
)
_UNDELIVERED_WARNING = (
    "the shutdown has ended with %d unconfirmed results, whose tasks may run again: on a slow "
    "link, lengthen the drain"
)


def size_of_log(log: dict[str, Any]) -> int:
    return sum(len(line["text"]) for line in log["lines"])


def _size_of_report(report: dict[str, Any], log: dict[str, Any] | None) -> int:
    error = report["failure"]["error"] if "failure" in report else {}
    size = 64 + len(report.get("result", {}).get("inline", "")) + sum(map(len, error.values()))
    return size + (size_of_log(log) if log else 0)


def _is_final(ack: dict[str, Any]) -> bool:
    return bool(ack.get("accepted")) or ack.get("code") in ("STALE", "CANCELED")


class Entry:
    """A report, until it is acknowledged."""

    def __init__(self, report: dict[str, Any], log: dict[str, Any] | None) -> None:
        self.report = report
        self.log = log  # travels in the same message, and is applied before the report
        self.first_welcome = math.inf  # when a new link first began with it
        self.size = _size_of_report(report, log)
        self.is_revoked = False
        self.end_upload: Callable[[], None] = lambda: None  # see BackgroundUpload

    def give_up(self) -> dict[str, Any]:
        """Turns the report into a release, and returns that."""
        place = {"fence": self.report["fence"], "task": self.report["task"]}
        self.report = place | RELEASE | {"lease_lost": True}  # the task has run
        self.size = _size_of_report(self.report, self.log)
        self.is_revoked = False
        return self.report


class Outbox:
    """The worker's lock guards it."""

    def __init__(self) -> None:
        self.unanswered: dict[Fence, Entry] = {}
        self.unsent: list[Entry] = []
        self.uploading: list[Entry] = []  # see BackgroundUpload
        self.took_much = False  # for the latest message
        self.last_large: Entry | None = None  # the last report of the latest such message
        self._deferred: list[Entry] = []  # the leader asked for them later
        self._oversized: set[Entry] = set()  # see set_aside
        self._warning_due = -math.inf

    def post(self, fence: Fence, report: dict[str, Any], log: dict[str, Any] | None = None) -> None:
        if replaced := self.unanswered.get(fence):
            self._oversized.discard(replaced)
        self.unanswered[fence] = entry = Entry(report, log)
        self.unsent.append(entry)

    def resend_all(self) -> None:
        """For a new stream: acknowledgments may have been lost with the previous one."""
        self.unsent = [r for r in self.unanswered.values() if r not in self._oversized]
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
        """Gives up the attempt's report if it was set aside, or is in the background upload.

        The leader would reject it, and the results behind it could time out.
        """
        entry = self.unanswered.get(fence)
        if entry is None:
            return False
        if entry in self._oversized:
            self.post(fence, entry.give_up())
            return True
        # A lease is also lost when its report has just been accepted.
        entry.is_revoked |= cause != "lost" and "result" in entry.report
        if not entry.is_revoked or entry not in self.uploading:
            return False
        self.uploading.remove(entry)
        entry.end_upload()
        entry.give_up()
        self.unsent.append(entry)
        return True

    def revoked_among(self, reports: list[dict[str, Any]]) -> list[Entry]:
        """The large reports of revoked attempts."""
        return [entry for entry in self.large_among(reports) if entry.is_revoked]

    def without_revoked(self, message: dict[str, Any]) -> dict[str, Any]:
        """Returns a polling worker's message with releases in place of those reports."""
        revoked = self.revoked_among(message.get("reports", []))
        if not revoked:
            return message
        releases = {id(entry.report): entry.give_up() for entry in revoked}
        return {**message, "reports": [releases.get(id(r), r) for r in message["reports"]]}

    def set_aside(self, report: dict[str, Any]) -> None:
        """Keeps a report that a proxy rejects as too large, because the limit may be raised.

        Each heartbeat tries only the smallest, since a proxy may block a client that causes many
        errors. If that passes, the next one follows.
        """
        entry = self.unanswered.get(fence_of(report["fence"]))
        if entry is None or entry in self.unsent:  # it has been answered or replaced
            return
        entry.log = None  # it went ahead of the report
        self._oversized.add(entry)
        self._warn(_OVERSIZED_WARNING, report)

    def note_welcome(self) -> None:
        """Warns of a large report that outlives its links, although the leader is within reach."""
        now = time.monotonic()
        for entry in self.unanswered.values():
            if entry.size < _LARGE_REPORT or entry in self._oversized:
                continue
            entry.first_welcome = min(entry.first_welcome, now)
            if now - entry.first_welcome >= _WARN_AFTER:
                self.warn_of_stalled_upload(entry)

    def is_large(self) -> bool:
        """Whether the unanswered reports could hold up a heartbeat on a slow link."""
        return sum(entry.size for entry in self._deliverable()) >= _LARGE_REPORT

    def _deliverable(self) -> list[Entry]:
        return [entry for entry in self.unanswered.values() if entry not in self._oversized]

    def is_unanswered(self, entry: Entry | None) -> bool:
        return entry is not None and self.unanswered.get(fence_of(entry.report["fence"])) is entry

    def has_large_report(self) -> bool:
        return any(entry.size >= _LARGE_REPORT for entry in self._deliverable())

    def large_among(self, reports: list[dict[str, Any]]) -> list[Entry]:
        sent = {id(report) for report in reports}
        entries = [entry for entry in self.unanswered.values() if id(entry.report) in sent]
        return [entry for entry in entries if entry.size >= _LARGE_REPORT]

    def oldest_small(self) -> list[Entry]:
        """As many small reports as pass a slow link together."""
        chosen, size = [], 0
        for entry in self._deliverable():
            if entry.size < _LARGE_REPORT and size < _LARGE_REPORT:
                chosen.append(entry)
                size += entry.size
        return chosen

    def final_acks(self, copied: list[Entry], acks: list[dict[str, Any]]) -> list[dict[str, Any]]:
        """Leaves the rejection of a copy to its original, or both would be handled."""
        return [
            ack
            for ack in acks
            if _is_final(ack) and self.unanswered.get(fence_of(ack["fence"])) in copied
        ]

    def warn_of_stalled_upload(self, entry: Entry) -> None:
        self._warn(_STALLED_WARNING, entry.report)

    def warn_of_slow_upload(self) -> None:
        largest = max(self._deliverable(), key=lambda entry: entry.size)
        self._warn(_SLOW_WARNING, largest.report)

    def warn_of_undelivered(self) -> None:
        """Is for a session that has ended. The work of those tasks is done, but may be lost."""
        entries = self.unanswered.values()
        count = sum("release" not in entry.report and not entry.is_revoked for entry in entries)
        if count:
            _log.warning(_UNDELIVERED_WARNING, count)

    def _warn(self, warning: str, report: dict[str, Any]) -> None:
        """Without a warning, the report's job would seem to hang in its task."""
        if time.monotonic() < self._warning_due:
            return
        self._warning_due = time.monotonic() + _WARN_EVERY
        job = base64.b64decode(report["task"]["job"])
        _log.warning(warning, id_text(int.from_bytes(job, "big")))

    def take(self) -> tuple[list[dict[str, Any]], list[dict[str, Any]]]:
        """The reports and logs for one message."""
        n = size = 0
        while n < min(len(self.unsent), _MESSAGE_REPORTS) and size < _MESSAGE_BYTES:
            size += self.unsent[n].size
            n += 1
        self.took_much = size >= _LARGE_REPORT
        if self.took_much:
            self.last_large = self.unsent[n - 1]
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
        if not ack.get("accepted") and code in _TRY_LATER:
            self._deferred.append(entry)
            return
        del self.unanswered[fence]
        if _is_final(ack):
            return
        why = f"{code}: {ack.get('message')}"
        _log.warning("report rejected: %s", why)
        report = entry.report
        place = {"fence": report["fence"], "task": report["task"]}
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
        self.post(fence, place | instead)
