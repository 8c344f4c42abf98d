"""Error callbacks of a canvas.

A graph cannot both catch an error and fail with it. So the job is submitted in a batch of its own,
whose on_death callback runs the error callbacks. The job fails and can be retried like any other,
and the cluster creates the callback job exactly once.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from ._celery_names import ExplainsMissing
from ._client import Client
from ._context import Permanent, Snooze
from ._errors import Error, JobFailed, Unavailable
from ._expiry import visible
from ._failures import causes
from ._graph import Workflow
from ._parameters import Arguments, Parameters
from ._task import Task

ERRBACK_WORKFLOW = "fanfold.on_error"


@dataclass(frozen=True)
class Request(ExplainsMissing):
    """An attempt, in Celery's terms. fanfold.current() has more."""

    id: str  # the job's ID, or within a workflow the task's idempotency key
    task: str
    retries: int  # earlier attempts
    headers: Mapping[str, str]


@dataclass
class Errback:
    task: Task[Any, Any]
    input: Any  # its own arguments
    told: int  # how many arguments about the failure come before those: 0, 1 or 3
    # The steps whose failure it handles; None: any failure of the job.
    steps: list[str] | None = field(default=None, compare=False)


def about_failure(told: int, request: Request, error: JobFailed) -> tuple[Any, ...]:
    """The leading arguments of an error callback."""
    return {0: (), 1: (request.id,), 3: (request, error, error.stack)}[told]


@contextlib.contextmanager
def errback_batch(client: Client, errbacks: Sequence[Errback]) -> Iterator[str]:
    """Creates the batch to submit the job to, and closes it afterwards."""
    flow = Workflow(ERRBACK_WORKFLOW)
    for i, errback in enumerate(errbacks):
        flow.step(errback.task, {"job": flow.input["job"], "call": flow.input["data"][i]})
    data = [{"input": e.input, "steps": e.steps, "told": e.told} for e in errbacks]
    batch = client.batches.create(ERRBACK_WORKFLOW, on_death=flow, data=data)
    try:
        yield batch.id
    finally:
        # An open batch still runs the callback, so this must not hide the submission's outcome.
        with contextlib.suppress(Error):
            batch.close()


def errback_arguments(
    client: Client, parameters: Callable[[int], Parameters], doc: Any
) -> Arguments | None:
    """The arguments of an error callback, or None if a step failed that it does not handle."""
    steps, told = doc["call"]["steps"], doc["call"].get("told", 3)
    job = _failed_job(client, doc["job"])
    error = next((e for e in causes(job) if steps is None or e.step in steps), None)
    if error is None:
        return None
    failed: dict[str, Any] = next((s for s in job.get("steps", []) if s["name"] == error.step), {})
    retries = max(0, int(failed.get("attempts", 1)) - 1)
    request = Request(doc["job"], failed.get("task", ""), retries, visible(job.get("headers", {})))
    args, kwargs = parameters(told).decode(doc["call"]["input"])
    return (*about_failure(told, request, error), *args), kwargs


def _failed_job(client: Client, job: str) -> dict[str, Any]:
    try:
        found: dict[str, Any] = client._read("GetJob", {"id": job})["job"]
    except Unavailable as e:  # the callback has not started, so this must not use up an attempt
        raise Snooze(1) from e
    except Error as e:
        if e.code != "FORBIDDEN":
            raise
        raise Permanent(
            "an error callback reads the failed job with the application's token: set "
            "FANFOLD_TOKEN to one with the role submit, and FANFOLD_WORKER_TOKEN to the worker's"
        ) from e
    return found
