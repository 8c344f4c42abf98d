"""Reads the structure of a type hint from its converter."""

from __future__ import annotations

import functools
import re
from collections.abc import Hashable, Mapping
from typing import Any

from ._convert import lazy
from ._equality import is_model
from ._scalars import Converter


def resolved(c: Converter) -> Converter:
    while c.form == "lazy":
        try:
            c = c.of()
        except Exception:  # the hint exists only for the type checker, or only in the worker
            return c._replace(form="unknown")
    return c


def alternatives(c: Converter) -> list[Converter]:
    """The members of a union, or else the type itself."""
    c = resolved(c)
    return [m for part in c.parts for m in alternatives(part)] if c.form == "union" else [c]


def members(c: Converter, reading: bool = False) -> Mapping[str, Converter]:
    """The type of each member that a record or a TypedDict writes to JSON, or reads from it."""
    if c.form == "typed dict":
        return dict(zip(c.of, c.parts, strict=True))
    return _model_members(c.of, reading) if is_model(c.of) else c.fields or {}


@functools.lru_cache(maxsize=1024)
def _model_members(kind: Any, reading: bool) -> Mapping[str, Converter]:
    found = {}
    for name, field in kind.model_fields.items():
        alias = field.validation_alias if reading else field.serialization_alias
        if reading or not field.exclude:
            hint = functools.partial(getattr, field, "annotation")
            found[alias if isinstance(alias, str) else name] = lazy(hint)
    return found


def outline(c: Converter, depth: int = 4) -> Hashable:
    """Identifies a type by its outer levels, so that a walk through recursive classes ends."""
    c = resolved(c)
    if c.form == "scalar":
        return repr(c.parts)
    return c.form, c.of, tuple(outline(part, depth - 1) for part in c.parts if depth)


def spelled(c: Converter) -> str:
    """The hint as a program would write it."""
    c = resolved(c)
    if c.hint is not None:
        text = c.hint.__name__ if type(c.hint) is type else str(c.hint)
        text = re.sub(r"^<\w+ '(.*)'>$", r"\1", text)
        return re.sub(r"(?:[A-Za-z_]\w*\.|<locals>\.)+", "", text)
    if c.form == "typed dict":  # a dict of results
        fields = ", ".join(f"{name!r}: {spelled(part)}" for name, part in members(c).items())
        return f"TypedDict(..., {{{fields}}})"
    if c.form in ("list", "tuple"):  # the results of a map or a group
        return f"list[{' | '.join(dict.fromkeys(map(spelled, c.parts)))}]"
    return "Any"
