"""Checks and translations of what callers give."""

from __future__ import annotations

import base64
import json
import math
import re
import secrets
import time
from datetime import datetime, timedelta, timezone
from typing import Any, Optional, Union

from ._errors import Invalid, TooLarge

Span = Union[float, timedelta]  # seconds

INLINE_MAX = 256 << 10  # of a value within a message; also the size of a chunk
VALUE_MAX = 64 << 20
_SPAN_MAX = 100 * 365 * 86400.0
_NAME = re.compile(r"[A-Za-z0-9._/-]{1,255}")
_ULID = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"


def name(text: str, what: str) -> str:
    if not isinstance(text, str) or not _NAME.fullmatch(text):
        raise Invalid(f"{what} {text!r}: a name must have 1 to 255 characters from A-Z a-z 0-9 . _ / -")
    return text


def text(given: str, what: str) -> str:
    if not isinstance(given, str):
        raise Invalid(f"{what} {given!r} is not a string")
    return given


def millis(span: Span, what: str) -> int:
    """Milliseconds of a span of time, rounded up, so that a short one is not none."""
    seconds = span.total_seconds() if isinstance(span, timedelta) else span
    if isinstance(seconds, bool) or not isinstance(seconds, (int, float)) or not 0 <= seconds <= _SPAN_MAX:
        raise Invalid(f"{what} {span!r} is not a duration: pass a non-negative number of seconds or a timedelta")
    return math.ceil(seconds * 1000)


def instant(at: datetime, what: str) -> int:
    if not isinstance(at, datetime):
        raise Invalid(f"{what} {at!r} is not a datetime")
    if at.tzinfo is None:
        raise Invalid(f"{what} {at} has no time zone: use an aware datetime, such as datetime.now().astimezone()")
    return int(at.timestamp() * 1000)


def moment(ms: Any) -> Optional[datetime]:
    """The time of an API field in Unix milliseconds, or None if it is not set."""
    return datetime.fromtimestamp(int(ms) / 1000, timezone.utc) if ms else None


def count(n: int, low: int, high: int, what: str) -> int:
    if isinstance(n, bool) or not isinstance(n, int) or not low <= n <= high:
        raise Invalid(f"{what} {n!r} is not an integer from {low} to {high}")
    return n


def document(value: Any, what: str) -> bytes:
    """A value as JSON."""
    try:
        doc = json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode()
    except (TypeError, ValueError, RecursionError) as e:
        raise Invalid(f"{what} cannot be written as JSON: {e}") from e
    if len(doc) > VALUE_MAX:
        raise TooLarge(f"{what} has {len(doc)} bytes, the limit is {VALUE_MAX}; pass a reference to it")
    return doc


def value_of(doc: bytes) -> Any:
    """Parses a JSON document."""
    try:
        return json.loads(doc or b"null")
    except (ValueError, RecursionError) as e:  # Python limits nesting and the digits of a number
        raise Invalid(f"the value is more than Python reads: {e}") from e


def base(doc: bytes) -> str:
    return base64.b64encode(doc).decode()


def new_id() -> str:
    """A new job id (a ULID)."""
    return id_text((int(time.time() * 1000) & (1 << 48) - 1) << 80 | secrets.randbits(80))


def id_text(n: int) -> str:
    return "".join(_ULID[n >> shift & 31] for shift in range(125, -1, -5))


def clip(text: str, size: int) -> str:
    """What fits into so many bytes of UTF-8."""
    return text.encode("utf-8", "replace")[:size].decode("utf-8", "ignore")
