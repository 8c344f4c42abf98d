"""The worker's record of one leased task."""

from __future__ import annotations

import base64
import time
from typing import Any

from ._context import StopSignal
from ._values import id_text

Fence = tuple[int, int]

_LOG_MAX = 64 << 10  # bytes of unsent lines
_LINE_OVERHEAD = 24


def fence_of(f: dict[str, Any]) -> Fence:
    return int(f.get("index", 0)), int(f.get("pos", 0))


def job_of(report: dict[str, Any]) -> str:
    return id_text(int.from_bytes(base64.b64decode(report["task"]["job"]), "big"))


def place_of(assignment: dict[str, Any]) -> dict[str, Any]:
    """The fields with which a request names an assignment's task."""
    task = assignment["task"]
    return {"job": assignment["job"], "step": task.get("step", 0), "shard": task.get("shard", 0)}


class Attempt:
    """The worker's lock guards it."""

    def __init__(self, message: dict[str, Any], session: str, now: float) -> None:
        self.message = message  # the Assignment
        self.fence = fence_of(message["fence"])
        self.session = session
        self.may_overlap: bool = message.get("mayOverlap", False)  # with a later attempt
        self.at_most_once: bool = message.get("atMostOnce", False)
        self.kept = False  # it has outlasted the shutdown, and still has its lease
        self.spared = False  # its job is revoked, but it may finish
        self.stop = StopSignal()
        self.received = now
        self.started: float | None = None  # None while it waits for a slot
        self.reported = False
        self.revoked = False  # the leader would reject its result
        self.gone = False  # the lease is lost, so there is nothing to report
        timeout = (int(message.get("timeoutMs", 0)) or int(message.get("hardTimeoutMs", 0))) / 1000
        self.deadline = now + timeout if timeout else None
        self.overdue_at: float | None = None  # by when it should have obeyed its interruption
        self.overdue = False
        self.progress: dict[str, Any] | None = None
        self.lines: list[dict[str, Any]] = []
        self.lines_size = 0
        self.dropped = 0

    def __str__(self) -> str:
        m = self.message
        return f"task {m.get('kind')} (job {m.get('job')}, attempt {m.get('attempt', 1)})"

    def log(self, level: int, text: str) -> None:
        self.lines.append({"time_ms": str(int(time.time() * 1000)), "level": level, "text": text})
        self.lines_size += len(text) + _LINE_OVERHEAD
        while self.lines_size > _LOG_MAX:
            self.lines_size -= len(self.lines.pop(0)["text"]) + _LINE_OVERHEAD
            self.dropped += 1

    def take_log(self) -> dict[str, Any] | None:
        """Removes the unsent lines, and returns them as a TaskLog."""
        if not self.lines and not self.dropped:
            return None
        log = self.report({"lines": self.lines, "dropped": self.dropped})
        self.lines, self.lines_size, self.dropped = [], 0, 0
        return log

    def report(self, fields: dict[str, Any]) -> dict[str, Any]:
        return {"fence": self.message["fence"], "task": self.message["task"], **fields}
