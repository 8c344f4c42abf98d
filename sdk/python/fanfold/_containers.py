"""JSON forms of lists, sets, tuples, dicts and unions, built from those of their parts."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from ._scalars import Converter, Mismatch, expected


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
    return value


def collection(kind: type, item: Converter) -> Converter:
    """A list, set or tuple of any length."""

    def encode(value: Any) -> list[Any]:
        items = _each(item.encode, _items(value))
        if isinstance(value, (set, frozenset)):
            # Set order differs between processes, and idempotency keys compare inputs.
            items.sort(key=json.dumps)
        return items

    # Go writes an empty slice as null.
    return Converter(encode, lambda v: kind(() if v is None else _each(item.decode, _items(v))))


def fixed_tuple(parts: Sequence[Converter]) -> Converter:
    def convert(value: Any, direction: int) -> list[Any]:
        if not isinstance(value, (list, tuple)) or len(value) != len(parts):
            raise expected(f"a tuple of {len(parts)}", value)
        return [at(f"[{i}]", part[direction], value[i]) for i, part in enumerate(parts)]

    return Converter(lambda v: convert(v, 0), lambda v: tuple(convert(v, 1)))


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
        if decode_key(text) != value:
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
    )


def optional(inner: Converter) -> Converter:
    return Converter(
        lambda v: None if v is None else inner.encode(v),
        lambda v: None if v is None else inner.decode(v),
    )


def union(name: str, members: Sequence[Converter]) -> Converter:
    """One of several types. JSON has no type tags, so a value must identify its member."""

    def choose(doc: Any) -> tuple[Converter, Any]:
        """Prefers the member that loses nothing, such as the dataclass that has all the fields."""
        lossy = None
        for member in members:
            try:
                value = member.decode(doc)
                again = member.encode(value)
            except Mismatch:
                continue
            if again == doc and isinstance(again, float) == isinstance(doc, float):
                return member, value
            lossy = lossy or (member, value)
        if lossy is None:
            raise expected(name, doc)
        return lossy

    def encode(value: Any) -> Any:
        problem = expected(name, value)
        for member in members:
            try:
                doc = member.encode(value)
            except Mismatch:
                continue
            chosen, arrives = choose(doc)
            if chosen is member or arrives == value:
                return doc
            problem = Mismatch(
                f"{name} is ambiguous in JSON: this {type(value).__name__} would arrive as "
                f"{type(arrives).__name__}; use one type, or add a Literal field to each class"
            )
        raise problem

    return Converter(encode, lambda doc: choose(doc)[1])
