"""Checks that a step's result can be the next step's argument without changing.

The cluster passes JSON on, and the next worker cannot tell that a string was a Decimal. So the two
type hints are compared when the workflow is built. Only silent changes are rejected here: a result
that does not fit at all fails the next task, and may never occur.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from ._containers import mapping
from ._convert import PLAIN
from ._equality import same
from ._scalars import Converter, Mismatch

_MAX_DEPTH = 8  # recursive types never end
_LISTS, _OBJECTS = ("list", "tuple"), ("dict", "typed dict", "record")


def change(sent: Converter, wanted: Converter, depth: int = 0) -> str:
    """Describes how some value would change on the way, or returns "" if none would."""
    sent, wanted = resolved(sent), resolved(wanted)
    # A result without a hint is plain JSON, like any input from another language.
    if sent.form in ("any", "unknown") or wanted.form == "unknown" or depth > _MAX_DEPTH:
        return ""
    if sent.hint is not None and (sent.hint, repr(sent.hint)) == (wanted.hint, repr(wanted.hint)):
        return ""
    if sent.form == "union":
        return _first(change(member, wanted, depth) for member in sent.parts)
    if sent.form == "scalar":
        return _first(_trial(sent, wanted, value) for value in _samples(sent, wanted))
    forms = _LISTS if sent.form in _LISTS else _OBJECTS
    takers = [m for m in _members(wanted) if m.form in ("any", *forms)]
    if sent.form == "record":
        return _record(sent, takers, depth + 1)
    for taker in takers:  # a union tries its members in order
        if sent.hint is not None and sent.hint == taker.hint:
            break
        if (
            sent.form in _LISTS
            and any(t.of is sent.of for t in takers[1:])
            and _reshapes(sent, taker)
        ):
            return _becomes(sent.of, taker.of)
        if found := (_list if sent.form in _LISTS else _dict)(sent, taker, depth + 1):
            return found
    return ""


def resolved(c: Converter) -> Converter:
    while c.form == "lazy":
        try:
            c = c.of()
        except Mismatch:  # the hint exists only for the type checker, or only in the worker
            return c._replace(form="unknown")
    return c


def results(parts: Sequence[Converter | None]) -> Converter:
    """Describes the list of results of a group. It only serves as `sent`."""
    return PLAIN._replace(form="tuple", of=list, parts=tuple(part or PLAIN for part in parts))


def joined(parts: Mapping[str, Converter | None], wanted: Converter) -> Converter | None:
    """Describes a dict of results. It may become a record, which then converts them itself."""
    if any(m.form == "record" for m in _members(wanted)):
        return None
    items = tuple(part or PLAIN for part in parts.values())
    return PLAIN._replace(form="typed dict", of=tuple(parts), parts=items)


def item_types(c: Converter | None) -> list[Converter]:
    """The types of the items, if it is a list."""
    return [part for m in _members(c) if m.form in _LISTS for part in m.parts] if c else []


def is_object(c: Converter) -> bool:
    """Whether some of its values are objects in JSON."""
    return any(m.form in ("any", *_OBJECTS) for m in _members(c))


def _members(c: Converter) -> list[Converter]:
    c = resolved(c)
    return [m for part in c.parts for m in _members(part)] if c.form == "union" else [c]


def _first(findings: Iterable[str]) -> str:
    return next(filter(None, findings), "")


def _becomes(before: Any, after: Any) -> str:
    return f"{before.__name__} would arrive as {after.__name__}"


def _samples(sent: Converter, wanted: Converter) -> list[Any]:
    """Values of a scalar type, including those that look like one of the wanted type."""
    values = list(sent.parts)
    for member in _members(wanted):
        for value in member.parts if member.form == "scalar" else ():
            with contextlib.suppress(Mismatch):
                doc = member.encode(value)
                values += [sent.decode(doc)] if doc is not None else []
    return values


def _trial(sent: Converter, wanted: Converter, value: Any) -> str:
    try:
        arrives = wanted.decode(sent.encode(value))
    except Exception:  # the validators of a model may raise anything
        return ""
    if same(arrives, value):
        return ""
    if isinstance(value, dict):
        return "a key of type " + _becomes(type(next(iter(value))), type(next(iter(arrives))))
    return _becomes(type(value), type(arrives))


def _record(sent: Converter, takers: list[Converter], depth: int) -> str:
    for taker in takers:
        if taker.of is sent.of:  # perhaps with other type arguments
            wanted = taker.parts or [PLAIN] * len(sent.parts)
            return _first(change(a, b, depth) for a, b in zip(sent.parts, wanted, strict=False))
        if taker.form != "record":
            return _becomes(sent.of, dict)
        if _names(taker.of) == _names(sent.of):
            return _becomes(sent.of, taker.of)
    return _becomes(sent.of, takers[0].of) if takers else ""


def _names(kind: Any) -> set[str]:
    sources = ("model_fields", "__dataclass_fields__", "_fields")
    return {name for source in sources for name in getattr(kind, source, ())}


def _reshapes(sent: Converter, taker: Converter) -> bool:
    return taker.of is not sent.of and not {sent.of, taker.of} <= {list, tuple}


def _list(sent: Converter, taker: Converter, depth: int) -> str:
    if taker.form == "any":
        if sent.of not in (list, tuple):
            return _becomes(sent.of, list)
        taker = taker._replace(parts=(PLAIN,))
    if sent.form == taker.form == "tuple":
        pairs = list(zip(sent.parts, taker.parts, strict=False))
    else:
        distinct = {id(part): part for part in sent.parts}.values()
        pairs = [(a, b) for a in distinct for b in taker.parts]
    return _first(change(a, b, depth) for a, b in pairs)


def _dict(sent: Converter, taker: Converter, depth: int) -> str:
    items = sent.parts if sent.form == "typed dict" else sent.parts[1:]
    if taker.form == "record":
        plain = sent.form == "dict" and resolved(items[0]).form == "any"
        return "" if plain else _becomes(dict, taker.of)
    if taker.form == "typed dict":
        fields = dict(zip(taker.of, taker.parts, strict=True))
        if sent.form == "typed dict":
            pairs = [(a, fields.get(n, PLAIN)) for n, a in zip(sent.of, items, strict=True)]
        else:
            pairs = [(items[0], b) for b in fields.values()]
    else:
        pairs = [(a, taker.parts[1] if taker.form == "dict" else PLAIN) for a in items]
    if sent.form == "dict":
        key = taker.parts[0] if taker.form == "dict" else PLAIN
        if found := _first(_key(m, resolved(key)) for m in _members(sent.parts[0])):
            return found
    return _first(change(a, b, depth) for a, b in pairs)


def _key(sent: Converter, wanted: Converter) -> str:
    if sent.form != "scalar":  # its text stays text, unless it is parsed again
        stays_text = any(m.form == "any" or m.hint is str for m in _members(wanted))
        if sent.form != "any" and stays_text:
            return "a key would arrive as str"
        return change(sent, wanted)
    before, after = mapping(dict, sent, PLAIN), mapping(dict, wanted, PLAIN)
    return _first(_trial(before, after, {key: 0}) for key in _samples(sent, wanted))
