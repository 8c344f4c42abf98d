"""Placeholders for the values of a workflow, and the expressions that they stand for."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from typing import Any, NoReturn

from ._errors import Invalid
from ._scalars import Converter
from ._values import count, document

Scalar = str | int | float | bool | None
_MAX_CASES = 1000


def _rejected(use: str, advice: str) -> Callable[..., NoReturn]:
    def reject(*_: Any) -> NoReturn:
        raise Invalid(
            f"a Step has no value while the workflow is built, so it cannot be {use}: {advice}"
        )

    return reject


_BRANCH = "branch with step(..., when=[value.is_(...)]) and join the branches with first(...)"
_COMPUTE = "pass it to a task with step(...) and do that there"


class Step:
    """A value that a job will have later: the workflow's input or the result of a step."""

    def __init__(self, expr: dict[str, Any], workflow: object, of: Converter | None = None) -> None:
        self._expr = expr
        self._workflow = workflow
        self._type = of  # if the value comes from a task with type hints

    def __repr__(self) -> str:
        return f"<Step {self._expr.get('step', self._expr['op'])}>"

    __bool__ = _rejected("tested", _BRANCH)
    __eq__ = __ne__ = _rejected("compared", _BRANCH)
    __hash__ = _rejected("a key or a member of a set", _BRANCH)
    __lt__ = __le__ = __gt__ = __ge__ = _rejected("compared", f"{_COMPUTE}, then {_BRANCH}")
    __str__ = __format__ = _rejected("formatted", _COMPUTE)
    __len__ = __contains__ = _rejected("inspected", _COMPUTE)
    __iter__ = _rejected("iterated", "process its items with map(...)")
    __int__ = __float__ = __index__ = __neg__ = _rejected("a number", _COMPUTE)
    __add__ = __sub__ = __mul__ = __truediv__ = __floordiv__ = __mod__ = _rejected(
        "an operand", _COMPUTE
    )
    __radd__ = __rsub__ = __rmul__ = __rtruediv__ = __rfloordiv__ = __add__

    def chunks(self, size: int) -> Step:
        """This list, split into lists of `size` items."""
        n = count(size, 1, 1_000_000, "size")
        return Step({"op": "chunk", "of": self._expr, "n": n}, self._workflow)

    def flat(self) -> Step:
        """This list of lists, concatenated."""
        return Step({"op": "flatten", "of": self._expr}, self._workflow)

    def __getitem__(self, key: str | int) -> Step:
        """A part of this value, as in value["customer"]["id"] or items[0]; None if it is absent."""
        if isinstance(key, slice):
            _rejected("sliced", f"split it with chunks(n), or {_COMPUTE}")()
        if (
            isinstance(key, bool)
            or not isinstance(key, (str, int))
            or (isinstance(key, int) and key < 0)
        ):
            _rejected(f"indexed with {key!r}", f"use a string or an index from 0, or {_COMPUTE}")()
        picked = self._expr["op"] == "pick"
        of, at = (self._expr["of"], self._expr["at"]) if picked else (self._expr, "")
        at += "/" + str(key).replace("~", "~0").replace("/", "~1")
        return Step({"op": "pick", "of": of, "at": at}, self._workflow)

    def is_(self, *values: Scalar) -> Condition:
        """A condition for `when`: this value equals one of the given ones."""
        return Condition({"of": self._expr, "is": _cases(values)}, self._workflow)

    def is_not(self, *values: Scalar) -> Condition:
        """A condition for `when`: this value equals none of the given ones."""
        return Condition({"of": self._expr, "is": _cases(values), "not": True}, self._workflow)


class Condition:
    """The result of Step.is_ or Step.is_not."""

    def __init__(self, condition: dict[str, Any], workflow: object) -> None:
        self._json = condition
        self._workflow = workflow

    def __bool__(self) -> NoReturn:
        raise Invalid(
            "a condition is evaluated by the job, not by `if`, `and`, `or` or `not`: "
            "pass it as step(..., when=[condition])"
        )


def _cases(values: Sequence[Any]) -> list[Any]:
    if not values or not all(v is None or isinstance(v, (str, int, float)) for v in values):
        raise Invalid(
            "a condition must compare with one or more strings, numbers, True, False or None"
        )
    # The cluster compares numbers as they are written, whereas 1 == 1.0 in Python.
    others: list[float] = [float(v) for v in values if type(v) is int and abs(v) <= 2**53]
    others += [int(v) for v in values if type(v) is float and v.is_integer()]
    return [*values, *others] if len(values) + len(others) <= _MAX_CASES else list(values)


def check_owner(value: Step | Condition, workflow: object) -> None:
    if value._workflow is not workflow:
        raise Invalid(
            "a Step belongs to the workflow that created it: pass it to another one as the "
            "value of job(...) or jobs(...), and read it there from that workflow's input"
        )


def expression(value: Any, workflow: object) -> dict[str, Any]:
    """The expression of a Step, a constant, or a dict of those."""
    if isinstance(value, Step):
        check_owner(value, workflow)
        return value._expr
    if not has_step(value):
        return {"op": "const", "value": json.loads(document(value, "a constant"))}
    if not isinstance(value, dict):
        raise Invalid("a list cannot contain a step's result: use a dict")
    fields = [{"name": str(k), "of": expression(v, workflow)} for k, v in value.items()]
    return {"op": "object", "fields": fields}


def conditions(when: Sequence[Condition], workflow: object) -> list[dict[str, Any]]:
    if isinstance(when, Condition) or not all(isinstance(c, Condition) for c in when):
        raise Invalid("when takes a list of conditions: [value.is_(True)]")
    for condition in when:
        check_owner(condition, workflow)
    return [c._json for c in when]


def step_names(after: Sequence[Step], workflow: object) -> list[str]:
    expressions = [] if isinstance(after, Step) else [expression(s, workflow) for s in after]
    if isinstance(after, Step) or any(e["op"] != "step" for e in expressions):
        raise Invalid("after takes a list of steps")
    return [e["step"] for e in expressions]


def has_step(value: Any) -> bool:
    if isinstance(value, dict):
        return any(has_step(v) for v in value.values())
    if isinstance(value, (list, tuple)):
        return any(has_step(v) for v in value)
    return isinstance(value, Step)
