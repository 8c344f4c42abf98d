"""JSON forms of dataclasses, named tuples and TypedDicts: an object with a member per field."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterable, Mapping
from typing import Any

from ._containers import at
from ._equality import is_scratch, recreated
from ._scalars import Converter, Mismatch, expected
from ._warnings import warn_once


def record(kind: Any, fields: Mapping[str, Converter], arguments: Iterable[Converter]) -> Converter:
    """A dataclass or named tuple. Unknown members are ignored, so that senders can add some."""
    declared = dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ()
    derived = {f.name: f for f in declared if not f.init}
    given = {name: c for name, c in fields.items() if name not in derived}
    checked = (bool(derived) or has_own_constructor(kind)) and not _needs_init_var(kind)

    def members(value: Any) -> dict[str, Any]:
        return {n: at("." + n, c.encode, getattr(value, n)) for n, c in given.items()}

    def encode(value: Any) -> dict[str, Any]:
        if type(value) is not kind:  # a subclass would lose its own fields
            raise expected(kind.__name__, value)
        doc = members(value)
        if not checked:
            return doc
        arrives = decode(doc)
        for name, again in members(arrives).items():
            if again != doc[name]:
                raise Mismatch(f"{kind.__name__}'s constructor would change it").within("." + name)
        for name, field in derived.items():
            if recreated(getattr(value, name, None), getattr(arrives, name, None)):
                continue
            if not is_scratch(field):
                problem = "a field with init=False is not sent, so its value would be lost"
                raise Mismatch(f"{problem}: remove init=False").within("." + name)
            warn_once(f"{kind.__name__}.{name} has init=False, so its value is not sent")
        return doc

    def decode(doc: Any) -> Any:
        if not isinstance(doc, dict):
            raise expected(f"{kind.__name__} as an object", doc)
        if doc.keys() != given.keys():
            doc = doc | _in_other_case(doc, given.keys(), fields.keys())
        values = {n: at("." + n, c.decode, doc[n]) for n, c in given.items() if n in doc}
        try:
            return kind(**values)
        except (TypeError, ValueError) as e:
            raise Mismatch(str(e)) from None

    return Converter(encode, decode, "record", kind, tuple(arguments), fields=given)


def has_own_constructor(kind: Any) -> bool:
    """Whether creating an instance runs code that may do more than store the arguments."""
    if issubclass(kind, tuple):
        return "_fields" not in vars(kind)
    source = getattr(getattr(kind.__init__, "__code__", None), "co_filename", "")
    hooks = hasattr(kind, "__post_init__") or bool(_init_vars(kind))
    return hooks or not source.startswith("<string")


def _init_vars(kind: Any) -> list[dataclasses.Field[Any]]:
    return [
        f
        for f in getattr(kind, "__dataclass_fields__", {}).values()
        if isinstance(f.type, dataclasses.InitVar) or "InitVar" in str(f.type)
    ]


def _needs_init_var(kind: Any) -> bool:
    """Whether the fields do not suffice to construct it. Other languages can still read them."""
    return any(f.default is dataclasses.MISSING for f in _init_vars(kind))


def _in_other_case(
    doc: dict[str, Any], wanted: Collection[str], known: Collection[str]
) -> dict[str, Any]:
    """The missing fields that the object has in another case, as Go would read them."""
    missing = [name for name in wanted if name not in doc]
    found = {}
    for name, member in misspelled(missing, [m for m in doc if m not in known]):
        if name.casefold() != member.casefold() or name in found:
            raise misnamed(member, name)
        found[name] = doc[member]
    return found


def misspelled(missing: Collection[str], unknown: Collection[str]) -> list[tuple[str, str]]:
    """The pairs of a field and a member whose names differ only in style, as user_id and UserID."""
    if not (missing and unknown):
        return []
    names = {_bare(name): name for name in missing}
    return [(names[_bare(member)], member) for member in unknown if _bare(member) in names]


def misnamed(member: str, name: str) -> Mismatch:
    return Mismatch(f"the object has {member!r:.80}, but the field is {name!r}: rename one of them")


def _bare(name: str) -> str:
    """The first character stays: _id is commonly another member than id."""
    return (name[:1] + name[1:].replace("_", "").replace("-", "")).casefold()


def typed_dict(kind: Any, fields: Mapping[str, Converter], plain: Converter) -> Converter:
    """Unknown members stay in the dict, as plain JSON."""
    # With postponed annotations, __required_keys__ does not see NotRequired.
    required = {
        n for n in kind.__required_keys__ if "NotRequired[" not in str(kind.__annotations__[n])
    }

    def either(value: Any, decoding: bool) -> dict[str, Any]:
        if value is None and decoding and not required:  # a nil map from Go
            return {}
        if not isinstance(value, dict) or not all(isinstance(key, str) for key in value):
            raise expected(kind.__name__, value)
        if missing := required - value.keys():
            raise Mismatch(f"{kind.__name__} lacks {', '.join(sorted(missing))}")
        return {n: at(f"[{n!r}]", fields.get(n, plain).way(decoding), v) for n, v in value.items()}

    names, parts = tuple(fields), tuple(fields.values())
    return Converter(
        lambda v: either(v, False), lambda v: either(v, True), "typed dict", names, parts
    )
