"""Parses JSON without losing the digits that a Decimal can hold and a float cannot."""

from __future__ import annotations

import json
import weakref
from decimal import Decimal
from typing import Any

from ._errors import Invalid

_ALWAYS_EXACT = 15  # decimal digits that every float preserves


class Rounded(float):
    """The float nearest to a JSON number. Floats that Python, Go or Node.js write are never one."""

    exact: Decimal


# While there are none, which is nearly always, no document needs to be searched for them.
_alive: weakref.WeakValueDictionary[int, Rounded] = weakref.WeakValueDictionary()


def _number(text: str) -> float:
    value = float(text)
    if (len(text) <= _ALWAYS_EXACT and 1e-300 < abs(value) < 1e300) or repr(value) == text:
        return value
    if (exact := Decimal(text)) == Decimal(repr(value)):
        return value
    rounded = Rounded(value)
    rounded.exact = exact
    _alive[id(rounded)] = rounded
    return rounded


def with_floats(doc: Any) -> Any:
    """Replaces each Rounded with a float, because serializers and drivers reject a subclass."""
    if not _alive:
        return doc
    if isinstance(doc, list):
        return [with_floats(item) for item in doc]
    if isinstance(doc, dict):
        return {key: with_floats(item) for key, item in doc.items()}
    return float(doc) if isinstance(doc, Rounded) else doc


_decoder = json.JSONDecoder(parse_float=_number)


def exact_value_of(doc: bytes) -> Any:
    """Like value_of, for a document that a type hint converts."""
    try:
        return _decoder.decode(doc.decode("utf-8", "surrogatepass") or "null")
    except (ValueError, ArithmeticError, RecursionError) as e:
        raise Invalid(f"the value is more than Python reads: {e}") from e
