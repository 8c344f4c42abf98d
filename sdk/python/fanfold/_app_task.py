"""AppTask: an ordinary function as a task, with the methods of a Celery task."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import functools
import inspect
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime, timezone
from typing import Any, Generic, NoReturn, ParamSpec, TypeVar

from ._async_client import AsyncJob
from ._async_result import AsyncResult
from ._canvas import Signature
from ._celery_names import ExplainsMissing, reject_options, warn_of_celery_names
from ._client import Client
from ._context import NoEffect, Permanent, RetryAfter, Stopped, running
from ._convert import convert
from ._eager import EagerResult
from ._errback import ERRBACK_WORKFLOW, Request, errback_arguments
from ._errors import BadArguments, Invalid
from ._expiry import submit_expiring
from ._graph import graph_of
from ._job import STATE_VIEW, Job
from ._outcome import DIRECTIVES
from ._parameters import Arguments, Parameters
from ._retry import MAX_ATTEMPTS
from ._submission import decoder_of
from ._task import Task, by_reference
from ._task_options import not_negative, submit_options
from ._values import Span, instant

P = ParamSpec("P")
R = TypeVar("R")  # the job's result
Returned = TypeVar("Returned")  # of a direct call: R, or a coroutine for `async def`


class AppTask(ExplainsMissing, Generic[P, Returned, R]):
    """The result of @app.task. Calling it runs the function directly, and `delay` submits it."""

    def __init__(
        self,
        function: Callable[..., Any],
        declared: Task[Any, Any],
        bind: bool,
        client: Callable[[], Client],
    ) -> None:
        functools.update_wrapper(self, function, updated=())
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise Invalid(f"task {declared.name} is a generator: return a list instead")
        warn_of_celery_names(declared.name, function)
        self.name = declared.name
        self.max_retries = None if declared.retry.attempts is None else declared.retry.attempts - 1
        self._function = function
        self._bound = (self,) if bind else ()
        self._client = client
        self._parameters = Parameters(self.name, function, len(self._bound))
        run = self._run_async if inspect.iscoroutinefunction(function) else self._run
        self.definition = dataclasses.replace(declared, run=run, _parameters=self._parameters)
        self._graph = graph_of(self.definition)
        self._decode = decoder_of(self.definition)

    def __repr__(self) -> str:
        return f"<task {self.name}>"

    def __reduce_ex__(self, protocol: Any) -> Any:
        return by_reference(self, self._function) or super().__reduce_ex__(protocol)

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> Returned:
        result: Returned = self._function(*self._bound, *args, **kwargs)
        return result

    def delay(self, *args: P.args, **kwargs: P.kwargs) -> Job[R]:
        """Submits a job. Arguments that do not fit the signature raise BadArguments."""
        return self._client()._submit(
            self._graph, self._parameters.encode(args, kwargs), {}, self._decode
        )

    async def adelay(self, *args: P.args, **kwargs: P.kwargs) -> AsyncJob[R]:
        """Like delay, for asyncio."""
        return AsyncJob(await asyncio.to_thread(self.delay, *args, **kwargs))

    def apply_async(
        self, args: Sequence[Any] = (), kwargs: Mapping[str, Any] | None = None, **options: Any
    ) -> Job[R]:
        """Submits a job with options.

        They are countdown, eta, expires, task_id, queue, link, link_error, and those of
        Client.submit.
        """
        if options.keys() & {"queue", "link", "link_error"}:
            return self.s().apply_async(args, kwargs, **options)
        doc = self._parameters.encode(args or (), kwargs or {})

        def submit(graph: bytes, options: dict[str, Any]) -> Job[R]:
            return self._client()._submit(graph, doc, options, self._decode)

        return submit_expiring(submit, self._graph, submit_options(options), retries=True)

    def apply(
        self, args: Sequence[Any] = (), kwargs: Mapping[str, Any] | None = None, **options: Any
    ) -> EagerResult[R]:
        """Runs the task and its retries here and now, without a cluster. See Signature.apply."""
        return self.s().apply(args, kwargs, **options)

    def job(self, job_id: str) -> Job[R]:
        """A handle for an existing job of this task, with a typed result."""
        return Job(self._client(), job_id, decode=self._decode)

    def AsyncResult(self, job_id: str) -> AsyncResult:
        """Like job, with Celery's attributes."""
        return AsyncResult(self.job(job_id))

    def update_state(
        self, task_id: str | None = None, state: str | None = None, meta: Any = None
    ) -> None:
        """Stores the state and info that AsyncResult shows while the task runs."""
        if task_id not in (None, self.request.id):
            raise Invalid("update_state can only change the running task: leave out task_id")
        if context := running.get(None):
            context.publish(STATE_VIEW, {"state": state, "meta": meta})

    def s(self, *args: Any, **kwargs: Any) -> Signature:
        """A call for chain, group or chord. The previous result becomes its first argument."""
        return Signature(self, args, kwargs, immutable=False)

    def si(self, *args: Any, **kwargs: Any) -> Signature:
        """Like s, but it does not receive the previous result."""
        return Signature(self, args, kwargs, immutable=True)

    @property
    def request(self) -> Request:
        """The running attempt. Outside a worker, its `id` is empty."""
        c = running.get(None)
        if c is None:
            return Request("", self.name, 0, {})
        alone = c.workflow == c.step == c.task and not c.item
        return Request(c.job if alone else c.key, self.name, c._retries, c.headers)

    def retry(
        self,
        *,
        exc: BaseException | None = None,
        countdown: Span | None = None,
        eta: datetime | None = None,
        max_retries: int | None = None,
        **unknown: NoReturn,
    ) -> NoReturn:
        """Ends this attempt by raising RetryAfter, or Permanent if no retries are left.

        As in Celery, the task is retried even if it catches RetryAfter.
        """
        reject_options("retry", unknown)
        exc = exc or sys.exc_info()[1]
        context = running.get(None)
        if context is None and exc is not None:
            raise exc  # called directly, so nothing would retry it
        raised = 0
        if max_retries is None:
            max_retries = self.max_retries
        elif context:
            raised = min(max_retries + 1, MAX_ATTEMPTS)
        elif self.max_retries is not None and max_retries > self.max_retries:
            raise Invalid(
                f"task {self.name} is declared with max_retries={self.max_retries}, "
                f"so retry cannot allow {max_retries}: raise it in @app.task"
            )
        if context and max_retries is not None and context._retries >= max_retries:
            if context._stop.seen and context._stop.cause != "timeout":
                context.check()  # a shutdown must not use up the last attempt
            final = Permanent(str(exc or "") or f"no retries left after {max_retries}")
            final._exhausted = True
            raise final from exc
        if eta is not None:
            countdown = max(
                0.0, instant(eta, "eta") / 1000 - datetime.now(timezone.utc).timestamp()
            )
        again = RetryAfter(
            not_negative(countdown) or 0, str(exc or "") or "the task asked for a retry"
        )
        if countdown is None:
            again.after_ms = 0  # the policy's delay
        if self.max_retries is not None and raised > self.max_retries + 1:
            again._max_attempts = raised
        if context:
            context._retrying[self.name] = again
        raise again from exc

    def _errback_parameters(self, told: int) -> Parameters:
        """As an error callback: the parameters after those that are about the failure."""
        try:
            return Parameters(self.name, self._function, len(self._bound) + told)
        except BadArguments:
            raise BadArguments(
                f"{self.name}: an error callback takes (request, exc, traceback) or the job's ID; "
                "use si() for one that takes neither"
            ) from None

    def _arguments(self, doc: Any) -> Arguments | None:
        context = running.get(None)
        try:
            if context is not None and context.workflow == ERRBACK_WORKFLOW:
                return errback_arguments(self._client(), self._errback_parameters, doc)
            if context is not None and context._sent_by_name:
                return self._parameters.decode_call(doc["args"], doc["kwargs"])
            return self._parameters.decode(doc)
        except BadArguments as e:  # every attempt would get the same input
            raise NoEffect(str(e)) from e

    def _run(self, doc: Any) -> Any:
        if (call := self._arguments(doc)) is None:
            return None
        with self._keeping_retry():
            result = self._function(*self._bound, *call[0], **call[1])
        # A plain decorator around `async def` returns a coroutine.
        return self._awaited(result) if inspect.iscoroutine(result) else self._encode(result)

    async def _run_async(self, doc: Any) -> Any:
        result = self._run(doc)
        return await result if inspect.iscoroutine(result) else result

    async def _awaited(self, coroutine: Any) -> Any:
        with self._keeping_retry():
            result = await coroutine
        return self._encode(result)

    @contextlib.contextmanager
    def _keeping_retry(self) -> Iterator[None]:
        """Raises a retry that the task has caught, unless it has then chosen another outcome."""
        context = running.get(None)
        retrying = context._retrying if context else {}
        try:
            yield
        except (*DIRECTIVES, Stopped):
            raise
        except Exception:
            if self.name not in retrying:
                raise
        if self.name in retrying:
            raise retrying[self.name]

    def _encode(self, result: Any) -> Any:
        c = running.get(None)
        if c and self.definition._ignores_result and c.workflow == c.step == self.name:
            return None  # as in Celery, a later step still gets it
        try:
            return convert(f"{self.name}: the result", self._parameters.result.encode, result)
        except BadArguments as e:  # another attempt would repeat the work and fail here again
            raise Permanent(str(e)) from e


BoundTask = AppTask[..., Any, Any]  # the type of `self` with bind=True
