"""JSON forms of lists, sets, tuples, dicts and unions, built from those of their parts."""

from __future__ import annotations

import contextvars
import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from ._equality import same
from ._scalars import SCALARS, Converter, Mismatch, expected

# While a union tries its members: the iterators that one of them has consumed, with their items.
_consumed: contextvars.ContextVar[dict[int, tuple[object, list[Any]]]] = contextvars.ContextVar(
    "consumed"
)


def at(part: str, convert: Callable[[Any], Any], value: Any) -> Any:
    """Converts a part of a larger value."""
    try:
        return convert(value)
    except Mismatch as e:
        raise e.within(part) from None


def _each(convert: Callable[[Any], Any], items: Iterable[Any]) -> list[Any]:
    done: list[Any] = []
    try:
        for item in items:
            done.append(convert(item))
    except Mismatch as e:
        raise e.within(f"[{len(done)}]") from None
    return done


def _items(value: object) -> Iterable[Any]:
    if isinstance(value, (str, bytes, Mapping)) or not isinstance(value, Iterable):
        raise expected("a list", value)
    if isinstance(value, Iterator) and (consumed := _consumed.get(None)) is not None:
        return consumed.setdefault(id(value), (value, list(value)))[1]
    return value


def collection(kind: type, item: Converter) -> Converter:
    """A list, set or tuple of any length."""

    def encode(value: Any) -> list[Any]:
        items = _each(item.encode, _items(value))
        if isinstance(value, (set, frozenset)):
            # Set order differs between processes, and idempotency keys compare inputs.
            items.sort(key=json.dumps)
        return items

    def decode(doc: Any) -> Any:
        # Go writes an empty slice as null.
        return kind(() if doc is None else _each(item.decode, _items(doc)))

    return Converter(encode, decode, "list", kind, (item,))


def fixed_tuple(parts: Sequence[Converter]) -> Converter:
    def convert(value: Any, decoding: bool) -> list[Any]:
        if not isinstance(value, (list, tuple)) or len(value) != len(parts):
            raise expected(f"a tuple of {len(parts)}", value)
        return [at(f"[{i}]", part.way(decoding), value[i]) for i, part in enumerate(parts)]

    return Converter(
        lambda v: convert(v, False), lambda v: tuple(convert(v, True)), "tuple", tuple, tuple(parts)
    )


def mapping(kind: type, key: Converter, item: Converter) -> Converter:
    """A dict. Keys that are not strings in JSON, such as integers, are written as their text."""

    def decode_key(text: str) -> Any:
        try:
            return key.decode(text)
        except Mismatch as mismatch:
            try:
                return key.decode(json.loads(text))
            except ValueError:
                raise mismatch from None

    def encode_key(value: Any) -> str:
        doc = key.encode(value)
        if isinstance(doc, str):
            return doc
        text = json.dumps(doc)
        if not same(decode_key(text), value):
            raise Mismatch(
                f"a key of type {type(value).__name__} needs a hint such as dict[int, V]"
            )
        return text

    def convert(value: Any, of_key: Callable[[Any], Any], of_item: Callable[[Any], Any]) -> Any:
        if not isinstance(value, Mapping):
            raise expected("a dict", value)
        done = {of_key(k): at(f"[{k!r:.40}]", of_item, v) for k, v in value.items()}
        if len(done) != len(value):
            raise Mismatch("two keys have the same form in JSON")
        return done

    return Converter(
        lambda v: convert(v, encode_key, item.encode),
        lambda v: kind(() if v is None else convert(v, decode_key, item.decode)),
        "dict",
        parts=(key, item),
    )


def optional(inner: Converter) -> Converter:
    def encode(value: Any) -> Any:
        if value is None:
            return None
        if (doc := inner.encode(value)) is None:
            raise Mismatch(f"this {type(value).__name__} would arrive as None")
        return doc

    parts = (SCALARS[type(None)], inner)
    return Converter(encode, lambda v: None if v is None else inner.decode(v), "union", None, parts)


def union(name: str, members: Sequence[Converter]) -> Converter:
    """One of several types. JSON has no type tags, so a value must identify its member."""

    def choose(doc: Any) -> tuple[Converter, Any]:
        """Prefers the member that loses least, such as the dataclass that has all the fields."""
        lossy = []
        for member in members:
            try:
                value = member.decode(doc)
                again = member.encode(value)
            except Mismatch:
                continue
            if again == doc and isinstance(again, float) == isinstance(doc, float):
                return member, value
            lossy.append(((again == doc, _members_kept(doc, again)), member, value))
        if not lossy:
            raise expected(name, doc)
        return max(lossy, key=lambda candidate: candidate[0])[1:]

    def identify(value: Any) -> Any:
        problem, converted, has_member = expected(name, value), [], False
        for member in members:
            try:
                doc = member.encode(value)
            except Mismatch:
                continue
            chosen, arrives = choose(doc)
            if same(arrives, value):
                return doc
            if chosen is member:  # as for a generator in place of a list
                converted.append(doc)
                continue
            has_member = has_member or same(member.decode(doc), value)
            problem = Mismatch(
                f"{name} is ambiguous in JSON: this {type(value).__name__} would arrive as "
                f"{type(arrives).__name__}; use one type, or add a Literal field to each class"
            )
        if converted and not has_member:
            return converted[0]
        raise problem

    def encode(value: Any) -> Any:
        token = _consumed.set(_consumed.get({}))
        try:
            return identify(value)
        finally:
            _consumed.reset(token)

    return Converter(encode, lambda doc: choose(doc)[1], "union", None, tuple(members))


def _members_kept(doc: Any, again: Any) -> int:
    if not (isinstance(doc, dict) and isinstance(again, dict)):
        return 0
    return len({name.casefold() for name in doc} & {name.casefold() for name in again})
