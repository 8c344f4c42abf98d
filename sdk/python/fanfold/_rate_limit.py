"""Celery's rate_limit, as a limit in the cluster."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

from ._errors import Error, Invalid
from ._task import Task
from ._warnings import warn_once

if TYPE_CHECKING:
    from ._client import Client

_SECONDS = {None: 1, "s": 1, "m": 60, "h": 3600}


def rate_of(task: str, given: str | float | None) -> tuple[int, float] | None:
    """The starts and their period in seconds, for a text such as "10/m"."""
    parts = re.fullmatch(r"(\d*\.?\d+)(?:/([smh]))?", str(given or 0))
    if not parts:
        raise Invalid(f'task {task}: rate_limit {given!r} is not a rate such as "10/m"')
    if not (starts := float(parts[1])):
        return None
    warn_once(
        f"task {task}: unlike in Celery, rate_limit applies to all workers together, "
        "and stays until you run `fanfold limit delete`"
    )
    whole = max(1, round(starts))
    return whole, _SECONDS[parts[2]] * whole / starts


def set_rates(client: Client, tasks: Iterable[Task[Any, Any]], stop: Callable[[], bool]) -> None:
    """Stores the limits before a worker takes any task, and so waits through an outage."""
    for task in tasks:
        while task._rate and not stop():
            try:
                client.limits.set("rate", task._rate[0], per=task._rate[1], task=task)
                break
            except Error as e:
                warn_once(f"task {task.name}: cannot set its rate_limit: {e}")
                if e.code == "FORBIDDEN":  # an operator may have set it instead
                    break
                if e.code in ("INVALID", "TOO_LARGE", "UNAUTHENTICATED", "TLS"):
                    raise
                time.sleep(1)
