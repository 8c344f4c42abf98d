"""Workflow: builds a graph of tasks."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

from ._containers import collection
from ._errors import Invalid, TooLarge
from ._handover import item_types
from ._step import Condition, Step, conditions, expression, step_names
from ._task import AnyTask, as_task, step_options
from ._values import Span, count, document, millis, name

_GRAPH_MAX = 1 << 20


class Workflow:
    """A graph of tasks. The job's result is the value given to `returns`, or the last step's."""

    def __init__(self, workflow_name: str) -> None:
        self.name = name(workflow_name, "workflow")
        self.input = Step({"op": "input"}, self)
        self._steps: dict[str, dict[str, Any]] = {}
        self._suffixes: dict[str, int] = {}
        self._output: dict[str, Any] | None = None
        self._again: dict[str, Any] | None = None

    def step(
        self,
        task: AnyTask,
        value: Any = None,
        *,
        as_name: str = "",
        after: Sequence[Step] = (),
        when: Sequence[Condition] = (),
        delay: Span | None = None,
        until: Step | None = None,
        undo: AnyTask | None = None,
        undo_uncertain: bool | None = None,
        settled: bool = False,
    ) -> Step:
        """Runs a task once. `value` is a constant, a Step or a dict of those.

        For a task with several parameters, `value` is a dict of its arguments.

        when: conditions that must all hold, or the step and those that use its result are skipped
        delay: time to wait once its dependencies have finished
        until: an ISO 8601 date to wait for, from the input or a result
        undo: the compensation. It receives {"in": ..., "out": ..., "key": ...}: this step's input,
            its result (absent if the outcome is unknown) and its idempotency key.
        undo_uncertain: whether a task that has started without succeeding is compensated too. The
            default is True, but `settled`, `tolerate` and `need` require a choice. Pass False where
            such an effect must stay, as in a quorum write.
        settled: catch a failure. The result is {"value": ...} or {"error": {"type", "message"}}.
        """
        declared = as_task(task)
        if declared._parameters and isinstance(value, Step):
            declared._parameters.check_input(value)
        elif declared._parameters:
            value = declared._parameters.encode_value(value, steps=True)
        options = _flags(settled=settled) | _uncertain(undo, undo_uncertain, continues=settled)
        if delay is not None:
            options["delay_ms"] = millis(delay, "delay")
        more = _compensation(undo)
        if tests := conditions(when, self):
            more["when"] = tests
        if until is not None:
            more["until"] = expression(until, self)
        return self._task("task", declared, value, as_name, after, options, more)

    def map(
        self,
        task: AnyTask,
        items: Any,
        *,
        as_name: str = "",
        after: Sequence[Step] = (),
        max_parallel: int | None = None,
        tolerate: int = 0,
        need: int | None = None,
        undo: AnyTask | None = None,
        undo_uncertain: bool | None = None,
        settled: bool = False,
        run_all: bool = False,
    ) -> Step:
        """Runs a task for each item of a list, and returns the list of results.

        tolerate: this many items may fail; they are left out of the results
        need: finish as soon as there are this many results
        run_all: if an item fails, run the others before failing
        undo, undo_uncertain, settled: as in step, for each item
        """
        parameters = as_task(task)._parameters
        if parameters and isinstance(items, (list, tuple)):
            items = [parameters.encode_value(item, steps=True) for item in items]
        elif parameters and isinstance(items, Step):
            for item in item_types(items._type):
                parameters.check_input(Step(items._expr, self, item))
        options = _parallel(max_parallel) | _flags(settled=settled, run_all=run_all)
        continues = settled or tolerate != 0 or need is not None
        options |= _uncertain(undo, undo_uncertain, continues)
        if tolerate:
            options["tolerate"] = count(tolerate, 0, 1 << 40, "tolerate")
        if need is not None:
            options["need"] = count(need, 1, 1 << 40, "need")
        return self._task("map", task, items, as_name, after, options, _compensation(undo))

    def fold(
        self,
        task: AnyTask,
        items: Any,
        *,
        as_name: str = "",
        after: Sequence[Step] = (),
        fan_in: int = 16,
    ) -> Step:
        """Reduces a list with a tree of tasks, each of which combines up to `fan_in` values.

        The task takes a list of values and returns one. It must be associative and accept an empty
        list. A fold of a map's results starts while the map is still running.
        """
        if (parameters := as_task(task)._parameters) and isinstance(items, Step):
            parameters.check_input(items)
        options = {"fan_in": count(fan_in, 2, 1000, "fan_in")}
        return self._task("fold", task, items, as_name, after, options, {})

    def first(self, *values: Step) -> Step:
        """The first of these values that depends on no skipped step."""
        return Step({"op": "first", "any": [expression(v, self) for v in values]}, self)

    def some(
        self, count_: int, values: Sequence[Step], *, as_name: str = "", let_run: bool = False
    ) -> Step:
        """Waits for the first `count_` values, and returns {"values": [...], "of": [positions]}.

        The other branches are canceled, unless `let_run` is set.
        """
        options = {"need": count(count_, 1, len(values), "count")} | _flags(let_run=let_run)
        made = {"kind": "some", "task": "", "input": self.first(*values)._expr, "options": options}
        return self._put(as_name, "some", made)

    def signal(
        self,
        signal: str,
        *,
        after: Sequence[Step] = (),
        about: Any = None,
        within: Span | None = None,
        fail: bool = False,
        as_name: str = "",
    ) -> Step:
        """Waits for a signal without a worker, and returns {"value": ..., "by": ..., "at": ...}.

        about: the signal's subject, such as an order number, for senders that do not know the job
        within: the timeout, after which the result has "timed_out", or with `fail` the job fails
        """
        options: dict[str, Any] = {}
        if within is not None:
            options["within_ms"] = max(1, millis(within, "within"))
        options |= _flags(late_fails=fail)
        value: Any = None
        if about is not None:
            value, options["subject"] = {"about": about}, "/about"
        made = {
            "kind": "signal",
            "task": name(signal, "signal"),
            "input": expression(value, self),
            "options": options,
        }
        return self._put(as_name, signal, made, after)

    def job(
        self,
        workflow: Workflow,
        value: Any = None,
        *,
        as_name: str = "",
        after: Sequence[Step] = (),
        detached: bool = False,
    ) -> Step:
        """Runs a child workflow and returns its result. A detached child outlives this job."""
        return self._job("job", workflow, value, as_name, after, _flags(detached=detached))

    def jobs(
        self,
        workflow: Workflow,
        items: Any,
        *,
        as_name: str = "",
        after: Sequence[Step] = (),
        max_parallel: int | None = None,
    ) -> Step:
        """Runs a child workflow for each item of a list, and returns the list of results."""
        return self._job("jobs", workflow, items, as_name, after, _parallel(max_parallel))

    def expand(self, task: AnyTask, value: Any = None, *, as_name: str = "") -> Step:
        """Runs a workflow that a task builds at run time and returns as `workflow.plan(value)`."""
        planned = self.step(task, value)._expr
        made = {"kind": "expand", "task": "", "input": planned}
        return self._put(as_name, planned["step"] + ".steps", made)

    def plan(self, value: Any = None) -> dict[str, Any]:
        """This workflow and its input, for a task to return to `expand`."""
        return {"graph": json.loads(self._graph()), "input": value}

    def again(self, value: Any, *, when: Sequence[Condition] = ()) -> None:
        """Continue-as-new: restarts the finished job with `value`, if the conditions hold."""
        self._again = {"input": expression(value, self)}
        if tests := conditions(when, self):
            self._again["when"] = tests

    def returns(self, value: Any) -> None:
        """Sets the job's result."""
        self._output = expression(value, self)

    def _task(
        self,
        kind: str,
        task: AnyTask,
        value: Any,
        as_name: str,
        after: Sequence[Step],
        options: dict[str, Any],
        more: dict[str, Any],
    ) -> Step:
        declared = as_task(task)
        made = {
            "kind": kind,
            "task": declared.name,
            "input": expression(value, self),
            "options": step_options(declared) | options,
        }
        step = self._put(as_name, declared.name, made | more, after)
        if declared._parameters and not options.get("settled"):
            result = declared._parameters.result
            step._type = collection(list, result) if kind == "map" else result
        return step

    def _job(
        self,
        kind: str,
        workflow: Workflow,
        value: Any,
        as_name: str,
        after: Sequence[Step],
        options: dict[str, Any],
    ) -> Step:
        graph = json.loads(workflow._graph())
        made = {
            "kind": kind,
            "task": workflow.name,
            "graph": graph,
            "input": expression(value, self),
            "options": options,
        }
        return self._put(as_name, workflow.name, made, after)

    def _put(
        self, as_name: str, usual: str, made: dict[str, Any], after: Sequence[Step] = ()
    ) -> Step:
        """Adds a step under a name that no other step has."""
        step = name(as_name, "step") if as_name else usual
        while not as_name and step in self._steps:
            self._suffixes[usual] = self._suffixes.get(usual, 1) + 1
            step = f"{usual}-{self._suffixes[usual]}"
        if step in self._steps:
            raise Invalid(f"workflow {self.name} has two steps named {step}")
        if not made.get("options"):
            made.pop("options", None)
        if names := step_names(after, self):
            made["after"] = names
        self._steps[step] = {"name": step, **made}
        return Step({"op": "step", "step": step}, self)

    def _graph(self) -> bytes:
        if not self._steps:
            raise Invalid(f"workflow {self.name} has no steps")
        output = self._output or {"op": "step", "step": next(reversed(self._steps))}
        whole = {"v": 1, "name": self.name, "steps": list(self._steps.values()), "output": output}
        if self._again:
            whole["again"] = self._again
        graph = document(whole, "the graph")
        if len(graph) > _GRAPH_MAX:
            raise TooLarge(
                f"the graph of {self.name} has {len(graph)} bytes, the limit is {_GRAPH_MAX}: "
                "use a map instead of one step per item"
            )
        return graph


def _flags(**flags: bool) -> dict[str, Any]:
    return {flag: True for flag, on in flags.items() if on}


def _parallel(limit: int | None) -> dict[str, Any]:
    return {} if limit is None else {"max_parallel": count(limit, 1, 10_000, "max_parallel")}


def _uncertain(undo: AnyTask | None, chosen: bool | None, continues: bool) -> dict[str, Any]:
    """The flag undo_uncertain. If the job continues without a task, either value can be right."""
    if undo is not None and chosen is None and continues:
        raise Invalid(
            "with settled, tolerate or need, the job continues without a task that may have had "
            "its effect: pass undo_uncertain=True to compensate that task, or False to keep it"
        )
    return _flags(undo_uncertain=undo is not None if chosen is None else chosen)


def _compensation(task: AnyTask | None) -> dict[str, Any]:
    if task is None:
        return {}
    declared = as_task(task)
    options = step_options(declared)
    return {"undo": {"task": declared.name, **({"options": options} if options else {})}}


def graph_of(unit: AnyTask | Workflow) -> bytes:
    """The graph of a workflow, or of a single task."""
    if isinstance(unit, Workflow):
        return unit._graph()
    single = Workflow(as_task(unit).name)
    single.step(unit, single.input)
    return single._graph()
