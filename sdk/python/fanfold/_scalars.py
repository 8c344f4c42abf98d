"""JSON forms of single values. They are the forms that Go's encoding/json uses."""

from __future__ import annotations

import base64
import math
import re
import sys
from collections.abc import Callable, Mapping
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path, PurePath, PurePosixPath
from typing import Any, NamedTuple
from uuid import UUID

from ._equality import same
from ._losses import note
from ._numbers import Rounded

_TOO_MANY_DIGITS = "the integer has too many digits for a float"


class Converter(NamedTuple):
    """Converts the values of one type hint to and from plain JSON. Both raise Mismatch."""

    encode: Callable[[Any], Any]
    decode: Callable[[Any], Any]
    # The structure of the type, for comparing two hints:
    #   form        of                   parts
    #   scalar                           some typical values, or all values of an Enum or Literal
    #   list        its class            the item
    #   tuple       its class            each item
    #   dict                             the key and the item
    #   typed dict  the keys             the item of each key
    #   record      its class            the type arguments
    #   union                            the members
    #   lazy        returns a Converter
    #   any, unknown
    form: str = "unknown"
    of: Any = None
    parts: tuple[Any, ...] = ()
    hint: Any = None  # None if it has type variables
    fields: Mapping[str, Converter] | None = None  # that a dataclass or named tuple sends
    # Both directions return a value of exactly these classes as it is. Containers then skip the
    # call, which costs more than writing the value as JSON.
    keeps: frozenset[type] = frozenset()

    def way(self, decoding: bool) -> Callable[[Any], Any]:
        return self.decode if decoding else self.encode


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

    return Converter(check, check, keeps=frozenset([kind]))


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
    if isinstance(value, float) and value.is_integer():
        # The digits as they were written: int(1e23) is 99999999999999991611392.
        exact = value.exact if isinstance(value, Rounded) else Decimal(repr(value))
        if exact == int(exact):
            return int(exact)
        note("the number is rounded to an int", misread=True)
        return int(value)
    return _encode_int(value)


def _encode_float(value: object) -> float:
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        raise expected("float", value)
    if isinstance(value, float):
        if not math.isfinite(value):
            raise Mismatch(f"JSON has no {value}")
    elif abs(value) > 2**53 and (abs(value) > sys.float_info.max or float(value) != value):
        note(_TOO_MANY_DIGITS)
    return value


def _decode_float(value: Any) -> float:
    if not isinstance(value, int) or abs(value) <= 2**53:
        return float(_encode_float(value))
    try:
        nearest = float(value)
    except OverflowError:
        raise Mismatch("the number is too large for a float") from None
    # Go and Node.js write a large float as its shortest digits, followed by zeros.
    if value != nearest and value != Decimal(repr(nearest)):
        note(_TOO_MANY_DIGITS, misread=True)
    return nearest


def _text(
    kinds: Any, name: str, write: Callable[[Any], str], read: Callable[[str], Any]
) -> Converter:
    """A type that is a string in JSON."""

    def encode(value: Any) -> str:
        # A datetime is also a date, but would lose its time.
        if not isinstance(value, kinds) or (kinds is date and isinstance(value, datetime)):
            raise expected(name, value)
        text = write(value)
        # A subclass may hold more than its text shows, as may the zone of a time without a date.
        if (type(value) is not kinds or kinds is time) and not restores(text, value):
            note(f"this {type(value).__name__} would arrive as a different {name}")
        return text

    def restores(text: str, value: Any) -> bool:
        try:
            return same(decode(text), value)
        except Mismatch:  # the receiver may read it as str
            return False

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

    def decode(doc: Any) -> Any:
        if isinstance(doc, Rounded):
            return doc.exact
        return text.decode(str(doc) if type(doc) in (int, float) else doc)

    return Converter(text.encode, decode)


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
    def encode(value: Any) -> str:
        if not isinstance(value, (bytes, bytearray)):
            raise expected("bytes", value)
        return base64.b64encode(value).decode()

    text = _text(kind, "bytes", encode, lambda s: kind(base64.b64decode(s, validate=True)))
    # Go writes a nil slice as null.
    return Converter(encode, lambda doc: kind() if doc is None else text.decode(doc))


def scalar(c: Converter, *samples: Any) -> Converter:
    return c._replace(form="scalar", parts=samples)


def _moment(kind: Any, sample: Any) -> Converter:
    # A subclass may override isoformat with a form that drops digits.
    text = _text(kind, kind.__name__, kind.isoformat, lambda s: kind.fromisoformat(_iso(s)))
    return scalar(text, sample)


SCALARS: dict[Any, Converter] = {
    type(None): scalar(_exact(type(None)), None),
    bool: scalar(_exact(bool), False, True),
    str: scalar(_exact(str), "text"),
    int: scalar(Converter(_encode_int, _decode_int, keeps=frozenset([int])), 1000),
    float: scalar(Converter(_encode_float, _decode_float), 0.1),
    bytes: scalar(_bytes(bytes), b"hi"),
    bytearray: scalar(_bytes(bytearray), bytearray(b"hi")),
    Decimal: scalar(_decimal(), Decimal("2.50"), Decimal(1000)),
    UUID: scalar(_text(UUID, "UUID", str, UUID), UUID(int=1)),
    datetime: _moment(datetime, datetime(2020, 1, 2, 3, 4, 5)),
    date: _moment(date, date(2020, 1, 2)),
    time: _moment(time, time(3, 4, 5)),
    # Nanoseconds, as time.Duration.
    timedelta: scalar(Converter(_encode_duration, _decode_duration), timedelta(seconds=1)),
    **{
        kind: scalar(_text(PurePath, "path", str, kind), kind("a/b"))
        for kind in (Path, PurePath, PurePosixPath)
    },
}
