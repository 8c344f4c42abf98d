"""The errors of API calls and of jobs."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class BulkProgress:
    """How far a failed bulk submission got. Positions count the submitted values from 0."""

    failed: int  # position of the value that caused the error
    created: dict[int, str]  # job IDs by position; not necessarily all before the failed one
    unknown: dict[int, str]  # jobs that were sent without a response, and may exist


class Error(Exception):
    """All errors of this package. `code` is the API's, as in docs/errors.md."""

    code = ""
    bulk: BulkProgress | None = None  # set on an error that interrupted Client.submit_many
    _unrouted = False  # the response was a 404 that no node has written
    _route_lost = False  # a proxy has responded in place of a cluster that was reached before
    _proxy_status = 0  # the HTTP status of a response that a proxy has written in place of a node
    _subcode = ""  # see has_subcode

    def __init__(self, message: str, code: str = "", retry_after: float = 0.0) -> None:
        super().__init__(message)
        self.code = code or type(self).code
        self.retry_after = retry_after

    def __reduce__(self) -> tuple[Any, ...]:
        # The default calls the constructor with args, which no subclass with its own accepts.
        return _restore, (type(self), self.args), self.__dict__


def _restore(kind: type[Error], args: tuple[Any, ...]) -> Error:
    error = kind.__new__(kind)
    error.args = args
    return error


class Invalid(Error, ValueError):
    """The request is wrong as it is; nothing of it was stored."""

    code = "INVALID"


class BadArguments(Invalid, TypeError):
    """The arguments do not fit the task's signature or its type hints."""


class TooLarge(Invalid):
    """A value is over 64 MiB, or a graph over its limits."""

    code = "TOO_LARGE"


class NotFound(Error, LookupError):
    """There is no such job, or it was purged."""

    code = "NOT_FOUND"


class Conflict(Error):
    """The id exists with another graph or input, or the state does not allow the call."""

    code = "CONFLICT"


class Exists(Conflict):
    """Another job has the unique key."""

    code = "EXISTS"


class NotEnded(Conflict):
    """The job still runs."""

    code = "NOT_ENDED"


class QueueDraining(Conflict):
    """The queue takes no new jobs."""

    code = "QUEUE_DRAINING"


class Unavailable(Error):
    """No node could do it in time; nothing was done."""

    code = "NO_LEADER"


class Overloaded(Unavailable):
    """The cluster refused to take more, until the time was over."""

    code = "OVERLOADED"


class OverBudget(Unavailable):
    """The queue or the cluster is full; `retry_after` says when to try again."""

    code = "OVER_BUDGET"


class OutcomeUnknown(Unavailable):
    """The change may or may not have happened. Repeating it with the same id or key is safe."""

    code = "OUTCOME_UNKNOWN"
    job_id: str | None = None  # of a single submission; submit_many has bulk.unknown


class WaitOver(Error, TimeoutError):
    """The job has not ended in the time given; it goes on."""


class WaitUnavailable(WaitOver, Unavailable):
    """The timeout expired while no node could say whether the job has finished."""


class JobError(Error):
    """The job ended without a result."""

    def __init__(self, job: str, error: dict[str, Any]) -> None:
        self.job = job
        self.step = str(error.get("step", ""))
        self.item = int(error.get("shard", 0))
        self.type = str(error.get("type", ""))
        self.message = str(error.get("message", ""))
        self.stack = str(error.get("stack", ""))
        # The type, or if a child job has failed, that of the error which failed the child.
        self.cause = str(error.get("cause") or self.type)
        self.details: Any = json.loads(error.get("details") or "null")  # of a declared error
        # The compensation's state: UNDONE, STUCK, UNDOING if not known yet, or "" for none.
        self.undo = ""
        at = f" at step {self.step}" if self.step else ""
        super().__init__(f"job {job} {self._how}{at}: {self.message}")

    _how = "ended"


class JobFailed(JobError):
    """The job ended in FAILURE."""

    _how = "failed"


class JobCanceled(JobError):
    """The job was canceled."""

    _how = "was canceled"


_KINDS: dict[str, type[Error]] = {
    c.code: c
    for c in (
        Invalid,
        TooLarge,
        NotFound,
        Conflict,
        Exists,
        NotEnded,
        QueueDraining,
        Unavailable,
        Overloaded,
        OverBudget,
        OutcomeUnknown,
    )
}
_KINDS["TYPE_MISMATCH"] = Conflict
_KINDS["NOT_LEADER"] = Unavailable


class _UnknownInvalid(OutcomeUnknown, Invalid):
    pass


class _UnknownTooLarge(OutcomeUnknown, TooLarge):
    pass


class _UnknownNotEnded(OutcomeUnknown, NotEnded):
    pass


class _UnknownQueueDraining(OutcomeUnknown, QueueDraining):
    pass


class _UnknownOverBudget(OutcomeUnknown, OverBudget):
    pass


_UNKNOWN_KINDS: dict[type[Error], type[OutcomeUnknown]] = {
    Invalid: _UnknownInvalid,
    TooLarge: _UnknownTooLarge,
    NotEnded: _UnknownNotEnded,
    QueueDraining: _UnknownQueueDraining,
    OverBudget: _UnknownOverBudget,
}


def is_verdict(error: Error) -> bool:
    """Whether a node's error judges the request itself, and so holds for its earlier tries too."""
    return type(error) in (Invalid, Conflict, Exists, NotFound)


def is_denial(error: Error) -> bool:
    """Whether a node has rejected the credentials, which says nothing about the job."""
    return error.code in ("UNAUTHENTICATED", "FORBIDDEN")


def after_unknown(method: str, error: Error) -> OutcomeUnknown:
    """The error of a call whose earlier try may have taken effect. It keeps `error`'s class."""
    message = f"{method} may or may not have taken effect, and repeating it failed: {error}"
    kind = _UNKNOWN_KINDS.get(type(error), OutcomeUnknown)
    unknown = kind(message, retry_after=error.retry_after)
    unknown._subcode = error._subcode
    return unknown


UNIQUE_CAVEAT = (
    "; if the unique key returned another job, a repeat can still create one: "
    "only an idempotency key on the first call prevents that"
)


def may_leave_no_trace(job: dict[str, Any]) -> bool:
    """Whether the cluster may answer a submission with another job, and not recognize a repeat."""
    unique = job.get("options", {}).get("unique")
    if unique is None or job.get("key"):
        return False
    returns_holder = unique.get("on_conflict", "") in ("", "existing")
    return returns_holder and unique.get("mode") not in ("debounce", "keep-latest")


def name_job(error: OutcomeUnknown, job: dict[str, Any]) -> None:
    """Adds to the error of a submission which job may exist, and how to repeat it."""
    error.job_id = job["id"]
    option = "the same key" if job.get("key") else f"id={job['id']!r}"
    advice = f"to avoid a second job, submit it again with {option}"
    if may_leave_no_trace(job):
        advice += UNIQUE_CAVEAT
    error.args = (f"{error}; job {job['id']} may exist: {advice}",)


def is_interruption(error: dict[str, Any]) -> bool:
    """Whether the Connect error at the end of a stream only says that the node has cut it off.

    A node does so when the stream's token is no longer valid. The next request learns the reason.
    """
    return not error.get("details") and error.get("code") in ("canceled", "deadline_exceeded")


def refusal(code: str, message: str, retry_after: float = 0.0, subcode: str = "") -> Error:
    """The exception of a code of the API."""
    error = _KINDS.get(code, Error)(message or code, code, retry_after)
    error._subcode = subcode
    return error


def has_subcode(error: Error, subcode: str) -> bool:
    """Whether a node's error is the given case of its code, as in docs/errors.md."""
    return error._subcode == subcode
