"""The JSON form of a pydantic model: its own, checked for whatever that loses."""

from __future__ import annotations

import collections
import dataclasses
import json
from collections.abc import Iterator
from decimal import Decimal
from typing import Any

from ._equality import attribute, is_model, recreated, same, swaps_bool
from ._losses import note
from ._numbers import Rounded
from ._records import misspelled, note_misnamed
from ._scalars import Converter, Mismatch, expected
from ._warnings import warn_once

_SEARCHED = (dict, list, Rounded)  # the parts of a document in which _pairs can find something


def model(kind: Any) -> Converter:
    def decode(doc: Any) -> Any:
        try:
            value = kind.model_validate_json(json.dumps(doc))
        except ValueError as e:
            raise Mismatch(str(e)) from None
        for part, members in _pairs(value, doc):
            if isinstance(members, Rounded):
                if isinstance(part, Decimal) and part == Decimal(repr(float(members))):
                    note("pydantic rounds this Decimal: send it as a string", misread=True)
            else:
                _check_names(part, members)
        return value

    def encode(value: Any) -> Any:
        if type(value) is not kind:
            raise expected(kind.__name__, value)
        try:
            doc = json.loads(value.model_dump_json(by_alias=True, round_trip=True))
        except ValueError as e:
            raise Mismatch(str(e)) from None
        if not same(arrives := decode(doc), value):
            if same(arrives, value, private=False):
                warn_once(f"{kind.__name__} has a private attribute whose value is not sent")
            elif arrives.model_dump() != value.model_dump():
                raise Mismatch(
                    f"{kind.__name__} changes in JSON, as with a SecretStr or an Any field"
                )
            else:
                _note_changes(value, arrives, "")
                return doc
        if swaps_bool(value, arrives):
            note("pydantic swaps a bool and an equal number, as in a union with Literal[1]")
        return doc

    return Converter(encode, decode, "record", kind)


def _note_changes(value: Any, arrives: Any, path: str) -> None:
    """Names the fields that differ. It gives no advice: an excluded one may be a password."""
    if type(value) is not type(arrives):
        note(f"this {type(value).__name__} would arrive as {type(arrives).__name__}", path)
    elif is_model(type(value)):
        for name, field in type(value).model_fields.items():
            ours, theirs = value.__dict__.get(name), arrives.__dict__.get(name)
            if field.exclude and not recreated(ours, theirs):
                note("an excluded field is not sent, so the receiver lacks it", f"{path}.{name}")
            elif not field.exclude and not same(ours, theirs, private=False):
                _note_changes(ours, theirs, f"{path}.{name}")
        if not same(value.model_extra or {}, arrives.model_extra or {}, private=False):
            note("an extra field changes in JSON", path)
    else:
        note("a part of it changes in JSON, as with a subclass or an excluded field", path)


def _check_names(value: Any, members: dict[str, Any]) -> None:
    """Finds a member that pydantic has dropped in favor of a field's default."""
    if value.model_extra:
        return
    if defaulted := type(value).model_fields.keys() - value.model_fields_set:
        unread = members.keys() - _member_names(value, members).values()
        for name, member in misspelled(defaulted, unread):
            note_misnamed(member, name)


def _member_names(value: Any, members: dict[str, Any]) -> dict[str, str]:
    """The name of each field's member."""
    if not is_model(type(value)):
        return {f.name: f.name for f in dataclasses.fields(value)}
    names = {}
    for name, field in type(value).model_fields.items():
        aliases = (field.serialization_alias, field.validation_alias)
        names[name] = name
        if aliases != (None, None):
            names[name] = next((a for a in aliases if isinstance(a, str) and a in members), name)
    return names


def _pairs(value: Any, doc: Any) -> Iterator[tuple[Any, Any]]:
    """Yields the models within a value with their objects, and what came from Rounded numbers."""
    kind = type(value)
    parts: Any = ()
    if getattr(kind, "__pydantic_root_model__", False):
        parts = [(value.root, doc)]
    elif isinstance(doc, Rounded):
        yield value, doc
    elif isinstance(doc, list):
        if isinstance(value, (list, tuple, collections.deque)) and len(value) == len(doc):
            parts = zip(value, doc, strict=True)
    elif isinstance(doc, dict):
        if is_model(kind) or dataclasses.is_dataclass(kind):
            if is_model(kind):
                yield value, doc
            names = _member_names(value, doc).items()
            parts = [
                (attribute(value, name), doc[member])
                for name, member in names
                if isinstance(doc.get(member), _SEARCHED)
            ]
        elif isinstance(value, dict) and value.keys() == doc.keys():
            parts = [(value[key], doc[key]) for key in doc]
        elif isinstance(value, dict) and len(value) == len(doc):  # keys that are not strings
            parts = zip(value.values(), doc.values(), strict=True)
    for part, members in parts:
        if isinstance(members, _SEARCHED):
            yield from _pairs(part, members)
