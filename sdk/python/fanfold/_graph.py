"""Tasks, and workflows of them."""

from __future__ import annotations

import inspect
import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Generic, Optional, TypeVar, Union, overload

from ._errors import Invalid, TooLarge
from ._values import Span, count, document, millis, name

In = TypeVar("In")
Out = TypeVar("Out")

_GRAPH_MAX = 1 << 20


@dataclass(frozen=True)
class Retry:
    """How often, and when, a failed task runs again. What is None is the engine's default."""

    attempts: Optional[int] = None  # with the first one; 25
    first: Optional[Span] = None  # wait after the first failure; 15 s
    factor: Optional[float] = None  # by which the wait grows; 2
    cap: Optional[Span] = None  # of one wait; a day
    deadline: Optional[Span] = None  # no attempt begins later than this after the first
    permanent_on: Sequence[str] = ()  # types of exceptions after which there is no other attempt
    discard_on: Sequence[str] = ()  # types of exceptions that say that the task is not wanted any more

    def _json(self) -> dict[str, Any]:
        o: dict[str, Any] = {}
        if self.attempts is not None:
            o["max_attempts"] = count(self.attempts, 1, 10_000, "attempts")
        if self.first is not None:
            o["first_ms"] = max(1, millis(self.first, "first"))
        if self.factor is not None:
            if not 1 <= self.factor <= 1000:
                raise Invalid(f"factor {self.factor!r} is not between 1 and 1,000")
            o["factor_milli"] = round(self.factor * 1000)
        if self.cap is not None:
            o["cap_ms"] = max(1, millis(self.cap, "cap"))
        if self.deadline is not None:
            o["deadline_ms"] = max(1, millis(self.deadline, "deadline"))
        for key, types in (("permanent_on", self.permanent_on), ("discard_on", self.discard_on)):
            if isinstance(types, str) or len(types) > 100:
                raise Invalid(f"{key} must be a list of at most 100 type names")
            if types:
                o[key] = [str(t) for t in types]
        return o


@dataclass(frozen=True)
class Task(Generic[In, Out]):
    """A named task, with the options of its steps. With a function a worker can run it."""

    name: str
    run: Optional[Callable[[In], Out]] = None
    queue: str = ""
    priority: Optional[int] = None  # 0 goes first, 9 last; 5
    timeout: Optional[Span] = None  # of one attempt
    retry: Retry = Retry()

    def __call__(self, value: In) -> Out:
        if self.run is None:
            raise Invalid(f"task {self.name} is declared without a function")
        return self.run(value)


def _options(task: Task[Any, Any]) -> dict[str, Any]:
    o: dict[str, Any] = {}
    if task.queue:
        o["queue"] = name(task.queue, "queue")
    if task.priority is not None:
        o["priority"] = count(task.priority, 0, 9, "priority") + 1
    if task.timeout is not None:
        o["timeout_ms"] = max(1, millis(task.timeout, "timeout"))
    retry = task.retry._json()
    if retry:
        o["retry"] = retry
    return o


@overload
def task(function: Callable[[In], Out], /) -> Task[In, Out]: ...
@overload
def task(
    task_name: str = "", /, *, queue: str = "", priority: Optional[int] = None, timeout: Optional[Span] = None, retry: Retry = Retry()
) -> Callable[[Callable[[In], Out]], Task[In, Out]]: ...
def task(
    given: Any = "", /, *, queue: str = "", priority: Optional[int] = None, timeout: Optional[Span] = None, retry: Retry = Retry()
) -> Any:
    """Makes a task of a function: @task, or @task("name", queue=..., retry=...). It takes one value and returns one, as JSON has them."""

    def make(function: Callable[[In], Out]) -> Task[In, Out]:
        if inspect.iscoroutinefunction(function):
            raise Invalid(f"{function.__name__} is a coroutine: a task must be a plain function, which may call asyncio.run")
        made = Task(name(named or function.__name__, "task"), function, queue, priority, timeout, retry)
        _options(made)  # says now what is wrong with them
        return made

    named = "" if callable(given) else given
    return make(given) if callable(given) else make


@dataclass(frozen=True)
class Step:
    """A value of a workflow that there is not yet: its input, or what a step returns."""

    _expr: dict[str, Any]

    def chunks(self, size: int) -> Step:
        """This list, cut into lists of so many items."""
        return Step({"op": "chunk", "of": self._expr, "n": count(size, 1, 1_000_000, "size")})

    def flat(self) -> Step:
        """This list of lists as one list."""
        return Step({"op": "flatten", "of": self._expr})

    def __getitem__(self, key: Union[str, int]) -> Step:
        """A part of this value: value["customer"]["id"], list[0]."""
        of, at = (self._expr["of"], self._expr["at"]) if self._expr["op"] == "pick" else (self._expr, "")
        return Step({"op": "pick", "of": of, "at": at + "/" + str(key).replace("~", "~0").replace("/", "~1")})

    def __iter__(self) -> Any:
        raise Invalid("a step's result is not available while the workflow is built: use map to process its items")

    def is_(self, *values: Scalar) -> Condition:
        """Holds if this value is one of these: texts, numbers, True, False or None. For `when`."""
        return Condition({"of": self._expr, "is": _scalars(values)})

    def is_not(self, *values: Scalar) -> Condition:
        return Condition({"of": self._expr, "is": _scalars(values), "not": True})


Scalar = Union[str, int, float, bool, None]


@dataclass(frozen=True)
class Condition:
    """What Step.is_ and is_not make, for `when`."""

    _json: dict[str, Any]


def _scalars(values: Sequence[Any]) -> list[Any]:
    if not values or not all(v is None or isinstance(v, (str, int, float)) for v in values):
        raise Invalid("a condition must compare with one or more strings, numbers, True, False or None")
    return list(values)


def _expr(value: Any) -> dict[str, Any]:
    """What the engine computes a value from: a Step, a dict with some inside, or a constant."""
    if isinstance(value, Step):
        return value._expr
    if isinstance(value, dict) and _has_step(value):
        return {"op": "object", "fields": [{"name": str(k), "of": _expr(v)} for k, v in value.items()]}
    if _has_step(value):
        raise Invalid("a list cannot contain a step's result: use a dict")
    return {"op": "const", "value": json.loads(document(value, "a constant"))}


def _has_step(value: Any) -> bool:
    if isinstance(value, dict):
        return any(_has_step(v) for v in value.values())
    if isinstance(value, (list, tuple)):
        return any(_has_step(v) for v in value)
    return isinstance(value, Step)


def _after(made: dict[str, Any], after: Sequence[Step]) -> dict[str, Any]:
    if any(s._expr["op"] != "step" for s in after):
        raise Invalid("after takes the results of steps")
    return {**made, "after": [s._expr["step"] for s in after]} if after else made


def _conditions(when: Sequence[Condition]) -> list[dict[str, Any]]:
    if isinstance(when, Condition) or not all(isinstance(c, Condition) for c in when):
        raise Invalid("when takes a list of conditions: [value.is_(True)]")
    return [c._json for c in when]


AnyTask = Union[str, Task[Any, Any]]


def _undo(task: Optional[AnyTask]) -> dict[str, Any]:
    """What a step says of the task that undoes it."""
    if task is None:
        return {}
    if isinstance(task, str):
        return {"undo": {"task": name(task, "task")}}
    options = _options(task)
    return {"undo": {"task": task.name, **({"options": options} if options else {})}}


class Workflow:
    """A graph of tasks. The job's result is what `returns` was given, or the last step's."""

    def __init__(self, workflow_name: str) -> None:
        self.name = name(workflow_name, "workflow")
        self.input = Step({"op": "input"})
        self._steps: list[dict[str, Any]] = []
        self._output: Optional[dict[str, Any]] = None
        self._again: Optional[dict[str, Any]] = None

    def step(
        self,
        task: AnyTask,
        value: Any = None,
        *,
        as_name: str = "",
        after: Sequence[Step] = (),
        when: Sequence[Condition] = (),
        delay: Optional[Span] = None,
        until: Optional[Step] = None,
        undo: Optional[AnyTask] = None,
    ) -> Step:
        """Runs a task once, with a value that may be or hold what other steps return.

        when: conditions that all have to hold, else the step is passed over, as is what needs it; first takes what is there
        delay: how long it waits once what it needs is done; until: a date to wait for, in the input or a result, as datetime.isoformat() writes it
        undo: the task that undoes it when the job fails, is canceled or runs out of time. It is given {"in": ..., "out": ..., "key": ...}: what this one
            was given, what it returned (None: nobody knows how it ended), and its current().key
        """
        options: dict[str, Any] = {}
        if delay is not None:
            options["delay_ms"] = millis(delay, "delay")
        more = _undo(undo)
        if when:
            more["when"] = _conditions(when)
        if until is not None:
            more["until"] = _expr(until)
        return self._add("task", task, value, as_name, after, options, more)

    def first(self, *values: Step) -> Step:
        """The first of these values whose steps were not passed over."""
        return Step({"op": "first", "any": [_expr(v) for v in values]})

    def some(self, count_: int, values: Sequence[Step], *, as_name: str = "", let_run: bool = False) -> Step:
        """Goes on as soon as so many of the values are there, with {"values": [...], "of": [their places, from 0]}. What nobody needs then is canceled, unless let_run."""
        options: dict[str, Any] = {"need": count(count_, 1, len(values), "count")}
        if let_run:
            options["let_run"] = True
        return self._put(as_name, "some", {"kind": "some", "task": "", "input": self.first(*values)._expr, "options": options})

    def signal(
        self, signal: str, *, after: Sequence[Step] = (), about: Any = None, within: Optional[Span] = None, fail: bool = False, as_name: str = ""
    ) -> Step:
        """Waits for a signal, without a worker: {"value": ..., "by": ..., "at": ...}, or "timed_out" after `within`; with `fail` the job fails then.

        about: what the signal is about, such as the number of an order, for senders who do not know the job
        """
        options: dict[str, Any] = {}
        if within is not None:
            options["within_ms"] = max(1, millis(within, "within"))
        if fail:
            options["late_fails"] = True
        value: Any = None
        if about is not None:
            value, options["subject"] = {"about": about}, "/about"
        made = {"kind": "signal", "task": name(signal, "signal"), "input": _expr(value), "options": options}
        return self._put(as_name, signal, _after(made, after))

    def job(self, workflow: Workflow, value: Any = None, *, as_name: str = "", after: Sequence[Step] = (), detached: bool = False) -> Step:
        """Runs a workflow as a job of its own, and returns its result. detached: it goes on when this job ends early."""
        return self._job("job", workflow, value, as_name, after, {"detached": True} if detached else {})

    def jobs(
        self, workflow: Workflow, items: Any, *, as_name: str = "", after: Sequence[Step] = (), max_parallel: Optional[int] = None
    ) -> Step:
        """Runs a job of its own for each item of a list, and returns the list of results."""
        options = {} if max_parallel is None else {"max_parallel": count(max_parallel, 1, 10_000, "max_parallel")}
        return self._job("jobs", workflow, items, as_name, after, options)

    def expand(self, task: AnyTask, value: Any = None, *, as_name: str = "") -> Step:
        """Runs the steps that a task plans: it returns `workflow.plan(value)`."""
        planned = self.step(task, value)
        return self._put(as_name, planned._expr["step"] + ".steps", {"kind": "expand", "task": "", "input": planned._expr})

    def plan(self, value: Any = None) -> dict[str, Any]:
        """This workflow with its input, for a task to return to `expand`."""
        return {"graph": json.loads(self._graph()), "input": value}

    def again(self, value: Any, *, when: Sequence[Condition] = ()) -> None:
        """Has the job start itself anew with a value when its steps are done, if the conditions hold."""
        self._again = {"input": _expr(value)}
        if when:
            self._again["when"] = _conditions(when)

    def map(
        self,
        task: AnyTask,
        items: Any,
        *,
        as_name: str = "",
        after: Sequence[Step] = (),
        max_parallel: Optional[int] = None,
        tolerate: int = 0,
        need: Optional[int] = None,
        undo: Optional[AnyTask] = None,
    ) -> Step:
        """Runs a task for each item of a list, and returns the list of results.

        tolerate: up to so many items may fail without failing the job: they are missing there
        need: it ends early, with so many results
        undo: as in step, for each item that was begun
        """
        options: dict[str, Any] = {}
        if max_parallel is not None:
            options["max_parallel"] = count(max_parallel, 1, 10_000, "max_parallel")
        if tolerate:
            options["tolerate"] = count(tolerate, 0, 1 << 40, "tolerate")
        if need is not None:
            options["need"] = count(need, 1, 1 << 40, "need")
        return self._add("map", task, items, as_name, after, options, _undo(undo))

    def returns(self, value: Any) -> None:
        self._output = _expr(value)

    def _add(
        self, kind: str, task: AnyTask, value: Any, as_name: str, after: Sequence[Step], options: dict[str, Any], more: Optional[dict[str, Any]] = None
    ) -> Step:
        if isinstance(task, str):
            task = Task(name(task, "task"))
        made = {"kind": kind, "task": task.name, "input": _expr(value), "options": {**_options(task), **options}, **(more or {})}
        return self._put(as_name, task.name, _after(made, after))

    def _job(self, kind: str, workflow: Workflow, value: Any, as_name: str, after: Sequence[Step], options: dict[str, Any]) -> Step:
        made = {"kind": kind, "task": workflow.name, "graph": json.loads(workflow._graph()), "input": _expr(value), "options": options}
        return self._put(as_name, workflow.name, _after(made, after))

    def _put(self, as_name: str, usual: str, made: dict[str, Any]) -> Step:
        """Adds a step, under a name that no other has."""
        taken = {s["name"] for s in self._steps}
        step = name(as_name, "step") if as_name else usual
        n = 1
        while not as_name and step in taken:
            n += 1
            step = f"{usual}-{n}"
        if step in taken:
            raise Invalid(f"workflow {self.name} has two steps named {step}")
        if not made.get("options"):
            made.pop("options", None)
        self._steps.append({"name": step, **made})
        return Step({"op": "step", "step": step})

    def _graph(self) -> bytes:
        if not self._steps:
            raise Invalid(f"workflow {self.name} has no steps")
        output = self._output or {"op": "step", "step": self._steps[-1]["name"]}
        whole = {"v": 1, "name": self.name, "steps": self._steps, "output": output}
        if self._again:
            whole["again"] = self._again
        graph = document(whole, "the graph")
        if len(graph) > _GRAPH_MAX:
            raise TooLarge(f"the graph of {self.name} has {len(graph)} bytes, the limit is {_GRAPH_MAX}: use a map instead of one step per item")
        return graph


def graph_of(unit: Union[AnyTask, Workflow]) -> bytes:
    if isinstance(unit, Workflow):
        return unit._graph()
    single = Workflow(unit if isinstance(unit, str) else unit.name)
    single.step(unit, single.input)
    return single._graph()
