"""Converts values to and from plain JSON, as directed by their type hints."""

from __future__ import annotations

import collections
import dataclasses
import enum
import functools
import types
import typing
from collections import abc
from collections.abc import Callable, Mapping
from typing import Any

from ._containers import collection, fixed_tuple, mapping, optional, union
from ._equality import is_model, same
from ._errors import BadArguments
from ._losses import Loss, collect, note
from ._models import model
from ._numbers import with_floats
from ._records import record, typed_dict
from ._scalars import SCALARS, Converter, Mismatch, scalar

_COLLECTIONS: dict[Any, type] = {
    **{kind: kind for kind in (list, set, frozenset, collections.deque)},
    **dict.fromkeys((abc.Sequence, abc.MutableSequence, abc.Collection, abc.Iterable), list),
    **dict.fromkeys((abc.Set, abc.MutableSet), set),
}
_MAPPINGS: dict[Any, type] = {
    **dict.fromkeys((dict, abc.Mapping, abc.MutableMapping), dict),
    collections.OrderedDict: collections.OrderedDict,
}
_Variables = Mapping[Any, Converter]  # the type arguments of a generic class


def convert(what: str, direction: Callable[[Any], Any], value: Any) -> Any:
    """Applies a converter's encode or decode, and names the value in its error."""
    losses: list[Loss] = []
    try:
        converted = collect(losses, direction, value)
    except Mismatch as e:
        # A field may be missing because its member has another name.
        cause = f"; {losses[-1].problem}" if losses and losses[-1].misread else ""
        raise BadArguments(f"{what}{e.path}: {e}{cause}") from None
    except RecursionError:
        raise BadArguments(f"{what} is nested too deeply, or contains itself") from None
    if losses:
        raise BadArguments(f"{what}{losses[0].path}: {losses[0].problem}")
    return converted


def _plain(value: Any) -> Any:
    """Without a hint the receiver could not restore anything but JSON's own types."""
    if isinstance(value, dict):
        return _PLAIN_DICT.encode(value)
    if isinstance(value, (list, tuple)):
        return _PLAIN_LIST.encode(value)
    if isinstance(value, float):
        return SCALARS[float].encode(value)
    if value is None or isinstance(value, (str, int)):
        return value
    raise Mismatch(f"{type(value).__name__} is not a JSON type: add a type hint for it")


PLAIN = Converter(_plain, with_floats, "any", keeps=frozenset([type(None), bool, int, str]))
_PLAIN_LIST = collection(list, PLAIN)
_PLAIN_DICT = mapping(dict, PLAIN, PLAIN)


def lazy(hint: Callable[[], Any], variables: _Variables | None = None) -> Converter:
    """Resolves a hint at first use, because it may refer to itself or to a later class."""

    @functools.cache
    def resolved() -> Converter:
        try:
            return converter(hint(), variables)
        except NameError as e:
            raise Mismatch(f"its type hint must be importable at run time: {e}") from None

    return Converter(
        lambda v: resolved().encode(v), lambda v: resolved().decode(v), "lazy", resolved
    )


def converter(hint: Any, variables: _Variables | None = None) -> Converter:
    """The converter of a type hint. That of an unsupported type fails when it is used."""
    made = _converter(hint, variables or {})
    return made if variables else made._replace(hint=hint)


def _converter(hint: Any, variables: _Variables) -> Converter:
    kind, args = typing.get_origin(hint) or hint, typing.get_args(hint)
    if hint is Any or hint is object:
        return PLAIN
    if isinstance(hint, typing.TypeVar):
        return variables.get(hint, PLAIN)
    if kind is typing.Literal:
        return _choice(str(hint), args)
    if kind is typing.Annotated or getattr(kind, "_name", "") in ("Required", "NotRequired"):
        return converter(args[0], variables)
    if hasattr(hint, "__supertype__"):  # NewType
        return converter(hint.__supertype__, variables)
    if kind in (typing.Union, types.UnionType):
        members = [converter(a, variables) for a in args if a is not type(None)]
        inner = members[0] if len(members) == 1 else union(str(hint), members)
        return optional(inner) if len(members) < len(args) else inner
    if hint is None or kind in SCALARS:
        return SCALARS[type(None) if hint is None else kind]

    parts = [converter(a, variables) for a in args if a is not ...]
    if kind is tuple:
        fixed = args and ... not in args
        return fixed_tuple(parts) if fixed else collection(tuple, parts[0] if parts else PLAIN)
    if kind in _COLLECTIONS:
        return collection(_COLLECTIONS[kind], parts[0] if parts else PLAIN)
    if kind in _MAPPINGS:
        return mapping(_MAPPINGS[kind], *(parts or (PLAIN, PLAIN)))
    return _class(kind, dict(zip(getattr(kind, "__parameters__", ()), parts, strict=False)))


def _class(kind: Any, variables: _Variables) -> Converter:
    if type(kind).__name__ == "TypeAliasType":
        return lazy(lambda: kind.__value__, variables)
    if isinstance(kind, type):
        if issubclass(kind, enum.Enum):
            return _enum(kind)
        if is_model(kind):
            return model(kind)
        if dataclasses.is_dataclass(kind):
            names = [f.name for f in dataclasses.fields(kind)]
            return record(kind, _fields(kind, names, variables), variables.values())
        if issubclass(kind, tuple) and hasattr(kind, "_fields"):
            return record(kind, _fields(kind, list(kind._fields), variables), variables.values())
        if hasattr(kind, "__required_keys__"):
            return typed_dict(kind, _fields(kind, list(kind.__annotations__), variables), PLAIN)

    def unsupported(_: Any) -> Any:
        name = getattr(kind, "__name__", kind)
        raise Mismatch(f"{name} has no JSON form: pass an ID, a dataclass or a pydantic model")

    return Converter(unsupported, unsupported)


def _choice(name: str, allowed: tuple[Any, ...]) -> Converter:
    pairs = [(a, a.value if isinstance(a, enum.Enum) else a) for a in allowed]

    def find(value: Any, side: int) -> Any:
        for pair in pairs:
            if type(pair[side]) is type(value) and pair[side] == value:
                return pair[1 - side]
        raise Mismatch(f"the value is not in {name}")

    def encode(value: Any) -> Any:
        doc = find(value, 0)
        if find(doc, 1) != value:
            note(f"two values of {name} have the same form in JSON")
        return doc

    return scalar(Converter(encode, lambda v: find(v, 1)), *allowed)


def _enum(kind: type[enum.Enum]) -> Converter:
    def member(value: Any) -> enum.Enum:
        try:
            return kind(value)
        except (ValueError, TypeError):
            raise Mismatch(f"the value is not a member of {kind.__name__}") from None

    def decode(doc: Any) -> enum.Enum:
        if isinstance(doc, list):  # its value may be a list or a tuple, at any depth
            return member(next((m for m in kind if same(m.value, doc)), doc))
        return member(doc)

    def encode(value: Any) -> Any:
        # Django's TextChoices fields hold the member's value rather than the member.
        sent = decode(value)
        doc = _plain(sent.value)
        if isinstance(doc, (list, dict)) and decode(doc) is not sent:
            note(f"two members of {kind.__name__} have the same form in JSON")
        return doc

    return scalar(Converter(encode, decode), *kind)


def _fields(kind: Any, names: list[str], variables: _Variables) -> dict[str, Converter]:
    def hint(name: str) -> Any:
        return typing.get_type_hints(kind, localns={kind.__name__: kind}).get(name, Any)

    return {name: lazy(functools.partial(hint, name), variables) for name in names}
