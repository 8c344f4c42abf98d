"""Logs failed attempts with their tracebacks, at a limited rate."""

from __future__ import annotations

import logging
import re
import time
from typing import Any

from ._attempt import Attempt

_log = logging.getLogger("fanfold")

_BURST = 50
_PER_SECOND = 5
_CONTROL = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")


class FailureLog:
    def __init__(self) -> None:
        self._tokens = float(_BURST)
        self._filled = time.monotonic()
        self._skipped = 0

    def add(self, attempt: Attempt, failure: dict[str, Any]) -> None:
        if failure.get("snooze") or failure.get("discard"):
            return
        now = time.monotonic()
        self._tokens = min(_BURST, self._tokens + (now - self._filled) * _PER_SECOND)
        self._filled = now
        if self._tokens < 1:
            self._skipped += 1
            return
        self._tokens -= 1
        if self._skipped:
            _log.warning("%d failures were not logged; see `fanfold job attempts`", self._skipped)
            self._skipped = 0
        error, permanent = failure["error"], failure.get("permanent")
        text = f"{error['type']}: {error['message']}\n{error.get('stack', '')}".rstrip()
        # An error can quote a job's input, which must not control the terminal.
        text = _CONTROL.sub(lambda m: f"\\x{ord(m[0]):02x}", text)
        how = "crashed" if failure.get("crash") else "failed permanently" if permanent else "failed"
        _log.log(logging.ERROR if permanent else logging.WARNING, "%s %s: %s", attempt, how, text)
