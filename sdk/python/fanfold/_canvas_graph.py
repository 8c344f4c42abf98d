"""Builds the graph and the input of a canvas."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from ._errback import Errback
from ._graph import Workflow
from ._step import Step, has_step
from ._submission import Decoder
from ._task import Task

_MAX_JOIN = 1000  # values of one `some` step


@dataclass(frozen=True)
class Feed:
    """What a part of a canvas receives from the part before it."""

    args: Sequence[Any] = ()  # the previous result as a Step, or the arguments of `delay`
    after: Sequence[Step] = ()
    header: int | None = None  # if the previous part is a group, the index of its first step


@dataclass(frozen=True)
class Built:
    """A part of a canvas that is in the graph."""

    value: Step
    last: Sequence[Step]  # once these have finished, so has the part
    decode: Decoder
    header: int | None = None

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

    @property
    def size(self) -> int:
        return len(self.flow._steps)

    def value(self, doc: Any) -> Any:
        """Moves the constants in a task's input to the job's input."""
        if self.single:  # the job is then the same as one from task.delay
            self.input = doc
            return self.flow.input
        if not has_step(doc):
            self.input.append(doc)
            return self.flow.input[len(self.input) - 1]
        return {k: self.value(v) for k, v in doc.items()} if isinstance(doc, dict) else doc

    def join(self, values: Sequence[Step]) -> tuple[Step, Step]:
        """Returns the list of the values, and the step that computes it.

        Expressions cannot build a list, but a race that needs all of its values returns them in
        order, without a worker.
        """
        if len(values) <= _MAX_JOIN:
            step = self.flow.some(len(values), values)
            return step["values"], step
        parts = [self.join(values[i : i + _MAX_JOIN])[0] for i in range(0, len(values), _MAX_JOIN)]
        lists, step = self.join(parts)
        return lists.flat(), step

    def on_error(self, task: Task[Any, Any], doc: Any, first: int) -> None:
        """Adds an error callback for the steps from index `first` on."""
        steps = list(self.flow._steps)[first:]
        for known in self.errbacks:
            if known.task == task and known.input == doc and known.steps is not None:
                known.steps = list(dict.fromkeys(known.steps + steps))
                return
        self.errbacks.append(Errback(task, doc, steps))

    def finish(self, built: Built) -> bytes:
        for errback in self.errbacks:
            if errback.steps is not None and len(errback.steps) == self.size:
                errback.steps = None
        self.flow.returns(built.value)
        return self.flow._graph()
