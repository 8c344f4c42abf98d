"""Builds the graph and the input of a canvas."""

from __future__ import annotations

import dataclasses
import itertools
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from ._errback import Errback
from ._failures import LINK, VERDICT, Remains
from ._graph import Workflow
from ._handover import results
from ._step import Step, has_step
from ._submission import Decoder
from ._task import AnyTask, as_task
from ._values import Span

_MAX_JOIN = 1000  # values of one `some` step
_MAX_NAME = 255


@dataclass(frozen=True)
class Feed:
    """What a part of a canvas receives from the part before it."""

    args: Sequence[Any] = ()  # the previous result as a Step, or the arguments of `delay`
    after: Sequence[Step] = ()
    header: int | None = None  # if the previous part is a group, the index of its first step
    kwargs: Mapping[str, Any] = field(default_factory=dict)  # of `delay`


@dataclass(frozen=True)
class Built:
    """A part of a canvas that is in the graph."""

    value: Step
    last: Sequence[Step]  # once these have finished, so has the part
    decode: Decoder
    header: int | None = None
    # For a run_all group: lists the result or error of each member after the job has failed.
    itemize: Callable[[Remains], list[Any]] | None = None

    def feed(self) -> Feed:
        return Feed((self.value,), self.last, self.header)


class Builder:
    """Arguments go into the job's input, so that canvases of one shape share one graph."""

    def __init__(self, name: str, queue: str, single: bool) -> None:
        self.flow = Workflow(name)
        self.queue = queue  # of the submission
        self.single = single
        self.input: Any = []
        self.errbacks: list[Errback] = []
        self.links = 0  # the depth of link callbacks at the part that is being built
        self._needs: dict[str, Sequence[Step]] = {}  # by step: those whose result it does not use

    @property
    def size(self) -> int:
        return len(self.flow._steps)

    def steps_from(self, first: int) -> list[str]:
        return list(itertools.islice(reversed(self.flow._steps), self.size - first))[::-1]

    def step(self, task: AnyTask, doc: Any, feed: Feed, delay: Span | None) -> Step:
        name = self._name(task)
        step = self.flow.step(task, self._value(doc), as_name=name, after=feed.after, delay=delay)
        return step if has_step(doc) else self._needing(step, feed)

    def map(self, task: AnyTask, docs: list[Any], feed: Feed, run_all: bool) -> Step:
        name, items = self._name(task), self._value(docs)
        step = self.flow.map(task, items, as_name=name, after=feed.after, run_all=run_all)
        return self._needing(step, feed)

    def _name(self, task: AnyTask) -> str:
        return f"{LINK}{self.size}.{as_task(task).name}"[:_MAX_NAME] if self.links else ""

    def _needing(self, step: Step, feed: Feed) -> Step:
        if feed.after:
            self._needs[step._expr["step"]] = feed.after
        return step

    def _value(self, doc: Any) -> Any:
        """Moves the constants in a task's input to the job's input."""
        if self.single:  # the job is then the same as one from task.delay
            self.input = doc
            return self.flow.input
        if not has_step(doc):
            self.input.append(doc)
            return self.flow.input[len(self.input) - 1]
        return {k: self._value(v) for k, v in doc.items()} if isinstance(doc, dict) else doc

    def join(self, values: Sequence[Step]) -> tuple[Step, Step]:
        """Returns the list of the values, and the step that computes it.

        Expressions cannot build a list, but a race that needs all of its values returns them in
        order, without a worker.
        """
        if len(values) <= _MAX_JOIN:
            step = self.flow.some(len(values), values)
            value = step["values"]
        else:
            starts = range(0, len(values), _MAX_JOIN)
            lists, step = self.join([self.join(values[i : i + _MAX_JOIN])[0] for i in starts])
            value = lists.flat()
        value._type = results([v._type for v in values])
        return value, step

    def join_all(self, members: Sequence[Built], task: AnyTask, feed: Feed) -> tuple[Step, Step]:
        """Like join, but a failure ends the job only once all members have finished.

        A job tolerates a failure for as long as a race can do without the step. So the list races
        against a step that follows all members, and is then skipped: its `task` never runs.
        """
        joined, _ = self.join([member.value for member in members])
        never = Step({"op": "const", "value": False}, self.flow).is_(True)
        last = [step for member in members for step in member.last]
        rival = self.flow.step(task, as_name=f"group.wait-{self.size}", after=last, when=[never])
        values = [joined, self._needing(rival, feed)]
        verdict = self.flow.some(1, values, as_name=f"{VERDICT}-{self.size}")
        return _winner(verdict, joined), verdict

    def linked(self, built: Built, callbacks: Sequence[Built]) -> Built:
        """The callbacks lose a race against their own input, so their failures are tolerated."""
        values = [built.value, *(callback.value for callback in callbacks)]
        race = self.flow.some(1, values, as_name=f"{LINK}{self.size}", let_run=True)
        return dataclasses.replace(built, value=_winner(race, built.value), last=[race])

    def on_error(self, errback: Errback, first: int) -> None:
        """Adds an error callback for the steps from index `first` on."""
        steps = self.steps_from(first)
        for known in self.errbacks:
            if known == errback and known.steps is not None:
                known.steps = list(dict.fromkeys(known.steps + steps))
                return
        self.errbacks.append(dataclasses.replace(errback, steps=steps))

    def finish(self, built: Built) -> bytes:
        for errback in self.errbacks:
            if errback.steps is not None and len(errback.steps) == self.size:
                errback.steps = None
        steps = self.flow._steps
        if any(step["kind"] == "some" for step in steps.values()):
            for name, needed in self._needs.items():
                steps[name]["input"] = _depending(steps[name]["input"], needed)
        self.flow.returns(built.value)
        return self.flow._graph()


def _winner(race: Step, like: Step) -> Step:
    value = race["values"][0]
    value._type = like._type
    return value


def _depending(value: dict[str, Any], steps: Sequence[Step]) -> dict[str, Any]:
    """The same value, as an expression that depends on the steps' results.

    A race does without a failed step that others only follow, and those would then run.
    """
    fields = [{"name": str(i), "of": step["-"]._expr} for i, step in enumerate(steps)]
    both = {"op": "object", "fields": [*fields, {"name": "value", "of": value}]}
    return {"op": "pick", "of": both, "at": "/value"}
