"""Decides whether a value has arrived unchanged."""

from __future__ import annotations

import collections
import dataclasses
import enum
import functools
from collections.abc import Iterable, Mapping
from datetime import datetime, time
from decimal import Decimal
from itertools import chain, repeat
from typing import Any

_NUMBERS = (int, float, Decimal)
_SCALARS = (str, int, float)
_SEQUENCES = (list, tuple, collections.deque)


def is_model(kind: type) -> bool:
    """Whether a class is a pydantic model. The package itself is never imported."""
    return hasattr(kind, "model_validate_json")


def same(a: Any, b: Any, private: bool = True) -> bool:
    """Like ==, but it compares the class and every field of a record, whatever its __eq__ does.

    Lists and tuples are interchangeable, as they are in JSON. A time zone counts by its offset.
    Without `private`, the private attributes of models do not count.
    """
    if a is b:
        return True
    # Most parts of a value are scalars and lists, and ruling out a record costs more than ==.
    kind = type(a) if type(a) is type(b) else None
    if kind in _SCALARS:
        return bool(a == b)
    if kind is not list and (_is_record(a) or _is_record(b)):
        return type(a) is type(b) and _same_fields(a, b, private)
    if isinstance(a, (list, tuple)) and isinstance(b, (list, tuple)):
        return len(a) == len(b) and all(map(same, a, b, repeat(private)))
    if isinstance(a, Mapping) and isinstance(b, Mapping):
        return len(a) == len(b) and all(map(same, a.items(), b.items(), repeat(private)))
    if isinstance(a, (datetime, time)) and isinstance(b, (datetime, time)):
        zones = (a.tzinfo is None, a.utcoffset()) == (b.tzinfo is None, b.utcoffset())
        return zones and a.replace(tzinfo=None) == b.replace(tzinfo=None)
    try:
        equal = a == b
        if not isinstance(equal, bool):  # NumPy compares element by element
            equal = bool(equal.all())
    except (ArithmeticError, AttributeError, TypeError, ValueError):
        equal = False
    return equal or (isinstance(a, Decimal) and a.is_nan() and repr(a) == repr(b))


def swaps_bool(a: Any, b: Any) -> bool:
    """Whether one value has a bool where the other has a number. `same` must accept the two."""
    if type(a) is bool or type(b) is bool:
        return type(a) is not type(b) and isinstance(a, _NUMBERS) and isinstance(b, _NUMBERS)
    for x, y in zip(*_sent_parts(a, b), strict=False):
        alike = x is y or (type(x) is type(y) and type(x) in _SCALARS)  # it saves most calls
        if not alike and swaps_bool(x, y):
            return True
    return False


def _sent_parts(a: Any, b: Any) -> tuple[Iterable[Any], Iterable[Any]]:
    """The parts of two values that are the same, in one order."""
    kind = a.__class__
    if kind is b.__class__ and (names := _sent_attributes(kind)):
        return [attribute(a, n) for n in names], [attribute(b, n) for n in names]
    if isinstance(a, _SEQUENCES) and isinstance(b, _SEQUENCES):
        return a, b
    if isinstance(a, Mapping) and isinstance(b, Mapping):
        return chain(a, a.values()), chain(b, b.values())
    if isinstance(a, (set, frozenset)) and isinstance(b, (set, frozenset)):
        twins = {member: member for member in b}
        return a, map(twins.get, a)
    return (), ()


def attribute(value: Any, name: str) -> Any:
    """Prefers the stored value, because pydantic warns when a deprecated field is read."""
    stored = getattr(value, "__dict__", {})
    return stored[name] if name in stored else getattr(value, name, None)


@functools.lru_cache(maxsize=1024)
def _sent_attributes(kind: Any) -> tuple[str, ...]:
    if is_model(kind):
        names = [name for name, field in kind.model_fields.items() if not field.exclude]
        return "__pydantic_extra__", *names
    if dataclasses.is_dataclass(kind):
        return tuple(field.name for field in dataclasses.fields(kind) if not is_scratch(field))
    return ()


def recreated(a: Any, b: Any) -> bool:
    """Like same, for state that a constructor sets up. One lock is as good as another."""
    return (type(a) is type(b) and is_opaque(a)) or same(a, b)


def is_opaque(value: Any) -> bool:
    """Whether it is an object such as a lock, which has no value to compare."""
    by_identity = not any("__eq__" in vars(base) for base in type(value).__mro__[:-1])
    return by_identity and not (value is None or _is_record(value) or isinstance(value, enum.Enum))


def is_scratch(field: dataclasses.Field[Any]) -> bool:
    """Whether a dataclass declares that the field is no part of its value, as for a cache."""
    return not field.init and (field.name.startswith("_") or not field.compare)


def _is_record(value: Any) -> bool:
    kind = type(value)
    named_tuple = isinstance(value, tuple) and hasattr(kind, "_fields")
    return named_tuple or is_model(kind) or dataclasses.is_dataclass(kind)


def _same_fields(a: Any, b: Any, private: bool) -> bool:
    if isinstance(a, tuple):
        return all(map(same, a, b, repeat(private)))
    if not is_model(type(a)):
        alike = functools.partial(same, private=private)
        return all(
            (alike if f.init else recreated)(getattr(a, f.name, None), getattr(b, f.name, None))
            for f in dataclasses.fields(a)
            if not is_scratch(f)
        )
    for name, field in type(a).model_fields.items():
        x, y = a.__dict__.get(name), b.__dict__.get(name)
        if not (same(x, y, private) or (field.exclude and recreated(x, y))):
            return False
    x, y = a.model_extra or {}, b.model_extra or {}
    if (x or y) and not same(x, y, private):
        return False
    ours, theirs = a.__pydantic_private__ or {}, b.__pydantic_private__ or {}
    attributes = ours.keys() | theirs.keys() if private else ()
    return all(recreated(ours.get(name), theirs.get(name)) for name in attributes)
