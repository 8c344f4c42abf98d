"""Celery's `expires`: a time after which neither a first attempt nor a retry starts.

The cluster's start deadline covers the first attempt. For retries, the worker reads a header.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta, timezone
from typing import Any, TypeVar

from ._errors import Invalid, has_subcode
from ._values import document, instant, millis

T = TypeVar("T")

HEADER = "fanfold-expires"  # Unix milliseconds
_MAX_HEADERS = 32
_HOLD_MS = 1000


def submit_expiring(
    submit: Callable[[bytes, dict[str, Any]], T],
    graph: bytes,
    options: dict[str, Any],
    retries: bool,
) -> T:
    """Submits a job whose options may include `expires`, which with `retries` covers those too."""
    options = dict(options)
    if (expires := options.pop("expires", None)) is None:
        return submit(graph, options)
    left = _seconds_left(expires)
    deadline = datetime.now(timezone.utc) + timedelta(seconds=max(left, 0))
    headers = options.get("headers") or {}
    if retries and isinstance(headers, Mapping) and len(headers) < _MAX_HEADERS:
        options["headers"] = {**headers, HEADER: str(instant(deadline, "expires"))}
    if left > 0:
        if isinstance(expires, datetime):
            limit: dict[str, Any] = {"start_by": expires}
        elif "delay" in options or "at" in options:
            limit = {"start_by": deadline}  # start_within would count from the start time
        else:
            limit = {"start_within": expires}
        try:
            return submit(graph, options | limit)
        except Invalid as e:
            if not has_subcode(e, "START_DEADLINE"):
                raise
    # The cluster rejects a job that is too late already, but Celery returns a revoked one.
    on_time = {k: v for k, v in options.items() if k not in ("delay", "at")}
    return submit(_held_back(graph), on_time | {"start_within": 0.001})


def retry_has_expired(assignment: Mapping[str, Any]) -> bool:
    deadline = assignment.get("headers", {}).get(HEADER, "")
    submitted = assignment.get("step") == assignment.get("workflow")  # rather than a callback
    return submitted and deadline.isdecimal() and time.time() * 1000 > float(deadline)


def visible(headers: dict[str, str]) -> dict[str, str]:
    """The headers that the application has set."""
    return {k: v for k, v in headers.items() if k != HEADER} if HEADER in headers else headers


def _seconds_left(expires: Any) -> float:
    if isinstance(expires, datetime):
        return instant(expires, "expires") / 1000 - time.time()
    seconds = expires.total_seconds() if isinstance(expires, timedelta) else expires
    if isinstance(seconds, (int, float)) and seconds < 0:
        return 0.0
    return millis(expires, "expires") / 1000


def _held_back(graph: bytes) -> bytes:
    """Delays the tasks, so that no worker gets one in the millisecond before the job expires."""
    whole = json.loads(graph)
    for step in whole["steps"]:
        if step["kind"] in ("task", "map") and not step.get("after"):
            step.setdefault("options", {})["delay_ms"] = _HOLD_MS
    return document(whole, "the graph")
