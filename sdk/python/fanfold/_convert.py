"""Converts values to and from plain JSON, as directed by their type hints."""

from __future__ import annotations

import collections
import dataclasses
import enum
import functools
import json
import types
import typing
from collections import abc
from collections.abc import Callable, Mapping
from typing import Any

from ._containers import at, collection, fixed_tuple, mapping, optional, union
from ._errors import BadArguments
from ._scalars import SCALARS, Converter, Mismatch, expected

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
    try:
        return direction(value)
    except Mismatch as e:
        raise BadArguments(f"{what}{e.path}: {e}") from None
    except RecursionError:
        raise BadArguments(f"{what} is nested too deeply, or contains itself") from None


def _plain(value: Any) -> Any:
    """Without a hint the receiver could not restore anything but JSON's own types."""
    if value is None or isinstance(value, (str, int)):
        return value
    if isinstance(value, float):
        return SCALARS[float].encode(value)
    if isinstance(value, (list, tuple)):
        return _PLAIN_LIST.encode(value)
    if isinstance(value, dict):
        return _PLAIN_DICT.encode(value)
    raise Mismatch(f"{type(value).__name__} is not a JSON type: add a type hint for it")


PLAIN = Converter(_plain, lambda doc: doc)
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

    return Converter(lambda v: resolved().encode(v), lambda v: resolved().decode(v))


def converter(hint: Any, variables: _Variables | None = None) -> Converter:
    """The converter of a type hint. That of an unsupported type fails when it is used."""
    variables = variables or {}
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
        if hasattr(kind, "model_validate_json"):
            return _pydantic(kind)
        if dataclasses.is_dataclass(kind):
            return _record(kind, [f.name for f in dataclasses.fields(kind) if f.init], variables)
        if issubclass(kind, tuple) and hasattr(kind, "_fields"):
            return _record(kind, list(kind._fields), variables)
        if hasattr(kind, "__required_keys__"):
            return _typed_dict(kind, variables)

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

    return Converter(lambda v: find(v, 0), lambda v: find(v, 1))


def _enum(kind: type[enum.Enum]) -> Converter:
    def decode(doc: Any) -> enum.Enum:
        try:
            return kind(tuple(doc) if isinstance(doc, list) else doc)
        except (ValueError, TypeError):
            raise Mismatch(f"the value is not a member of {kind.__name__}") from None

    # Django's TextChoices fields hold the member's value rather than the member.
    return Converter(lambda v: _plain(decode(v).value), decode)


def _pydantic(kind: Any) -> Converter:
    def decode(doc: Any) -> Any:
        try:
            return kind.model_validate_json(json.dumps(doc))
        except ValueError as e:
            raise Mismatch(str(e)) from None

    def encode(value: Any) -> Any:
        if type(value) is not kind:
            raise expected(kind.__name__, value)
        try:
            doc = json.loads(value.model_dump_json(by_alias=True, round_trip=True))
        except ValueError as e:
            raise Mismatch(str(e)) from None
        if decode(doc).model_dump() != value.model_dump():
            raise Mismatch(f"{kind.__name__} changes in JSON, as with a SecretStr or an Any field")
        return doc

    return Converter(encode, decode)


def _fields(kind: Any, names: list[str], variables: _Variables) -> dict[str, Converter]:
    def hint(name: str) -> Any:
        return typing.get_type_hints(kind, localns={kind.__name__: kind}).get(name, Any)

    return {name: lazy(functools.partial(hint, name), variables) for name in names}


def _record(kind: Any, names: list[str], variables: _Variables) -> Converter:
    """A dataclass or named tuple. Unknown fields are ignored, so that senders can add some."""
    fields = _fields(kind, names, variables)

    def encode(value: Any) -> dict[str, Any]:
        if type(value) is not kind:  # a subclass would lose its own fields
            raise expected(kind.__name__, value)
        return {n: at("." + n, c.encode, getattr(value, n)) for n, c in fields.items()}

    def decode(doc: Any) -> Any:
        if not isinstance(doc, dict):
            raise expected(f"{kind.__name__} as an object", doc)
        given = {n: at("." + n, c.decode, doc[n]) for n, c in fields.items() if n in doc}
        try:
            return kind(**given)
        except (TypeError, ValueError) as e:
            raise Mismatch(str(e)) from None

    return Converter(encode, decode)


def _typed_dict(kind: Any, variables: _Variables) -> Converter:
    fields = _fields(kind, list(kind.__annotations__), variables)
    # With postponed annotations, __required_keys__ does not see NotRequired.
    required = {
        n for n in kind.__required_keys__ if "NotRequired[" not in str(kind.__annotations__[n])
    }

    def either(value: Any, direction: int) -> dict[str, Any]:
        if not isinstance(value, dict):
            raise expected(kind.__name__, value)
        if missing := required - value.keys():
            raise Mismatch(f"{kind.__name__} lacks {', '.join(sorted(missing))}")
        return {n: at(f"[{n!r}]", fields.get(n, PLAIN)[direction], v) for n, v in value.items()}

    return Converter(lambda v: either(v, 0), lambda v: either(v, 1))
