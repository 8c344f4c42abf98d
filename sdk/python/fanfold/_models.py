"""The JSON form of a pydantic model: its own, checked for whatever that loses."""

from __future__ import annotations

import collections
import dataclasses
import json
from collections.abc import Iterator
from decimal import Decimal
from typing import Any

from ._equality import is_model, same
from ._numbers import Rounded
from ._records import misnamed, misspelled
from ._scalars import Converter, Mismatch, expected

# The member that lists a model's unset fields, for exclude_unset. Their defaults are sent too,
# because another language would read a missing member as zero.
_UNSET = "fanfold.unset"


def model(kind: Any) -> Converter:
    def decode(doc: Any) -> Any:
        text = json.dumps(doc)
        if _UNSET in text:  # the model may forbid or keep unknown members
            text = json.dumps(json.loads(text, object_hook=_unmarked))
        try:
            value = kind.model_validate_json(text)
        except ValueError as e:
            raise Mismatch(str(e)) from None
        for part, members in _pairs(value, doc):
            if isinstance(members, Rounded):
                if isinstance(part, Decimal) and part == Decimal(repr(float(members))):
                    raise Mismatch("pydantic would round this Decimal: send it as a string")
            else:
                _check_names(part, members)
                _restore_unset(part, members)
        return value

    def encode(value: Any) -> Any:
        if type(value) is not kind:
            raise expected(kind.__name__, value)
        try:
            doc = json.loads(value.model_dump_json(by_alias=True, round_trip=True))
        except ValueError as e:
            raise Mismatch(str(e)) from None
        for part, members in list(_pairs(value, doc)):
            _mark_unset(part, members)
        if not same(decode(doc), value):
            raise Mismatch(
                f"{kind.__name__} changes in JSON, as with a SecretStr, an Any field, a subclass "
                "of a field's type, or an excluded or private field"
            )
        return doc

    return Converter(encode, decode, "record", kind)


def _unmarked(members: dict[str, Any]) -> dict[str, Any]:
    members.pop(_UNSET, None)
    return members


def _mark_unset(value: Any, members: dict[str, Any]) -> None:
    fields = type(value).model_fields
    unset = [name for name in fields if name not in value.model_fields_set]
    if unset or any(field.exclude for field in fields.values()):
        members[_UNSET] = unset


def _restore_unset(value: Any, members: dict[str, Any]) -> None:
    listed = members.get(_UNSET)
    if not isinstance(listed, list):
        return
    for name, field in type(value).model_fields.items():
        # A task in another language may have changed the member and passed the list on.
        if name in listed and (field.default_factory or same(getattr(value, name), field.default)):
            value.model_fields_set.discard(name)
        elif field.exclude:
            value.model_fields_set.add(name)


def _check_names(value: Any, members: dict[str, Any]) -> None:
    """Rejects a member that pydantic has dropped in favor of a field's default."""
    if value.model_extra:
        return
    if defaulted := type(value).model_fields.keys() - value.model_fields_set:
        unread = members.keys() - _member_names(value, members).values()
        for name, member in misspelled(defaulted, unread):
            raise misnamed(member, name)


def _member_names(value: Any, members: dict[str, Any]) -> dict[str, str]:
    """The name of each field's member."""
    if not is_model(type(value)):
        return {f.name: f.name for f in dataclasses.fields(value)}
    names = {}
    for name, field in type(value).model_fields.items():
        aliases = (field.serialization_alias, field.validation_alias)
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
            parts = [(getattr(value, name, None), doc.get(member)) for name, member in names]
        elif isinstance(value, dict) and value.keys() == doc.keys():
            parts = [(value[key], doc[key]) for key in doc]
        elif isinstance(value, dict) and len(value) == len(doc):  # keys that are not strings
            parts = zip(value.values(), doc.values(), strict=True)
    for part, members in parts:
        if isinstance(members, (dict, list, Rounded)):
            yield from _pairs(part, members)
