"""JSON forms of single values. They are the forms that Go's encoding/json uses."""

from __future__ import annotations

import base64
import math
import re
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path, PurePath, PurePosixPath
from typing import Any, NamedTuple
from uuid import UUID


class Converter(NamedTuple):
    """Converts the values of one type hint to and from plain JSON. Both raise Mismatch."""

    encode: Callable[[Any], Any]
    decode: Callable[[Any], Any]


class Mismatch(Exception):
    """A value does not fit its type hint. `path` locates it within the outermost value."""

    path = ""

    def within(self, part: str) -> Mismatch:
        self.path = part + self.path
        return self


def expected(what: str, value: Any) -> Mismatch:
    # The value is left out: it may be a secret, and this text is stored with the job.
    return Mismatch(f"expected {what}, got {'None' if value is None else type(value).__name__}")


def _exact(kind: type) -> Converter:
    def check(value: Any) -> Any:
        if not isinstance(value, kind):
            raise expected(kind.__name__, value)
        return value

    return Converter(check, check)


def _encode_int(value: Any) -> int:
    if type(value) is int:
        return value
    if isinstance(value, bool) or not hasattr(value, "__index__"):  # NumPy's integers have it
        raise expected("int", value)
    try:
        return int(value.__index__())
    except TypeError:
        raise expected("int", value) from None


def _decode_int(value: Any) -> int:
    return int(value) if isinstance(value, float) and value.is_integer() else _encode_int(value)


def _encode_float(value: object) -> float:
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        raise expected("float", value)
    if isinstance(value, float) and not math.isfinite(value):
        raise Mismatch(f"JSON has no {value}")
    return value


def _decode_float(value: Any) -> float:
    try:
        return float(_encode_float(value))
    except OverflowError:
        raise Mismatch("the number is too large for a float") from None


def _text(
    kinds: Any, name: str, write: Callable[[Any], str], read: Callable[[str], Any]
) -> Converter:
    """A type that is a string in JSON."""

    def encode(value: Any) -> str:
        # A datetime is also a date, but would lose its time.
        if not isinstance(value, kinds) or (kinds is date and isinstance(value, datetime)):
            raise expected(name, value)
        return write(value)

    def decode(value: Any) -> Any:
        if not isinstance(value, str):
            raise expected(f"{name} as a string", value)
        try:
            return read(value)
        except (ValueError, ArithmeticError):
            raise Mismatch(f"the string is not a valid {name}") from None

    return Converter(encode, decode)


def _iso(text: str) -> str:
    """Rewrites RFC 3339 for Python 3.10, which reads neither Z nor nanoseconds."""
    text = re.sub(r"\.(\d+)", lambda m: "." + m[1][:6].ljust(6, "0"), text)
    return re.sub(r"[Zz]$", "+00:00", text)


def _decimal() -> Converter:
    text = _text(Decimal, "Decimal", str, Decimal)
    return Converter(text.encode, lambda v: text.decode(str(v) if type(v) in (int, float) else v))


def _encode_duration(value: Any) -> int:
    if not isinstance(value, timedelta):
        raise expected("timedelta", value)
    return value // timedelta(microseconds=1) * 1000


def _decode_duration(value: Any) -> timedelta:
    try:
        return timedelta(microseconds=_decode_int(value) // 1000)
    except OverflowError:
        raise Mismatch("the number is too large for a timedelta") from None


def _bytes(kind: type) -> Converter:
    return _text(
        (bytes, bytearray),
        "bytes",
        lambda b: base64.b64encode(b).decode(),
        lambda s: kind(base64.b64decode(s, validate=True)),
    )


SCALARS: dict[Any, Converter] = {
    type(None): _exact(type(None)),
    bool: _exact(bool),
    str: _exact(str),
    int: Converter(_encode_int, _decode_int),
    float: Converter(_encode_float, _decode_float),
    bytes: _bytes(bytes),
    bytearray: _bytes(bytearray),
    Decimal: _decimal(),
    UUID: _text(UUID, "UUID", str, UUID),
    datetime: _text(
        datetime, "datetime", datetime.isoformat, lambda s: datetime.fromisoformat(_iso(s))
    ),
    date: _text(date, "date", date.isoformat, date.fromisoformat),
    time: _text(time, "time", time.isoformat, lambda s: time.fromisoformat(_iso(s))),
    timedelta: Converter(_encode_duration, _decode_duration),  # nanoseconds, as time.Duration
    **{kind: _text(PurePath, "path", str, kind) for kind in (Path, PurePath, PurePosixPath)},
}
