"""The outcomes of an attempt, as they appear in a Report. A result is still its JSON."""

from __future__ import annotations

import traceback
from typing import Any

from ._context import Discard, NoEffect, Permanent, RetryAfter, Snooze
from ._retry import type_name
from ._values import clip, document

Outcome = dict[str, Any]

RELEASE: Outcome = {"release": True}
LEASE_LOST: Outcome = {"release": True, "lease_lost": True}  # the function has run
UNSTARTED: Outcome = {"release": True, "lease_lost": False}  # the function was not called
PROCESS_DIED = "fanfold.ProcessDied"
DIRECTIVES = (Permanent, Discard, RetryAfter, Snooze)

_DETAILS_MAX = 4 << 10
_STACK_MAX = 16 << 10
_STACK_HEAD = 3 << 10


def failure(
    e: BaseException, *, timeout: bool = False, permanent: bool = False, discard: bool = False
) -> Outcome:
    """Describes an exception. It never raises: a failure must always count as an attempt."""
    named = e.__cause__ if isinstance(e, DIRECTIVES) and e.__cause__ else e
    # A cluster below version 12 recognizes a rejection by the name of Permanent.
    kind = type_name(Permanent if type(named) is NoEffect else type(named))
    f: dict[str, Any] = {
        "error": {
            "type": clip(kind, 255),
            "message": clip(_message(e) or kind, 4 << 10),
            "stack": "" if isinstance(e, Snooze) else _stack(e),
        },
        "permanent": permanent or isinstance(e, Permanent),
        "discard": discard or isinstance(e, Discard),
        "snooze": isinstance(e, Snooze),
        "timeout": timeout,
    }
    if details := _details(named):
        f["error"]["details"] = details
    if isinstance(e, (RetryAfter, Snooze)):
        f["retry_after_ms"] = str(getattr(e, "after_ms", 0))  # a subclass may not have set it
    if isinstance(e, RetryAfter) and e._max_attempts:
        f["max_attempts"] = e._max_attempts
    return {"failure": f}


def plain_failure(
    kind: str, message: str, *, timeout: bool = False, permanent: bool = False
) -> Outcome:
    """A failure that the worker observed, and that has no exception."""
    error = {"type": kind, "message": clip(message, 4 << 10)}
    return {"failure": {"error": error, "timeout": timeout, "permanent": permanent}}


def _details(e: BaseException) -> str:
    """The attribute details of an exception with a fanfold_code, as JSON, if it fits."""
    try:
        details = getattr(e, "details", None) if hasattr(type(e), "fanfold_code") else None
        doc = b"" if details is None else document(details, "the details")
    except BaseException:
        return ""
    return doc.decode() if len(doc) <= _DETAILS_MAX else ""


def _message(e: BaseException) -> str:
    try:
        return str.__str__(str(e))
    except BaseException:
        return f"{type(e).__name__}, whose __str__ failed"


def _stack(e: BaseException) -> str:
    """The traceback with its chain. A long one keeps the first cause and the last exception."""
    try:
        parts = traceback.format_exception(e)
    except BaseException:
        return ""
    text = "".join(p if len(p) <= 2000 else p[:2000] + "...\n" for p in parts)
    data = text.encode("utf-8", "replace")
    if len(data) > _STACK_MAX:
        gap = b"\n... (truncated) ...\n"
        data = data[:_STACK_HEAD] + gap + data[_STACK_HEAD + len(gap) - _STACK_MAX :]
    return data.decode("utf-8", "ignore")
