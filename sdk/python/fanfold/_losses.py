"""Collects what a conversion loses although it succeeds.

A converter cannot raise at once, because a union looks for the member that loses least.
"""

from __future__ import annotations

import contextvars
from collections.abc import Callable
from typing import Any, NamedTuple


class Loss(NamedTuple):
    problem: str  # never includes the value, which may be a secret
    path: str = ""  # of fields only
    misread: bool = False  # the JSON may be meant for another type


_found: contextvars.ContextVar[list[Loss] | None] = contextvars.ContextVar("losses", default=None)


def collect(found: list[Loss], convert: Callable[[Any], Any], value: Any) -> Any:
    """Converts a value. Its losses go to `found` instead of the enclosing conversion."""
    token = _found.set(found)
    try:
        return convert(value)
    finally:
        _found.reset(token)


def note(problem: str, path: str = "", misread: bool = False) -> None:
    so_far().append(Loss(problem, path, misread))


def so_far() -> list[Loss]:
    """The list to which the current conversion appends."""
    found = _found.get()
    return [] if found is None else found
