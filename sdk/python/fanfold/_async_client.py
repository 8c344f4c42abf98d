"""The client for asyncio.

Short calls run in the loop's executor. Waiting for a result holds no thread of it.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable, Sequence
from typing import Any, Generic, Literal, overload

from ._client import Client
from ._errors import Error, JobError
from ._failures import is_verdict
from ._graph import Workflow
from ._job import Job, JobStatus, T
from ._obstacles import Obstacles
from ._registered import Registered
from ._results import deadline, inline_result, wait_over
from ._submission import Unit
from ._task import HasTask, In, Out, Task
from ._values import Span, millis
from ._waiter import JobResult, waiter_of


class AsyncJob(Generic[T]):
    """A Job whose methods are coroutines."""

    def __init__(self, job: Job[T]) -> None:
        self.id, self.existing = job.id, job.existing
        self._job = job

    def __repr__(self) -> str:
        return f"<AsyncJob {self.id}>"

    @overload
    async def result(
        self, timeout: Span | None = None, *, propagate: Literal[True] = True
    ) -> T: ...
    @overload
    async def result(self, timeout: Span | None = None, *, propagate: bool) -> Any: ...
    async def result(self, timeout: Span | None = None, *, propagate: bool = True) -> Any:
        """Waits for the result, as Job.result does. Canceling the wait leaves the job running."""
        end = deadline(timeout)
        try:
            return await self._wait(timeout)
        except JobError as e:
            if propagate:
                raise
            return await asyncio.to_thread(self._job._unsuccessful, e, end)

    get = result

    async def _wait(self, timeout: Span | None) -> T:
        seconds = None if timeout is None else millis(timeout, "timeout") / 1000
        if seconds == 0:
            return await asyncio.to_thread(self._job.result, 0)
        end = deadline(timeout)
        try:
            result = await asyncio.wait_for(self._outcome(), seconds)
        except asyncio.TimeoutError:
            raise wait_over(self.id) from None
        # Each of these takes further calls.
        if result.keys() & {"large", "undo", "refused"} or is_verdict(result.get("error", {})):
            left = None if end is None else max(0.001, end - time.monotonic())
            return await asyncio.to_thread(self._job.result, left)
        return self._job._typed(inline_result(self.id, result, self._job._parse))

    async def _outcome(self) -> JobResult:
        obstacles = Obstacles(self.id, None)  # the caller enforces the timeout
        while True:
            # The cluster's answers carry the ID in upper case.
            with waiter_of(self._job._client).watch(self.id.upper()) as future:
                try:
                    return await asyncio.wrap_future(future)
                except Error as e:
                    pause = obstacles.pause_after(e)
            await asyncio.sleep(pause)

    async def status(self) -> JobStatus:
        return await asyncio.to_thread(self._job.status)

    async def cancel(self, reason: str = "") -> None:
        await asyncio.to_thread(self._job.cancel, reason)

    async def signal(self, name: str, value: Any = None, **options: Any) -> None:
        await asyncio.to_thread(self._job.signal, name, value, **options)


class AsyncClient:
    """A Client whose methods are coroutines. It takes the same arguments.

    `sync` is the underlying Client, for management calls through asyncio.to_thread.
    """

    def __init__(self, addresses: str | Sequence[str] | None = None, **options: Any) -> None:
        self.sync = Client(addresses, **options)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.sync.close()

    @overload
    async def submit(self, unit: Task[In, Out], value: In, **options: Any) -> AsyncJob[Out]: ...
    @overload
    async def submit(
        self, unit: str | Workflow | Registered | HasTask, value: Any = None, **options: Any
    ) -> AsyncJob[Any]: ...
    async def submit(self, unit: Unit, value: Any = None, **options: Any) -> AsyncJob[Any]:
        return AsyncJob(await asyncio.to_thread(lambda: self.sync.submit(unit, value, **options)))

    async def submit_many(
        self, unit: Unit, values: Iterable[Any], **options: Any
    ) -> list[AsyncJob[Any]]:
        jobs = await asyncio.to_thread(self.sync.submit_many, unit, values, **options)
        return [AsyncJob(job) for job in jobs]

    def job(self, job_id: str) -> AsyncJob[Any]:
        return AsyncJob(self.sync.job(job_id))

    async def signal(self, name: str, value: Any = None, **options: Any) -> str | None:
        return await asyncio.to_thread(self.sync.signal, name, value, **options)

    async def call(self, method: str, message: dict[str, Any] | None = None) -> dict[str, Any]:
        return await asyncio.to_thread(self.sync.call, method, message)
