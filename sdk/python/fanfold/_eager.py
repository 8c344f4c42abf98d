"""`apply`: runs a task or a canvas in the calling thread, without a cluster.

Values pass through JSON and their type hints as they do in a job, so a test finds the same errors.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import logging
import traceback
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Generic, Literal, TypeVar, overload

from ._context import Discard, Permanent, RetryAfter, Snooze
from ._errback import Request
from ._errors import Invalid, JobFailed
from ._handover import results
from ._numbers import exact_value_of
from ._outcome import DIRECTIVES, failure
from ._retry import MAX_ATTEMPTS, Retry, matches
from ._scalars import Converter
from ._step import Step
from ._values import Span, document, new_id

if TYPE_CHECKING:
    from ._app_task import BoundTask

T = TypeVar("T")

_log = logging.getLogger("fanfold")
_DEFAULT_ATTEMPTS = 25


class EagerResult(Generic[T]):
    """The outcome of `apply`, with the attributes of Celery's class of that name."""

    def __init__(self, job_id: str, result: Any, error: BaseException | None) -> None:
        self.id = job_id
        self.result = result  # the value, or the exception
        failed = "CANCELED" if isinstance(error, Discard) else "FAILURE"
        self.state = self.status = "SUCCESS" if error is None else failed
        self.traceback = None if error is None else "".join(traceback.format_exception(error))
        self._error = error

    def __repr__(self) -> str:
        return f"<EagerResult {self.id} {self.state}>"

    @overload
    def get(self, timeout: Span | None = None, *, propagate: Literal[True] = True) -> T: ...
    @overload
    def get(self, timeout: Span | None = None, *, propagate: bool) -> Any: ...
    def get(self, timeout: Span | None = None, *, propagate: bool = True) -> Any:
        """Returns the result, or raises the task's own exception."""
        if self._error is not None and propagate:
            raise self._error
        return self.result

    def ready(self) -> bool:
        return True

    def successful(self) -> bool:
        return self.state == "SUCCESS"

    def failed(self) -> bool:
        return self.state == "FAILURE"


@dataclass(frozen=True)
class Done:
    """A part of a canvas that has run."""

    value: Any  # as `get(propagate=False)` returns it
    doc: Any = None
    type: Converter | None = None
    error: BaseException | None = None
    request: Request | None = None  # of the attempt that failed
    group: bool = False

    def argument(self) -> Step:
        return Step({"op": "const", "value": self.doc}, None, self.type)


def joined(members: Sequence[Done]) -> Done:
    values = [m.value for m in members]
    if failed := next((m for m in members if m.error is not None), None):
        return Done(values, error=failed.error, request=failed.request, group=True)
    kind = results([m.type for m in members])
    return Done(values, [m.doc for m in members], kind, group=True)


class LocalJob:
    """One call of `apply`."""

    def __init__(self, job_id: str | None, headers: Mapping[str, str] | None) -> None:
        self.id, self._headers = str(job_id or new_id()), headers or {}

    def finish(self, done: Done, throw: bool) -> EagerResult[Any]:
        if throw and done.error is not None:
            raise done.error
        return EagerResult(self.id, done.value, done.error)

    def run(self, task: BoundTask, doc: Any) -> Done:
        """Runs a task's attempts without their delays."""
        from .testing import task_context  # a worker does not need its imports

        stored, attempt, checkpoint = document(_filled(doc), "the input"), 1, None
        declared = task.definition
        limit = 1 if declared.at_most_once else declared.retry.attempts or _DEFAULT_ATTEMPTS
        for _ in range(MAX_ATTEMPTS):  # snoozes are not attempts
            with task_context(
                attempt=attempt,
                job=self.id,
                headers=self._headers,
                checkpoint=checkpoint,
                last_attempt=attempt >= limit,
            ) as seen:
                try:
                    result = document(_finished(task._run(exact_value_of(stored))), "the result")
                except Exception as e:
                    error: BaseException = e
                else:
                    doc = exact_value_of(result)
                    value = task._decode(doc) if task._decode else doc
                    return Done(value, doc, task._parameters.result)
            checkpoint = seen.checkpoint
            if not isinstance(error, Snooze):
                raised = isinstance(error, RetryAfter) and attempt < error._max_attempts
                if declared.at_most_once or not (
                    raised or _is_retried(error, declared.retry, attempt)
                ):
                    break
                attempt += 1
        if isinstance(error, (Permanent, RetryAfter)) and error.__cause__:
            error = error.__cause__
        return Done(
            error, error=error, request=Request(self.id, task.name, attempt - 1, self._headers)
        )

    def call_errback(self, call: Callable[[Request, JobFailed], Any], failed: Done) -> None:
        assert failed.error is not None and failed.request is not None
        error = JobFailed(self.id, failure(failed.error)["failure"]["error"])
        try:
            _finished(call(failed.request, error))
        except Exception:
            _log.exception("an error callback of %s failed", failed.request.task)


def _filled(doc: Any) -> Any:
    """An input with the previous result in place of its Step."""
    if isinstance(doc, Step):
        return doc._expr["value"]
    return {k: _filled(v) for k, v in doc.items()} if isinstance(doc, dict) else doc


def _finished(result: Any) -> Any:
    if not inspect.iscoroutine(result):
        return result
    with contextlib.suppress(RuntimeError):
        asyncio.get_running_loop()
        result.close()
        raise Permanent("") from Invalid("apply would block the event loop: await the task instead")
    return asyncio.run(result)


def _is_retried(e: BaseException, policy: Retry, attempt: int) -> bool:
    if attempt >= (policy.attempts or _DEFAULT_ATTEMPTS):
        return False
    if isinstance(e, DIRECTIVES):
        return isinstance(e, RetryAfter)
    listed = policy.retry_on is None or matches(e, policy.retry_on)
    return listed and not matches(e, [*policy.permanent_on, *policy.discard_on])
