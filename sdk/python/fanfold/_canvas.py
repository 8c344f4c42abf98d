"""Celery's canvas: signatures, chain, group and chord. A whole canvas is one job."""

from __future__ import annotations

import asyncio
import contextlib
import copy
import dataclasses
import functools
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NoReturn, TypeGuard, TypeVar

from ._async_client import AsyncJob
from ._canvas_graph import Builder, Built, Feed
from ._celery_names import ExplainsMissing, reject_options
from ._containers import collection
from ._eager import Done, EagerResult, LocalJob, joined
from ._errback import Errback, Request, about_failure, errback_batch
from ._errors import Invalid, JobFailed
from ._expiry import submit_expiring
from ._job import Job
from ._parameters import Arguments
from ._step import has_step
from ._submission import Decoder
from ._task import Task
from ._task_options import not_negative, submit_options
from ._values import Span
from ._warnings import warn_once

if TYPE_CHECKING:
    from ._app_task import BoundTask
    from ._client import Client

C = TypeVar("C", bound="Canvas")


class Canvas(ExplainsMissing, ABC):
    """A signature, chain, group or chord. `a | b` is chain(a, b)."""

    _links: tuple[Canvas, ...] = ()
    _errbacks: tuple[Signature, ...] = ()

    def __or__(self, other: Canvas) -> chain:
        return chain(self, other)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Job[Any]:
        return self.apply_async(args, kwargs)

    def delay(self, /, *args: Any, **kwargs: Any) -> Job[Any]:
        """Submits the canvas. Its first tasks receive `args` before their own, and `kwargs`."""
        return self.apply_async(args, kwargs)

    async def adelay(self, /, *args: Any, **kwargs: Any) -> AsyncJob[Any]:
        """Like delay, for asyncio."""
        return AsyncJob(await asyncio.to_thread(self.apply_async, args, kwargs))

    def link(self: C, callback: Canvas) -> C:
        """Passes this part's result to `callback` too, whose own result or failure is ignored."""
        if not isinstance(callback, Canvas):
            raise Invalid("a callback is a signature: pass task.s()")
        self._links = (*self._links, callback)
        return self

    def on_error(self: C, errback: Signature) -> C:
        """Calls errback(request, exc, traceback, *its arguments) once if this part fails.

        A function with one parameter receives the job's ID, and one from si() only its arguments,
        unless it requires more.
        """
        if not isinstance(errback, Signature):
            raise Invalid("an error callback is a signature: pass task.s()")
        self._errbacks = (*self._errbacks, errback)
        return self

    link_error = on_error

    def apply_async(
        self, args: Sequence[Any] = (), kwargs: Mapping[str, Any] | None = None, **options: Any
    ) -> Job[Any]:
        """Submits the canvas, with the options of a task's apply_async."""
        whole, feed = self._called(
            args, kwargs, options.pop("link", None), options.pop("link_error", None)
        )
        if isinstance(whole, Signature):
            whole._override(options)
        one_task = isinstance(self, Signature)
        name = self.task.name if isinstance(self, Signature) else type(self).__name__
        if isinstance(self, Signature) and whole._links and self.task.definition._ignores_result:
            name = "link"  # a task drops its result only in a job of its own name
        builder = Builder(name, options.pop("queue", None) or "", one_task and not whole._links)
        built = whole._build(builder, feed)
        graph, client, options = builder.finish(built), self._client(), submit_options(options)

        def submit(graph: bytes, options: dict[str, Any]) -> Job[Any]:
            return client._submit(graph, builder.input, options, built.decode)

        if builder.errbacks and options.get("batch"):
            raise Invalid(
                "a job with error callbacks cannot join a batch: use the batch's on_death"
            )
        with contextlib.ExitStack() as stack:
            if builder.errbacks:
                options["batch"] = stack.enter_context(errback_batch(client, builder.errbacks))
            job = submit_expiring(submit, graph, options, retries=one_task)
        job._itemize = built.itemize
        return job

    def apply(
        self,
        args: Sequence[Any] = (),
        kwargs: Mapping[str, Any] | None = None,
        *,
        link: Canvas | Sequence[Canvas] | None = None,
        link_error: Signature | Sequence[Signature] | None = None,
        task_id: str | None = None,
        headers: Mapping[str, str] | None = None,
        throw: bool = False,
    ) -> EagerResult[Any]:
        """Runs the canvas here and now, without a cluster, hooks, delays or timeouts.

        With `throw`, a failure is raised at once instead of by the result's `get`.
        """
        whole, feed = self._called(args, kwargs, link, link_error)
        job = LocalJob(task_id, headers)
        return job.finish(whole._apply(job, feed), throw)

    def _called(
        self, args: Sequence[Any], kwargs: Mapping[str, Any] | None, links: Any, errbacks: Any
    ) -> tuple[Canvas, Feed]:
        """A copy with the callbacks of one call, and what its first tasks receive."""
        whole = copy.copy(self)
        for given, add in ((links, whole.link), (errbacks, whole.on_error)):
            for callback in given if isinstance(given, (list, tuple)) else [given] if given else []:
                add(callback)
        args, kwargs = _reusable(args or (), kwargs or {})
        if isinstance(whole, Signature):  # even one from si() takes these
            whole.kwargs = {**whole.kwargs, **kwargs}
        return whole, Feed(args, kwargs=kwargs)

    def _build(self, builder: Builder, feed: Feed) -> Built:
        # The callback of a chord's body also handles failures in its header.
        first = builder.size if feed.header is None else feed.header
        built = self._add(builder, feed)
        if self._errbacks and builder.links:
            raise Invalid("a link cannot have an error callback: its failure does not fail the job")
        if self._links:
            builder.links += 1
            callbacks = [link._build(builder, built.feed()) for link in self._links]
            builder.links -= 1
            built = builder.linked(built, callbacks)
        for errback in self._errbacks:
            builder.on_error(errback._as_errback(builder), first)
        return built

    def _apply(self, job: LocalJob, feed: Feed) -> Done:
        done = self._run(job, feed)
        if done.error is not None:
            self._report(job, done)
            return done
        for link in self._links:
            link._apply(job, Feed((done.argument(),)))
        return done

    def _report(self, job: LocalJob, failed: Done) -> None:
        for errback in self._errbacks:
            job.call_errback(errback._call_as_errback, failed)

    def _client(self) -> Client:
        from ._app import current_app  # it imports this module

        first = self._first()
        return first.task._client() if first else current_app().client

    @abstractmethod
    def _add(self, builder: Builder, feed: Feed) -> Built: ...

    @abstractmethod
    def _run(self, job: LocalJob, feed: Feed) -> Done: ...

    @abstractmethod
    def _first(self) -> Signature | None: ...


def _reusable(args: Sequence[Any], kwargs: Mapping[str, Any]) -> Arguments:
    """Replaces iterators with lists, because several tasks or submissions may need their items."""

    def listed(value: Any) -> Any:
        return list(value) if isinstance(value, Iterator) else value

    return tuple(map(listed, args)), {name: listed(value) for name, value in kwargs.items()}


class Signature(Canvas):
    """A task with some or all of its arguments, from task.s(...) or task.si(...)."""

    def __init__(
        self, task: BoundTask, args: Sequence[Any], kwargs: Mapping[str, Any], immutable: bool
    ) -> None:
        self.task, self.immutable = task, immutable
        self.args, self.kwargs = _reusable(args, kwargs)
        self._options: dict[str, Any] = {}
        self._countdown: Span | None = None

    def __repr__(self) -> str:
        return f"<Signature {self.task.name}>"

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        """Runs the function directly, as Celery does for a single signature."""
        merged = self._arguments(Feed(args, kwargs=kwargs))
        return self.task(*merged[0], **merged[1])

    def set(
        self,
        *,
        queue: str | None = None,
        priority: int | None = None,
        countdown: Span | None = None,
        **unknown: NoReturn,
    ) -> Signature:
        """Sets options of this call."""
        reject_options("set", unknown)
        given = {"queue": queue, "priority": priority}
        self._options = self._options | {k: v for k, v in given.items() if v is not None}
        self._countdown = self._countdown if countdown is None else not_negative(countdown)
        return self

    def _override(self, options: Mapping[str, Any]) -> None:
        """As in Celery, the options of apply_async replace those of `set`."""
        self.set(queue=options.get("queue") or None)
        if options.get("countdown") is not None:
            self._countdown = None

    def _step(self, builder: Builder) -> Task[Any, Any]:
        """The task without its conversion, for an input that is already JSON."""
        queue: dict[str, Any] = {"queue": builder.queue} if builder.queue else {}
        return dataclasses.replace(
            self.task.definition, _parameters=None, **(queue | self._options)
        )

    def _arguments(self, feed: Feed) -> Arguments:
        if self.immutable:
            return self.args, self.kwargs
        return (*feed.args, *self.args), {**self.kwargs, **feed.kwargs}

    def _input(self, feed: Feed) -> Any:
        return self.task._parameters.encode(*self._arguments(feed), steps=has_step(feed.args))

    def _decoder(self) -> Decoder:
        return self.task._decode or (lambda doc: doc)

    def _add(self, builder: Builder, feed: Feed) -> Built:
        step = builder.step(self._step(builder), self._input(feed), feed, self._countdown)
        step._type = self.task._parameters.result
        return Built(step, [step], self._decoder())

    def _run(self, job: LocalJob, feed: Feed) -> Done:
        return job.run(self.task, self._input(feed))

    def _told(self) -> int:
        """As an error callback: how many arguments about the failure it receives."""
        if self.immutable:  # it gets all three only if it cannot be called without them
            return 0 if self.task._parameters.accepts(self.args, self.kwargs) else 3
        return 1 if self.task._parameters.takes_one else 3

    def _as_errback(self, builder: Builder) -> Errback:
        if self._countdown:
            warn_once(f"task {self.task.name}: countdown has no effect on an error callback")
        doc = self.task._errback_parameters(self._told()).encode(self.args, self.kwargs)
        return Errback(self._step(builder), doc, self._told())

    def _call_as_errback(self, request: Request, error: JobFailed) -> Any:
        return self(*about_failure(self._told(), request, error))

    def _first(self) -> Signature:
        return self


class _Composite(Canvas):
    def __init__(self, *parts: Canvas | Iterable[Canvas]) -> None:
        self.tasks: list[Canvas] = []
        for part in parts:
            for one in part if isinstance(part, Iterable) else [part]:
                if not isinstance(one, Canvas):
                    raise Invalid(f"{one!r} is not a signature: pass task.s(...)")
                self.tasks.append(one)

    def _first(self) -> Signature | None:
        return next(filter(None, (part._first() for part in self.tasks)), None)


class chain(_Composite):
    """Runs its parts in order. Each receives the previous result as its first argument."""

    def __or__(self, other: Canvas) -> chain:
        # Staying flat keeps a chain that is built in a loop within the recursion limit.
        return chain(self, other) if self._errbacks or self._links else chain(*self.tasks, other)

    def _parts(self) -> list[Canvas]:
        if not self.tasks:
            raise Invalid("a chain needs at least one task")
        return self.tasks

    def _add(self, builder: Builder, feed: Feed) -> Built:
        for part in self._parts():
            built = part._build(builder, feed)
            feed = built.feed()
        return built

    def _run(self, job: LocalJob, feed: Feed) -> Done:
        parts = self._parts()
        for i, part in enumerate(parts):
            done = part._apply(job, feed)
            if done.error is None:
                feed = Feed((done.argument(),))
            elif i + 1 < len(parts):
                if done.group:
                    parts[i + 1]._report(job, done)
                return dataclasses.replace(done, value=done.error, group=False)
        return done


class group(_Composite):
    """Runs its parts in parallel, and returns the list of their results.

    If one fails, the others are canceled. With `run_all`, they finish before the group fails.
    """

    def __init__(self, *parts: Canvas | Iterable[Canvas], run_all: bool = False) -> None:
        super().__init__(*parts)
        self.run_all: bool = run_all or any(_is_inline(p) and p.run_all for p in self.tasks)

    def _members(self) -> list[Canvas]:
        """As in Celery, the members of a nested group join the outer one."""
        members: list[Canvas] = []
        for part in self.tasks:
            for member in part._members() if _is_inline(part) else [part]:
                if member is not part and part._errbacks:
                    member = copy.copy(member)
                    member._errbacks += part._errbacks
                members.append(member)
        return members

    def _add(self, builder: Builder, feed: Feed) -> Built:
        first, members = builder.size, self._members()
        calls = _uniform(members, feed)
        built = (
            self._branches(builder, feed, members)
            if calls is None
            else self._map(builder, feed, calls)
        )
        return dataclasses.replace(
            built, header=first, itemize=built.itemize if self.run_all else None
        )

    def _map(self, builder: Builder, feed: Feed, calls: list[Signature]) -> Built:
        """A map is one step at any length."""
        task = calls[0]._step(builder) if calls else "fanfold.empty"
        step = builder.map(task, [call._input(feed) for call in calls], feed, self.run_all)
        if calls:
            step._type = collection(list, calls[0].task._parameters.result)
        decoders = [call._decoder() for call in calls]
        return Built(
            step,
            [step],
            functools.partial(_decode_each, decoders),
            itemize=lambda remains: remains.items(step._expr["step"], decoders),
        )

    def _branches(self, builder: Builder, feed: Feed, members: list[Canvas]) -> Built:
        parts, described = [], []
        for member in members:
            first = builder.size
            parts.append(part := member._build(builder, feed))
            described.append((builder.steps_from(first), part.value._expr, part.decode))
        if self.run_all and (call := self._first()):
            value, last = builder.join_all(parts, call._step(builder), feed)
        else:
            value, last = builder.join([part.value for part in parts])
        return Built(
            value,
            [last],
            functools.partial(_decode_each, [part.decode for part in parts]),
            itemize=lambda remains: [remains.member(*member) for member in described],
        )

    def _run(self, job: LocalJob, feed: Feed) -> Done:
        return joined([member._apply(job, feed) for member in self._members()])


def _is_inline(part: Canvas) -> TypeGuard[group]:
    """Whether it is a group whose own list of results is not needed."""
    return isinstance(part, group) and not part._links


def _decode_each(decoders: list[Decoder], docs: list[Any]) -> list[Any]:
    return [decode(doc) for decode, doc in zip(decoders, docs, strict=True)]


def _uniform(members: list[Canvas], feed: Feed) -> list[Signature] | None:
    """The members, if they are calls of one task that differ only in constant arguments."""
    calls, fed = [m for m in members if isinstance(m, Signature)], has_step(feed.args)
    same = len(calls) == len(members) and all(
        (c.task, c._options, c._countdown, c._errbacks, c._links)
        == (calls[0].task, calls[0]._options, None, (), ())
        and (c.immutable or not fed)
        for c in calls
    )
    return calls if same else None


class chord(chain):
    """Runs a group, then passes the list of its results to `body`."""

    def __init__(self, header: Canvas | Iterable[Canvas], body: Canvas | None = None) -> None:
        linked = isinstance(header, group) and header._links
        super().__init__(header if linked else group(header), () if body is None else body)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Job[Any]:
        """chord(header)(body) submits the chord."""
        if len(self.tasks) > 1 or len(args) != 1:
            return self.apply_async(args, kwargs)
        whole = chord(self.tasks[0], args[0])
        whole._errbacks, whole._links = self._errbacks, self._links
        return whole.apply_async((), kwargs)

    def _parts(self) -> list[Canvas]:
        if len(self.tasks) < 2:
            raise Invalid("a chord needs a body: chord(header, body) or chord(header)(body)")
        return self.tasks
