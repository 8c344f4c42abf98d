"""A submitted job, and its status."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, Any, Generic, Literal, NoReturn, TypeVar, overload

from ._celery_names import ExplainsMissing, reject_options
from ._errors import JobError, NotEnded
from ._expiry import visible
from ._failures import Remains
from ._numbers import exact_value_of
from ._results import FINAL_STATES, Parser, deadline, persist, wait_for_result
from ._revoke import revoke
from ._values import Span, moment, value_of

if TYPE_CHECKING:
    from ._client import Client

T = TypeVar("T")
STATE_VIEW = "celery.state"  # the view that update_state publishes


@dataclass(frozen=True)
class StepStatus:
    """A step of a job. The counts are of its tasks, of which a map has one per item."""

    name: str
    state: str
    total: int
    succeeded: int
    failed: int
    running: int
    progress: tuple[int, int, str]  # the task's latest report: done, total, note


@dataclass(frozen=True)
class Activity:
    """What a job is doing now."""

    # PENDING, THROTTLED, STARTED, RETRY, SCHEDULED, WAITING, PAUSED or COMPENSATING
    state: str
    detail: str  # a phrase for people, such as "waiting for signal approved"
    step: str
    attempt: int  # that runs, or runs next; 0 for a map
    until: datetime | None  # the next try, the start, or when a limit has room
    last_error: str


@dataclass(frozen=True)
class JobStatus:
    """A job at the time of the request."""

    id: str
    workflow: str
    state: str  # RUNNING, PAUSED, SUCCESS, FAILURE or CANCELED
    created: datetime | None
    starts: datetime | None  # set while the job waits for its start time
    finished: datetime | None
    error: str
    headers: Mapping[str, str]
    steps: Sequence[StepStatus]
    attributes: Mapping[str, str] = field(default_factory=dict)
    activity: Activity | None = None  # None once the job and its compensation have finished
    queue: str = ""
    partition: str = ""  # the fairness key

    @property
    def ended(self) -> bool:
        return self.state in FINAL_STATES


def _activity_of(a: dict[str, Any]) -> Activity:
    detail, step, error = (a.get(key, "") for key in ("detail", "step", "lastError"))
    return Activity(a["state"], detail, step, a.get("attempt", 0), moment(a.get("untilMs")), error)


def status_of(job: dict[str, Any]) -> JobStatus:
    steps = []
    for s in job.get("steps", []):
        p = s.get("progress", {})
        progress = (int(p.get("done", 0)), int(p.get("total", 0)), str(p.get("note", "")))
        total, succeeded, dead, started = (
            int(s.get(key, 0)) for key in ("total", "succeeded", "dead", "started")
        )
        steps.append(StepStatus(s["name"], s["state"], total, succeeded, dead, started, progress))
    return JobStatus(
        job["id"],
        job.get("workflow", ""),
        job["state"],
        moment(job.get("createdMs")),
        moment(job.get("startsMs")),
        moment(job.get("finishedMs")),
        job.get("error", {}).get("message", ""),
        visible(job.get("headers", {})),
        steps,
        job.get("attributes", {}),
        _activity_of(job["activity"]) if job.get("activity") else None,
        job.get("queue", ""),
        job.get("partition", ""),
    )


class Job(ExplainsMissing, Generic[T]):
    """A submitted job whose result has the type T."""

    def __init__(
        self,
        client: Client,
        job_id: str,
        existing: bool = False,
        decode: Callable[[Any], Any] | None = None,
    ) -> None:
        self.id = job_id
        self.existing = existing  # a job with the same ID or key was submitted before
        self._client = client
        self._decode = decode
        self._parse: Parser = exact_value_of if decode else value_of
        self._itemize: Callable[[Remains], list[Any]] | None = None  # set for a run_all group

    def __repr__(self) -> str:
        return f"<Job {self.id}>"

    @overload
    def result(self, timeout: Span | None = None, *, propagate: Literal[True] = True) -> T: ...
    @overload
    def result(self, timeout: Span | None = None, *, propagate: bool) -> Any: ...
    def result(self, timeout: Span | None = None, *, propagate: bool = True, **unknown: Any) -> Any:
        """Waits for the result. Raises JobFailed, JobCanceled, or WaitOver at the timeout.

        Without `propagate`, it returns JobFailed or JobCanceled instead. A run_all group then
        returns a list with the result or the JobFailed of each member.
        """
        reject_options("get", unknown)
        end = deadline(timeout)
        try:
            return self._typed(wait_for_result(self._client, self.id, timeout, self._parse))
        except JobError as e:
            if propagate:
                raise
            return self._unsuccessful(e, end)

    get = result

    def _unsuccessful(self, error: JobError, end: float | None) -> Any:
        with contextlib.suppress(NotEnded):
            if itemize := self._itemize:  # its reads are part of the wait
                return persist(self.id, end, lambda: itemize(Remains(self._client, self.id)))
        return error

    def _typed(self, doc: Any) -> T:
        value: T = self._decode(doc) if self._decode else doc
        return value

    def status(self) -> JobStatus:
        return self._client.get(self.id)

    @property
    def state(self) -> str:
        """RUNNING, PAUSED, SUCCESS, FAILURE or CANCELED. Each access asks the cluster."""
        return self.status().state

    def ready(self) -> bool:
        """Whether the job has finished, in any state."""
        return self.status().ended

    def successful(self) -> bool:
        return self.state == "SUCCESS"

    def failed(self) -> bool:
        return self.state == "FAILURE"

    def cancel(self, reason: str = "") -> None:
        self._client.cancel(self.id, reason)

    def revoke(self, *, terminate: bool = False, **unknown: NoReturn) -> None:
        """Keeps the job's further tasks and retries from starting, and cancels it.

        As in Celery, running tasks finish unless `terminate` is set. If they are the job's last
        ones, it can still succeed.
        """
        reject_options("revoke", unknown)
        revoke(self._client, self.id, terminate)

    @property
    def info(self) -> Any:
        """The result or error of a finished job, or else the `meta` of its latest update_state."""
        if self.ready():
            return self.result(propagate=False)
        return self._client.views(self.id).get(STATE_VIEW, {}).get("meta")

    def signal(self, name: str, value: Any = None, **options: Any) -> None:
        """Sends a signal to the job. The options are `key` and `by`, as in Client.signal."""
        self._client.signal(name, value, job=self.id, **options)
