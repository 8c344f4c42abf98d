"""Task: a name, options and a function from one JSON value to another."""

from __future__ import annotations

import importlib
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Generic, Protocol, TypeVar

from ._errors import Invalid
from ._retry import Retry
from ._values import Span, count, millis, name

if TYPE_CHECKING:
    from ._parameters import Parameters

In = TypeVar("In")
Out = TypeVar("Out")

_DEFAULT_RETRY = Retry()
# The cluster's hard timeout backs up the worker's kill, so it must come later.
_HARD_TIMEOUT_MARGIN_MS = 10_000


@dataclass(frozen=True)
class Task(Generic[In, Out]):
    """A named task and the options of its steps. A worker can run it if it has a function."""

    name: str
    run: Callable[[In], Out] | None = None
    queue: str = ""
    priority: int | None = None  # 0 goes first, 9 last; 5
    timeout: Span | None = None  # of one attempt
    retry: Retry = _DEFAULT_RETRY
    kill_after: Span | None = None  # from the timeout until a process pool kills the task
    # Set for an @app.task, whose values are converted by its type hints.
    _parameters: Parameters | None = field(default=None, repr=False, compare=False)
    at_most_once: bool = False  # fail instead of running again, even after a crash or a shutdown
    _ignores_result: bool = field(default=False, repr=False)
    _rate: tuple[int, float] | None = field(default=None, repr=False)  # starts, per seconds

    def __call__(self, value: In) -> Out:
        if self.run is None:
            raise Invalid(f"task {self.name} is declared without a function")
        return self.run(value)

    def __reduce_ex__(self, protocol: Any) -> Any:
        # Pickle finds a function by its name, which the decorator has given to this object.
        return by_reference(self, self.run) or super().__reduce_ex__(protocol)


class HasTask(Protocol):
    """An @app.task."""

    @property
    def definition(self) -> Task[Any, Any]: ...


AnyTask = str | Task[Any, Any] | HasTask


def as_task(given: AnyTask) -> Task[Any, Any]:
    if isinstance(given, str):
        return Task(name(given, "task"))
    found = getattr(given, "definition", given)
    if not isinstance(found, Task):
        raise Invalid(f"{given!r} is not a task or a task's name: decorate it with @app.task")
    return found


def by_reference(decorated: object, function: Any) -> tuple[Any, ...] | None:
    """How to pickle a decorated function, or None if it is not a global of its module."""
    module, attribute = getattr(function, "__module__", ""), getattr(function, "__name__", "")
    if getattr(sys.modules.get(module), attribute, None) is not decorated:
        return None
    return _load, (module, attribute)


def _load(module: str, attribute: str) -> Any:
    return getattr(importlib.import_module(module), attribute)


def step_options(task: Task[Any, Any]) -> dict[str, Any]:
    """A task's options as they appear in a graph."""
    o: dict[str, Any] = {}
    if task.queue:
        o["queue"] = name(task.queue, "queue")
    if task.priority is not None:
        o["priority"] = count(task.priority, 0, 9, "priority") + 1
    if task.timeout is not None:
        o["timeout_ms"] = max(1, millis(task.timeout, "timeout"))
        if task.kill_after is not None:
            kill = o["timeout_ms"] + millis(task.kill_after, "kill_after")
            o["hard_timeout_ms"] = kill + _HARD_TIMEOUT_MARGIN_MS
    if not isinstance(task.retry, Retry):
        raise Invalid(f"retry {task.retry!r} is not a policy: pass Retry(attempts=...)")
    if retry := task.retry._json():
        o["retry"] = retry
    if not isinstance(task.at_most_once, bool):
        raise Invalid(f"at_most_once {task.at_most_once!r} is not True or False")
    if task.at_most_once:
        o["at_most_once"] = True
    return o
