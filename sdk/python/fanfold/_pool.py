"""The interface between a worker and whatever runs its tasks."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Protocol

from ._attempt import Attempt
from ._errors import Error
from ._outcome import Outcome


@dataclass(frozen=True)
class Events:
    """What a pool tells its worker, from any thread."""

    finished: Callable[[Attempt, Outcome], None]  # exactly once for each attempt that was run
    emitted: Callable[[Attempt, tuple[Any, ...]], None]  # progress or a log line
    broken: Callable[[Error], None]  # the pool cannot run tasks any more


class Pool(Protocol):
    """The worker calls run, stop and kill with its lock held."""

    def open(self) -> None:
        """Prepares for tasks. It is called before the worker starts any thread."""

    def run(self, attempt: Attempt) -> None: ...

    def stop(self, attempt: Attempt, interrupt: bool) -> None:
        """Passes on attempt.stop. With `interrupt`, it also raises in the task if it can."""

    def kill(self, attempt: Attempt) -> bool:
        """Ends the attempt by force, and reports whether that is possible."""

    def close(self) -> None: ...
