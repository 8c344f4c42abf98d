"""JSON forms of dataclasses, named tuples and TypedDicts: an object with a member per field."""

from __future__ import annotations

import collections
import contextlib
import dataclasses
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any

from ._equality import is_opaque, is_scratch, recreated, same
from ._losses import note, so_far
from ._scalars import Converter, Mismatch, expected
from ._warnings import warn_once

_MUTABLE = (list, dict, set)


def record(kind: Any, fields: Mapping[str, Converter], arguments: Iterable[Converter]) -> Converter:
    """A dataclass or named tuple. Unknown members are ignored, so that senders can add some."""
    declared = dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ()
    derived = {f.name: f for f in declared if not f.init}
    given = {name: c for name, c in fields.items() if name not in derived}
    runs_code = has_own_constructor(kind)

    def encode(value: Any) -> dict[str, Any]:
        if type(value) is not kind:  # a subclass would lose its own fields
            raise expected(kind.__name__, value)
        for field in derived.values():
            _check_unsent(value, field, runs_code)
        return {n: _field("." + n, c.encode, getattr(value, n)) for n, c in given.items()}

    def decode(doc: Any) -> Any:
        if not isinstance(doc, dict):
            raise expected(f"{kind.__name__} as an object", doc)
        values = {n: _field("." + n, c.decode, doc[n]) for n, c in given.items() if n in doc}
        if len(values) < len(given):
            values |= _in_other_case(doc, given, fields.keys())
        try:
            return _construct_and_compare(kind, values) if runs_code else kind(**values)
        except (TypeError, ValueError) as e:
            raise Mismatch(str(e)) from None

    return Converter(encode, decode, "record", kind, tuple(arguments), fields=given)


def _field(path: str, convert: Callable[[Any], Any], value: Any) -> Any:
    """Converts a field, and names it in an error or a loss."""
    losses = so_far()
    before = len(losses)
    try:
        return convert(value)
    except Mismatch as e:
        raise e.within(path) from None
    finally:
        if len(losses) > before:
            losses[before:] = [loss._replace(path=path + loss.path) for loss in losses[before:]]


def _check_unsent(owner: Any, field: dataclasses.Field[Any], runs_code: bool) -> None:
    """Reports an init=False field, unless the receiver is known to get its value anyway.

    Only a trial could tell what a constructor or a factory computes, and they may have effects.
    """
    value, default = getattr(owner, field.name, dataclasses.MISSING), field.default
    factory: Any = field.default_factory
    if factory in _MUTABLE:
        default, factory = factory(), dataclasses.MISSING
    computed = runs_code or factory is not dataclasses.MISSING
    if is_opaque(value) if computed else recreated(value, default):
        return
    if not is_scratch(field):
        note(
            "a field with init=False is not sent, so the receiver initializes it again: "
            "if that is intended, add compare=False",
            "." + field.name,
        )
    elif not computed:
        warn_once(f"{type(owner).__name__}.{field.name} has init=False, so its value is not sent")


def _construct_and_compare(kind: Any, values: dict[str, Any]) -> Any:
    """Reports the fields that a constructor changes, as it may have done at the sender already."""
    sent = {name: _snapshot(value) for name, value in values.items()}
    made = kind(**values)
    for name, value in sent.items():
        if not same(getattr(made, name, None), value):
            note(f"{kind.__name__}'s constructor changes the value that was sent", "." + name)
    return made


def _snapshot(value: Any) -> Any:
    """Copies the built-in containers. Unlike deepcopy, it runs none of the application's code."""
    if type(value) is dict:
        return {key: _snapshot(item) for key, item in value.items()}
    return type(value)(map(_snapshot, value)) if type(value) in _MUTABLE else value


def has_own_constructor(kind: Any) -> bool:
    """Whether creating an instance runs code that may do more than store the arguments."""
    if issubclass(kind, tuple):
        return "_fields" not in vars(kind)
    source = getattr(getattr(kind.__init__, "__code__", None), "co_filename", "")
    hooks = hasattr(kind, "__post_init__") or any(
        isinstance(f.type, dataclasses.InitVar) or "InitVar" in str(f.type)
        for f in getattr(kind, "__dataclass_fields__", {}).values()
    )
    return hooks or not source.startswith("<string")


def _in_other_case(
    doc: dict[str, Any], wanted: Mapping[str, Converter], known: Collection[str]
) -> dict[str, Any]:
    """Decodes the missing fields that the object has in another case, as Go would read them."""
    pairs = misspelled([n for n in wanted if n not in doc], [m for m in doc if m not in known])
    candidates = collections.Counter(name for name, _ in pairs)
    found = {}
    for name, member in pairs:
        if name.casefold() == member.casefold() and candidates[name] == 1:
            with contextlib.suppress(Mismatch):  # a member of another type means something else
                found[name] = _field("." + name, wanted[name].decode, doc[member])
        if name not in found:
            note_misnamed(member, name)
    return found


def misspelled(missing: Collection[str], unknown: Collection[str]) -> list[tuple[str, str]]:
    """The pairs of a field and a member whose names differ only in style, as user_id and UserID."""
    if not (missing and unknown):
        return []
    names = {_bare(name): name for name in missing}
    return [(names[_bare(member)], member) for member in unknown if _bare(member) in names]


def note_misnamed(member: str, name: str) -> None:
    problem = f"the member {member!r:.80} is not read as the field {name!r}: rename one of them"
    note(problem, misread=True)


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
        if not isinstance(value, dict):
            raise expected(kind.__name__, value)
        if not all(isinstance(key, str) for key in value):
            note(f"a key of {kind.__name__} would arrive as str")
        if missing := required - value.keys():
            raise Mismatch(f"{kind.__name__} lacks {', '.join(sorted(missing))}")
        return {
            n: _field(f"[{n!r}]", fields.get(n, plain).way(decoding), v) for n, v in value.items()
        }

    names, parts = tuple(fields), tuple(fields.values())
    return Converter(
        lambda v: either(v, False), lambda v: either(v, True), "typed dict", names, parts
    )
