"""Finds out whether a step's result can be the next step's argument without changing.

The cluster passes JSON on, and the next worker cannot tell that a string was a Decimal. So the two
type hints are compared when the workflow is built. Only silent changes matter here: a result that
does not fit at all fails the next task, and may never occur.

A result is rejected if it would stay in its encoded form, as a Decimal does in a string, or
if the parameter's hint would turn it into an unrelated value. The other changes are only logged:
they are often intended, as when a task without hints expects a dataclass of plain values as a dict.
"""

from __future__ import annotations

import contextlib
import dataclasses
import typing
from collections.abc import Hashable, Iterable, Mapping, Sequence
from datetime import timedelta
from pathlib import PurePath
from typing import Any, NamedTuple
from uuid import UUID

from ._containers import mapping
from ._convert import PLAIN
from ._equality import is_model, same
from ._hints import alternatives, members, outline, resolved
from ._records import has_own_constructor
from ._scalars import SCALARS, Converter, Mismatch
from ._step import Step, has_step

_MAX_DEPTH = 8  # recursive types never end
_LISTS, _OBJECTS = ("list", "tuple"), ("dict", "typed dict", "record")
_NONE = SCALARS[type(None)]
_JSON = (type(None), bool, int, float, str, list, dict)
_ENCODED = (bytes, bytearray, timedelta)  # their JSON form means something else to every other type


class Change(NamedTuple):
    """How a value would differ when it arrives."""

    how: str
    wrong: bool = False  # no task could have intended it
    encoded: bool = False  # it would not be decoded, which counts even for one value of many


class _Walk(NamedTuple):
    """The position in a comparison."""

    depth: int  # of containers, since the last record
    seen: set[Hashable]  # the pairs of types whose members have been compared

    def deeper(self) -> _Walk:
        return _Walk(self.depth + 1, self.seen)


def change(sent: Converter, wanted: Converter) -> Change | None:
    """The worst way in which some value would change on the way."""
    return _change(sent, wanted, _Walk(0, set()))


def _change(sent: Converter, wanted: Converter, walk: _Walk) -> Change | None:
    sent, wanted = resolved(sent), resolved(wanted)
    # A result without a hint is plain JSON, like any input from another language.
    if sent.form == "any" or wanted.form == "unknown" or walk.depth > _MAX_DEPTH:
        return None
    if sent.hint is not None and (sent.hint, repr(sent.hint)) == (wanted.hint, repr(wanted.hint)):
        return None
    if sent.form == "unknown":
        return _model_text(sent.hint, wanted) if walk.seen else None
    if sent.form == "union":
        return _some((_change(m, wanted, walk), m is _NONE) for m in sent.parts)
    if sent.form == "scalar":
        found = _worst(_trial(sent, wanted, value) for value in _samples(sent, wanted))
        if found and found.wrong:  # the task may return only those values that arrive intact
            typical = _some((_trial(sent, wanted, v), v is None) for v in sent.parts)
            return typical or found._replace(wrong=False)
        return found
    forms = _LISTS if sent.form in _LISTS else _OBJECTS
    takers = [m for m in alternatives(wanted) if m.form in ("any", *forms)]
    if sent.form == "record":
        return _worst([_root(sent, wanted, walk), _record(sent, takers, walk.deeper())])
    changes: list[Change | None] = []
    for taker in takers:  # a union tries its members in order
        if sent.hint is not None and sent.hint == taker.hint:
            break
        if (
            sent.form in _LISTS
            and any(t.of is sent.of for t in takers[1:])
            and _reshapes(sent, taker)
        ):
            changes.append(_becomes(sent.of, taker.of or list))
        found = (_list if sent.form in _LISTS else _dict)(sent, taker, walk.deeper())
        changes.append(_if_encoded(found) if any(changes) else found)
    return _worst(changes)


def results(parts: Sequence[Converter | None]) -> Converter:
    """Describes the list of results of a group. It only serves as `sent`."""
    return PLAIN._replace(form="tuple", of=list, parts=tuple(part or PLAIN for part in parts))


def joined(parts: Mapping[str, Any]) -> Converter:
    """Describes a dict in which some values, at any depth, are results."""
    types = {
        name: joined(part) if isinstance(part, dict) else part._type or PLAIN
        for name, part in parts.items()
        if isinstance(part, (dict, Step)) and has_step(part)
    }
    return PLAIN._replace(form="typed dict", of=tuple(types), parts=tuple(types.values()))


def item_types(c: Converter | None) -> list[Converter]:
    """The types of the items, if it is a list."""
    return [part for m in alternatives(c) if m.form in _LISTS for part in m.parts] if c else []


def is_object(c: Converter) -> bool:
    """Whether some of its values are objects in JSON."""
    return any(m.form in ("any", *_OBJECTS) for m in alternatives(c))


def _worst(changes: Iterable[Change | None]) -> Change | None:
    return max(filter(None, changes), key=lambda c: (c.encoded, c.wrong), default=None)


def _if_encoded(found: Change | None) -> Change | None:
    return found if found and found.encoded else None


def _some(outcomes: Iterable[tuple[Change | None, bool]]) -> Change | None:
    """The change of a result that is one of several, each paired with whether it is None.

    The hints do not say which of them occur, so it is wrong only if all but None are.
    """
    listed = list(outcomes)
    found = _worst(c for c, _ in listed)
    certain = all(is_none or (c and c.wrong) for c, is_none in listed)
    return found and found._replace(wrong=found.wrong and certain)


def _becomes(before: Any, after: Any, wrong: bool = False) -> Change:
    return Change(f"{before.__name__} would arrive as {after.__name__}", wrong)


def _stays_encoded(before: Any, after: Any) -> Change:
    return _becomes(before, after)._replace(encoded=True)


def _keeps_text(wanted: Converter) -> bool:
    return any(m.form == "any" or m.hint is str for m in alternatives(wanted))


def _model_text(hint: Any, wanted: Converter) -> Change | None:
    """The change of a type that only pydantic can write, such as a URL or an IP address."""
    special = isinstance(hint, type) and not issubclass(typing.get_origin(hint) or hint, _JSON)
    # An EmailStr field holds an ordinary str.
    if special and hint.__name__ != "EmailStr" and _keeps_text(wanted):
        return _stays_encoded(hint, str)
    return None


def _samples(sent: Converter, wanted: Converter) -> list[Any]:
    """Values of a scalar type, including those that look like one of the wanted type."""
    values = list(sent.parts)
    for member in alternatives(wanted):
        for value in member.parts if member.form == "scalar" else ():
            with contextlib.suppress(Mismatch):
                doc = member.encode(value)
                values += [sent.decode(doc)] if doc is not None else []
    return values


def _trial(sent: Converter, wanted: Converter, value: Any) -> Change | None:
    try:
        arrives = wanted.decode(sent.encode(value))
    except Exception:  # the validators of a model may raise anything
        return None
    if same(arrives, value):
        return None
    if isinstance(value, dict) and sent.form == "dict":
        before, after = type(next(iter(value))), type(next(iter(arrives)))
        encoded = after is str or (before not in _JSON and after in _JSON)
        return Change("a key of type " + _becomes(before, after).how, encoded=encoded)
    before, after = type(value), type(arrives)
    if after is str and isinstance(value, (UUID, PurePath)):  # tasks commonly take these as text
        return _becomes(before, after)
    if before not in _JSON and after in _JSON:
        return _stays_encoded(before, after)
    if before in _JSON or is_model(after):
        return _becomes(before, after)
    mistaken = any(m.hint is before for m in alternatives(wanted))
    return _becomes(before, after, mistaken or before in _ENCODED or after in _ENCODED)


def _root(sent: Converter, wanted: Converter, walk: _Walk) -> Change | None:
    """A pydantic RootModel travels as its one field."""
    if not _is_root(sent) or any(m.of is sent.of for m in alternatives(wanted)):
        return None
    return _if_encoded(_change(members(sent)["root"], wanted, walk.deeper()))


def _is_root(c: Converter) -> bool:
    return getattr(c.of, "__pydantic_root_model__", False)


def _record(sent: Converter, takers: list[Converter], walk: _Walk) -> Change | None:
    expected = any(taker.of is sent.of for taker in takers)
    if not expected and (found := _worst(_encoded_member(sent, t, walk) for t in takers)):
        return found
    for taker in takers:
        if taker.of is sent.of:  # perhaps with other type arguments
            wanted = taker.parts or [PLAIN] * len(sent.parts)
            return _worst(_change(a, b, walk) for a, b in zip(sent.parts, wanted, strict=False))
        if taker.form != "record":
            return _encoded_member(sent, taker, walk) or _becomes(sent.of, dict)
        ours, theirs = _fields(sent.of), _fields(taker.of)
        if ours.keys() == theirs.keys() and not any(_tags(ours[n], theirs[n]) for n in ours):
            twins = (
                ours == theirs and not taker.parts and _is_simple(sent.of) and _is_simple(taker.of)
            )
            other = _becomes(sent.of, taker.of, expected and twins)
            return _encoded_member(sent, taker, walk) or other
    return _becomes(sent.of, takers[0].of) if takers else None


def _encoded_member(sent: Converter, taker: Converter, walk: _Walk) -> Change | None:
    """Finds a member that stays encoded when an object is read as another type."""
    pair = (outline(sent), outline(taker))
    if pair in walk.seen or _is_root(sent):
        return None
    walk.seen.add(pair)
    inside = _Walk(0, walk.seen)
    if _is_root(taker):
        return _if_encoded(_change(sent, members(taker)["root"], inside))
    theirs = members(taker, reading=True)
    other = taker.parts[1] if taker.form == "dict" else PLAIN
    if taker.form == "record" and getattr(taker.of, "model_config", {}).get("extra") != "allow":
        other = other._replace(form="unknown")  # it drops the members that it does not know
    ours = dict.fromkeys(theirs, sent.parts[1]) if sent.form == "dict" else members(sent)
    for name, part in ours.items():
        if found := _if_encoded(_change(part, theirs.get(name, other), inside)):
            return found._replace(how=f"{found.how} in {name!r}")
    return None


def _fields(kind: Any) -> dict[str, Any]:
    """The hint of each field. One that cannot be resolved equals no other."""
    if is_model(kind):
        return {name: field.annotation for name, field in kind.model_fields.items()}
    try:
        hints = typing.get_type_hints(kind)
    except Exception:
        hints = {}
    names = [*getattr(kind, "__dataclass_fields__", ()), *getattr(kind, "_fields", ())]
    return {name: hints.get(name, object()) for name in names}


def _tags(a: Any, b: Any) -> bool:
    """Whether fields with these hints tell their classes apart."""
    literals = typing.get_origin(a) is typing.get_origin(b) is typing.Literal
    return literals and set(typing.get_args(a)).isdisjoint(typing.get_args(b))


def _is_simple(kind: Any) -> bool:
    """Whether the hints of its fields alone decide which JSON the class writes and accepts."""
    if not is_model(kind):
        return not has_own_constructor(kind)
    hooks = kind.__pydantic_decorators__
    return not (
        kind.model_config
        or kind.__pydantic_post_init__
        or kind.__pydantic_custom_init__
        or any(getattr(hooks, f.name) for f in dataclasses.fields(hooks))
        or any(f.metadata or f.alias_priority or f.exclude for f in kind.model_fields.values())
    )


def _reshapes(sent: Converter, taker: Converter) -> bool:
    return taker.of is not sent.of and not {sent.of, taker.of} <= {list, tuple}


def _list(sent: Converter, taker: Converter, walk: _Walk) -> Change | None:
    reshaped = None
    if taker.form == "any":
        if sent.of not in (list, tuple):
            reshaped = _becomes(sent.of, list)
        taker = taker._replace(parts=(PLAIN,))
    if sent.form == taker.form == "tuple":
        pairs = list(zip(sent.parts, taker.parts, strict=False))
    else:
        distinct = {id(part): part for part in sent.parts}.values()
        pairs = [(a, b) for a in distinct for b in taker.parts]
    return _worst([reshaped, *(_change(a, b, walk) for a, b in pairs)])


def _dict(sent: Converter, taker: Converter, walk: _Walk) -> Change | None:
    items = sent.parts if sent.form == "typed dict" else sent.parts[1:]
    if taker.form == "record":
        plain = sent.form == "dict" and resolved(items[0]).form == "any"
        # A dict of results has no hint, and is meant to become the record.
        intended = plain or (sent.form == "typed dict" and sent.encode is PLAIN.encode)
        other = None if intended else _becomes(dict, taker.of)
        return _encoded_member(sent, taker, walk) or other
    if taker.form == "typed dict":
        fields = dict(zip(taker.of, taker.parts, strict=True))
        if sent.form == "typed dict":
            pairs = [(a, fields.get(n, PLAIN)) for n, a in zip(sent.of, items, strict=True)]
        else:
            pairs = [(items[0], b) for b in fields.values()]
    else:
        pairs = [(a, taker.parts[1] if taker.form == "dict" else PLAIN) for a in items]
    changes = [_change(a, b, walk) for a, b in pairs]
    if sent.form == "dict":
        key = taker.parts[0] if taker.form == "dict" else PLAIN
        changes += [_key(m, resolved(key)) for m in alternatives(sent.parts[0])]
    return _worst(changes)


def _key(sent: Converter, wanted: Converter) -> Change | None:
    if sent.form != "scalar":  # its text stays text, unless it is parsed again
        if sent.form != "any" and _keeps_text(wanted):
            return Change("a key would arrive as str", encoded=True)
        return change(sent, wanted)
    before, after = mapping(dict, sent, PLAIN), mapping(dict, wanted, PLAIN)
    return _worst(_trial(before, after, {key: 0}) for key in _samples(sent, wanted))
