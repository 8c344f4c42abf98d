"""App: an application's tasks, hooks and client."""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Concatenate, Literal, Protocol, cast, overload

from ._app_task import AppTask, BoundTask, P, R
from ._async_result import AsyncResult, Control
from ._celery_names import ExplainsMissing, equivalent
from ._client import Client
from ._context import CALL_HEADER
from ._errors import Invalid
from ._expiry import submit_expiring
from ._graph import graph_of
from ._hooks import Hooks
from ._job import Job
from ._task import Task
from ._task_options import TaskOptions, declaration, submit_options
from ._worker import Worker

if TYPE_CHECKING:
    from typing_extensions import Unpack

Pending = Coroutine[Any, Any, R]


class _Decorator(Protocol):
    @overload
    def __call__(self, function: Callable[P, Pending[R]], /) -> AppTask[P, Pending[R], R]: ...
    @overload
    def __call__(self, function: Callable[P, R], /) -> AppTask[P, R, R]: ...


class _BoundDecorator(Protocol):
    @overload
    def __call__(
        self, function: Callable[Concatenate[BoundTask, P], Pending[R]], /
    ) -> AppTask[P, Pending[R], R]: ...
    @overload
    def __call__(self, function: Callable[Concatenate[BoundTask, P], R], /) -> AppTask[P, R, R]: ...


class _Registry:
    def __init__(self, name: str, client: Callable[[], Client]) -> None:
        self.name = name
        self._get_client = client
        self._tasks: dict[str, BoundTask] = {}

    @overload
    def task(self, function: Callable[P, Pending[R]], /) -> AppTask[P, Pending[R], R]: ...
    @overload
    def task(self, function: Callable[P, R], /) -> AppTask[P, R, R]: ...
    @overload
    def task(self, *, bind: Literal[True], **options: Unpack[TaskOptions]) -> _BoundDecorator: ...
    @overload
    def task(
        self, *, bind: Literal[False] = False, **options: Unpack[TaskOptions]
    ) -> _Decorator: ...
    def task(self, *given: Any, bind: bool = False, **options: Any) -> Any:
        """Declares a task. With `bind`, the function's first argument is the task itself."""

        def declare(function: Callable[..., Any]) -> BoundTask:
            if not callable(function):
                raise Invalid(f"{function!r} is not a function: pass a task's name as name=...")
            declared = declaration(
                f"{self._module(function)}.{function.__name__}", cast(TaskOptions, options)
            )
            made: BoundTask = AppTask(function, declared, bind, self._get_client)
            other = self._tasks.get(made.name)
            if other and _place(other._function) != _place(function):  # a reload is no conflict
                raise Invalid(f"two tasks are named {made.name}")
            self._tasks[made.name] = made
            return made

        return declare(*given) if given else declare

    def _module(self, function: Callable[..., Any]) -> str:
        """A script's tasks get the names that they have when a worker imports it."""
        if function.__module__ != "__main__":
            return function.__module__
        main = sys.modules["__main__"]
        script = os.path.splitext(os.path.basename(getattr(main, "__file__", "")))[0]
        return getattr(main.__spec__, "name", "") or script or self.name or "__main__"


def _place(function: Callable[..., Any]) -> tuple[str, str]:
    return function.__module__, function.__qualname__


class App(ExplainsMissing, _Registry):
    """An application's tasks and hooks. Its addresses and options are those of Client.

    It connects at first use, so importing a module of tasks needs no cluster.
    """

    def __init__(
        self, name: str = "", addresses: str | Sequence[str] | None = None, **options: Any
    ) -> None:
        super().__init__(name, lambda: self.client)
        self.hooks = Hooks()
        self.control = Control(self)
        self._settings: dict[str, Any] = {}
        self._client: Client | None = None
        self.configure(addresses=addresses, **options)
        apps.append(self)

    def configure(self, **options: Any) -> None:
        """Changes arguments of the client. Existing jobs and workers keep the previous one."""
        if unknown := options.keys() - {
            "addresses",
            "namespace",
            "timeout",
            "tls",
            "certificates",
            "token",
            "worker_token",
        }:
            raise Invalid(
                f"App has no option {min(unknown)}: its options are those of Client; "
                + equivalent(min(unknown))
            )
        self._settings = self._settings | options
        self._client = None

    @property
    def client(self) -> Client:
        if self._client is None:  # threads that race here each get a working client
            self._client = Client(**self._settings)
        return self._client

    @property
    def tasks(self) -> list[BoundTask]:
        """The tasks of this app, and all shared tasks."""
        return [*_shared._tasks.values(), *self._tasks.values()]

    def send_task(
        self,
        name: str,
        args: Sequence[Any] | None = None,
        kwargs: Mapping[str, Any] | None = None,
        **options: Any,
    ) -> Job[Any]:
        """Like apply_async, for an @app.task that this program may not have imported."""
        if task := self._tasks.get(name) or _shared._tasks.get(name):
            return task.apply_async(args or (), kwargs, **options)
        graph = graph_of(Task(name, queue=options.pop("queue", "")))
        options = submit_options(options)
        options["headers"] = {**(options.get("headers") or {}), CALL_HEADER: name}
        doc = {"args": list(args or ()), "kwargs": dict(kwargs or {})}

        def submit(graph: bytes, options: dict[str, Any]) -> Job[Any]:
            return self.client._submit(graph, doc, options, None)

        return submit_expiring(submit, graph, options, retries=True)

    def AsyncResult(self, job_id: str) -> AsyncResult:
        return AsyncResult(job_id, self)

    def worker(self, **options: Any) -> Worker:
        """A Worker for all tasks and their queues, with reused threads unless `pool` is given."""
        defaults: dict[str, Any] = {"pool": "threads", "hooks": self.hooks}
        return Worker(self.client, self.tasks, **(defaults | options))


apps: list[App] = []  # in order of creation
_creating = threading.Lock()


def current_app() -> App:
    """The app that shared tasks use: the latest one created, or a default one."""
    if not apps:
        with _creating:
            if not apps:
                App()
    return apps[-1]


_shared = _Registry("", lambda: current_app().client)
shared_task = _shared.task  # like App.task, for modules that cannot import the app
