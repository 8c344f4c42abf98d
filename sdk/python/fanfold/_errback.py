"""Error callbacks of a canvas.

A graph cannot both catch an error and fail with it. So the job is submitted in a batch of its own,
whose on_death callback runs the error callbacks. The job fails and can be retried like any other,
and the cluster creates the callback job exactly once.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ._client import Client
from ._errors import Error, JobFailed
from ._graph import Workflow
from ._parameters import Arguments, Parameters
from ._task import Task

ERRBACK_WORKFLOW = "fanfold.on_error"


@dataclass(frozen=True)
class Request:
    """An attempt, in Celery's terms. fanfold.current() has more."""

    id: str  # the job's ID, or within a workflow the task's idempotency key
    task: str
    retries: int  # earlier attempts
    headers: Mapping[str, str]


@dataclass
class Errback:
    task: Task[Any, Any]
    input: Any  # its own arguments
    steps: list[str] | None  # the steps whose failure it handles; None: any failure of the job


@contextlib.contextmanager
def errback_batch(client: Client, errbacks: Sequence[Errback]) -> Iterator[str]:
    """Creates the batch to submit the job to, and closes it afterwards."""
    flow = Workflow(ERRBACK_WORKFLOW)
    for i, errback in enumerate(errbacks):
        flow.step(errback.task, {"job": flow.input["job"], "call": flow.input["data"][i]})
    data = [{"input": e.input, "steps": e.steps} for e in errbacks]
    batch = client.batches.create(ERRBACK_WORKFLOW, on_death=flow, data=data)
    try:
        yield batch.id
    finally:
        # An open batch still runs the callback, so this must not hide the submission's outcome.
        with contextlib.suppress(Error):
            batch.close()


def errback_arguments(client: Client, parameters: Parameters, doc: Any) -> Arguments | None:
    """The arguments of an error callback, or None if a step failed that it does not handle."""
    job = client._read("GetJob", {"id": doc["job"]})["job"]
    error = JobFailed(doc["job"], job.get("error", {}))
    steps = doc["call"]["steps"]
    if steps is not None and error.step not in steps:
        return None
    failed: dict[str, Any] = next((s for s in job.get("steps", []) if s["name"] == error.step), {})
    retries = max(0, int(failed.get("attempts", 1)) - 1)
    request = Request(doc["job"], failed.get("task", ""), retries, job.get("headers", {}))
    args, kwargs = parameters.decode(doc["call"]["input"])
    return (request, error, error.stack, *args), kwargs
