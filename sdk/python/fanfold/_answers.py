"""The fields with which an operator permits an action that could repeat an effect."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

Steps = Sequence[str]  # a str is one name

# Both functions leave out what is not given, because a node of 0.9 rejects an unknown field.


def answered(**answers: Steps) -> dict[str, Any]:
    """A request's field `answers`."""
    given = {
        answer: [steps] if isinstance(steps, str) else list(steps)
        for answer, steps in answers.items()
        if steps
    }
    return {"answers": given} if given else {}


def forced(force: bool) -> dict[str, Any]:
    """A request's field `force`."""
    return {"force": True} if force else {}
