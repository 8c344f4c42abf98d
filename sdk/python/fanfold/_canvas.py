"""Celery's canvas: signatures, chain, group and chord. A whole canvas is one job."""

from __future__ import annotations

import asyncio
import copy
import dataclasses
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

from ._async_client import AsyncJob
from ._canvas_graph import Builder, Built, Feed
from ._errback import errback_batch
from ._errors import Invalid
from ._job import Job
from ._step import has_step
from ._submission import Decoder
from ._task import Task
from ._task_options import submit_options
from ._values import Span

if TYPE_CHECKING:
    from ._app_task import BoundTask
    from ._client import Client

C = TypeVar("C", bound="Canvas")


class Canvas(ABC):
    """A signature, chain, group or chord. `a | b` is chain(a, b)."""

    _errbacks: tuple[Signature, ...] = ()

    def __or__(self, other: Canvas) -> chain:
        return chain(self, other)

    def __call__(self, *args: Any) -> Job[Any]:
        return self.apply_async(args)

    def delay(self, *args: Any) -> Job[Any]:
        """Submits the canvas. Its first tasks receive `args` before their own."""
        return self.apply_async(args)

    async def adelay(self, *args: Any) -> AsyncJob[Any]:
        """Like delay, for asyncio."""
        return AsyncJob(await asyncio.to_thread(self.delay, *args))

    def on_error(self: C, errback: Signature) -> C:
        """Calls errback(request, exc, traceback, *its arguments) once if this part fails."""
        if not isinstance(errback, Signature):
            raise Invalid("an error callback is a signature: pass task.s()")
        self._errbacks = (*self._errbacks, errback)
        return self

    link_error = on_error

    def apply_async(
        self, args: Sequence[Any] = (), kwargs: Mapping[str, Any] | None = None, **options: Any
    ) -> Job[Any]:
        """Submits the canvas, with the options of a task's apply_async."""
        whole = copy.copy(self)
        if kwargs:
            if not isinstance(whole, Signature):
                raise Invalid("keyword arguments belong in the signatures of a canvas")
            whole.kwargs = {**whole.kwargs, **kwargs}
        linked = options.pop("link_error", None) or ()
        for errback in linked if isinstance(linked, (list, tuple)) else [linked]:
            whole.on_error(errback)
        name = self.task.name if isinstance(self, Signature) else type(self).__name__
        builder = Builder(
            name, options.pop("queue", None) or "", single=isinstance(self, Signature)
        )
        built = whole._build(builder, Feed(args or ()))
        graph, client, options = builder.finish(built), self._client(), submit_options(options)
        doc = builder.input
        if not builder.errbacks:
            return client._submit(graph, doc, options, built.decode)
        if options.get("batch"):
            raise Invalid(
                "a job with error callbacks cannot join a batch: use the batch's on_death"
            )
        with errback_batch(client, builder.errbacks) as batch:
            return client._submit(graph, doc, options | {"batch": batch}, built.decode)

    def _build(self, builder: Builder, feed: Feed) -> Built:
        # The callback of a chord's body also handles failures in its header.
        first = builder.size if feed.header is None else feed.header
        built = self._add(builder, feed)
        for errback in self._errbacks:
            doc = errback.task._errback_parameters.encode(errback.args, errback.kwargs)
            builder.on_error(errback._step(builder), doc, first)
        return built

    def _client(self) -> Client:
        from ._app import current_app  # it imports this module

        first = self._first()
        return first.task._client() if first else current_app().client

    @abstractmethod
    def _add(self, builder: Builder, feed: Feed) -> Built: ...

    @abstractmethod
    def _first(self) -> Signature | None: ...


class Signature(Canvas):
    """A task with some or all of its arguments, from task.s(...) or task.si(...)."""

    def __init__(
        self, task: BoundTask, args: Sequence[Any], kwargs: Mapping[str, Any], immutable: bool
    ) -> None:
        self.task, self.args, self.kwargs, self.immutable = task, args, kwargs, immutable
        self._options: dict[str, Any] = {}
        self._countdown: Span | None = None

    def __repr__(self) -> str:
        return f"<Signature {self.task.name}>"

    def __call__(self, *args: Any) -> Any:
        """Runs the function directly, as Celery does for a single signature."""
        return self.task(*(() if self.immutable else args), *self.args, **self.kwargs)

    def set(
        self,
        *,
        queue: str | None = None,
        priority: int | None = None,
        countdown: Span | None = None,
    ) -> Signature:
        """Sets options of this call."""
        given = {"queue": queue, "priority": priority}
        self._options = self._options | {k: v for k, v in given.items() if v is not None}
        self._countdown = self._countdown if countdown is None else countdown
        return self

    def _step(self, builder: Builder) -> Task[Any, Any]:
        """The task without its conversion, for an input that is already JSON."""
        queue: dict[str, Any] = {"queue": builder.queue} if builder.queue else {}
        return dataclasses.replace(
            self.task.definition, _parameters=None, **(queue | self._options)
        )

    def _input(self, feed: Feed) -> Any:
        args = self.args if self.immutable else (*feed.args, *self.args)
        return self.task._parameters.encode(args, self.kwargs, steps=has_step(feed.args))

    def _decoder(self) -> Decoder:
        return self.task._decode or (lambda doc: doc)

    def _add(self, builder: Builder, feed: Feed) -> Built:
        value = builder.value(self._input(feed))
        step = builder.flow.step(
            self._step(builder), value, after=feed.after, delay=self._countdown
        )
        return Built(step, [step], self._decoder())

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
        return chain(self, other) if self._errbacks else chain(*self.tasks, other)

    def _add(self, builder: Builder, feed: Feed) -> Built:
        if not self.tasks:
            raise Invalid("a chain needs at least one task")
        for part in self.tasks:
            built = part._build(builder, feed)
            feed = built.feed()
        return built


class group(_Composite):
    """Runs its parts in parallel, and returns the list of their results."""

    def _members(self) -> list[Canvas]:
        """As in Celery, the members of a nested group join the outer one."""
        members: list[Canvas] = []
        for part in self.tasks:
            for member in part._members() if isinstance(part, group) else [part]:
                if member is not part and part._errbacks:
                    member = copy.copy(member)
                    member._errbacks += part._errbacks
                members.append(member)
        return members

    def _add(self, builder: Builder, feed: Feed) -> Built:
        first, members = builder.size, self._members()
        if (calls := _uniform(members, feed)) is not None:
            # A map is one step at any length.
            task = calls[0]._step(builder) if calls else "fanfold.empty"
            items = builder.value([call._input(feed) for call in calls])
            value = last = builder.flow.map(task, items, after=feed.after)
            decoders = [call._decoder() for call in calls]
        else:
            parts = [member._build(builder, feed) for member in members]
            value, last = builder.join([part.value for part in parts])
            decoders = [part.decode for part in parts]
        return Built(
            value, [last], lambda docs: [d(v) for d, v in zip(decoders, docs, strict=True)], first
        )


def _uniform(members: list[Canvas], feed: Feed) -> list[Signature] | None:
    """The members, if they are calls of one task that differ only in constant arguments."""
    calls, fed = [m for m in members if isinstance(m, Signature)], has_step(feed.args)
    same = len(calls) == len(members) and all(
        (c.task, c._options, c._countdown, c._errbacks)
        == (calls[0].task, calls[0]._options, None, ())
        and (c.immutable or not fed)
        for c in calls
    )
    return calls if same else None


class chord(chain):
    """Runs a group, then passes the list of its results to `body`."""

    def __init__(self, header: Canvas | Iterable[Canvas], body: Canvas | None = None) -> None:
        super().__init__(group(header), () if body is None else body)

    def __call__(self, *args: Any) -> Job[Any]:
        """chord(header)(body) submits the chord."""
        if len(self.tasks) > 1 or len(args) != 1:
            return self.apply_async(args)
        whole = chord(self.tasks[0], args[0])
        whole._errbacks = self._errbacks
        return whole.apply_async()

    def _add(self, builder: Builder, feed: Feed) -> Built:
        if len(self.tasks) < 2:
            raise Invalid("a chord needs a body: chord(header, body) or chord(header)(body)")
        return super()._add(builder, feed)
