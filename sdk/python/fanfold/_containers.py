"""JSON forms of lists, sets, tuples, dicts and unions, built from those of their parts."""

from __future__ import annotations

import contextlib
import contextvars
import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from ._equality import same
from ._losses import Loss, collect, note, so_far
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


def _each(convert: Callable[[Any], Any], keeps: frozenset[type], items: Iterable[Any]) -> list[Any]:
    done: list[Any] = []
    try:
        for item in items:
            done.append(item if type(item) in keeps else convert(item))
    except Mismatch as e:
        raise e.within(f"[{len(done)}]") from None
    return done


def _items(value: object) -> Iterable[Any]:
    if type(value) is list:  # checks against abstract classes are slow
        return value
    if isinstance(value, (str, bytes, Mapping)) or not isinstance(value, Iterable):
        raise expected("a list", value)
    if isinstance(value, Iterator) and (consumed := _consumed.get(None)) is not None:
        return consumed.setdefault(id(value), (value, list(value)))[1]
    return value


def collection(kind: type, item: Converter) -> Converter:
    """A list, set or tuple of any length."""

    def encode(value: Any) -> list[Any]:
        items = _each(item.encode, item.keeps, _items(value))
        if isinstance(value, (set, frozenset)):
            # Set order differs between processes, and idempotency keys compare inputs.
            items.sort(key=json.dumps)
        return items

    def decode(doc: Any) -> Any:
        # Go writes an empty slice as null.
        return kind(() if doc is None else _each(item.decode, item.keeps, _items(doc)))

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

    kept_keys = key.keeps & {str}
    kept_items = item.keeps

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
        if not same(arrives := decode_key(text), value):
            what = f"a key of type {type(value).__name__}"
            if arrives != value:
                raise Mismatch(f"{what} needs a hint such as dict[int, V]")
            note(f"{what} would arrive changed")
        return text

    def convert(value: Any, of_key: Callable[[Any], Any], of_item: Callable[[Any], Any]) -> Any:
        if not isinstance(value, (dict, Mapping)):  # dict is found much faster
            raise expected("a dict", value)
        done = {}
        for k, v in value.items():
            name = k if type(k) in kept_keys else of_key(k)
            try:
                done[name] = v if type(v) in kept_items else of_item(v)
            except Mismatch as e:
                raise e.within(f"[{k!r:.40}]") from None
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
            note(f"this {type(value).__name__} would arrive as None")
        return doc

    parts = (SCALARS[type(None)], inner)
    return Converter(encode, lambda v: None if v is None else inner.decode(v), "union", None, parts)


def union(name: str, members: Sequence[Converter]) -> Converter:
    """One of several types. JSON has no type tags, so a value must identify its member."""

    def choose(doc: Any) -> tuple[Converter, Any, list[Loss]]:
        """Prefers the member that loses least, such as the dataclass that has all the fields."""
        lossy = []
        for member in members:
            losses: list[Loss] = []
            try:
                value = collect(losses, member.decode, doc)
                again = collect([], member.encode, value)
            except Mismatch:
                continue
            if again == doc and isinstance(again, float) == isinstance(doc, float):
                return member, value, losses
            fits = not any(loss.misread for loss in losses)
            lossy.append(((again == doc, _members_kept(doc, again), fits), member, value, losses))
        if not lossy:
            raise expected(name, doc)
        return max(lossy, key=lambda candidate: candidate[0])[1:]

    def ambiguous(value: Any, arrives: Any) -> str:
        return (
            f"{name} is ambiguous in JSON: this {type(value).__name__} would arrive as "
            f"{type(arrives).__name__}; use one type, or add a Literal field to each class"
        )

    def identify(value: Any) -> tuple[Any, list[Loss]]:
        changed, has_member = [], False
        for member in members:
            losses: list[Loss] = []
            try:
                doc = collect(losses, member.encode, value)
            except Mismatch:
                continue
            chosen, arrives, _ = choose(doc)
            if same(arrives, value):
                return doc, []
            changed.append((chosen is member, arrives, doc, losses))
            if chosen is not member and not has_member:
                with contextlib.suppress(Mismatch):
                    has_member = same(collect([], member.decode, doc), value)
        for converted, _, doc, losses in changed:
            if converted and not has_member:  # as for a generator in place of a list
                return doc, losses
        for converted, arrives, doc, losses in changed:
            if converted or arrives == value:
                return doc, [*losses, Loss(ambiguous(value, arrives))]
        raise Mismatch(ambiguous(value, changed[-1][1])) if changed else expected(name, value)

    def encode(value: Any) -> Any:
        token = _consumed.set(_consumed.get({}))
        try:
            doc, losses = identify(value)
        finally:
            _consumed.reset(token)
        so_far().extend(losses)
        return doc

    def decode(doc: Any) -> Any:
        _, value, losses = choose(doc)
        so_far().extend(losses)
        return value

    return Converter(encode, decode, "union", None, tuple(members))


def _members_kept(doc: Any, again: Any) -> int:
    if not (isinstance(doc, dict) and isinstance(again, dict)):
        return 0
    return len({name.casefold() for name in doc} & {name.casefold() for name in again})
