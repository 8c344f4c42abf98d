"""Client.batches: groups of independent jobs with callbacks."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any

from ._errors import JobCanceled, JobError, JobFailed, WaitOver
from ._graph import Workflow, graph_of
from ._job import Job
from ._submission import Unit
from ._task import AnyTask
from ._values import Span, base, document, instant, millis, new_id

if TYPE_CHECKING:
    from ._client import Client


@dataclass(frozen=True)
class BatchStatus:
    """A batch at the time of the request."""

    id: str
    name: str
    state: str  # OPEN, CLOSED, COMPLETE, SUCCESS, CANCELED or EXPIRED
    total: int
    succeeded: int
    failed: int
    canceled: int
    callbacks: dict[str, str]  # IDs of the callback jobs so far, by "success", "complete", "death"


def _status(b: dict[str, Any]) -> BatchStatus:
    total, succeeded, failed, canceled = (
        int(b.get(k, 0)) for k in ("total", "succeeded", "failed", "canceled")
    )
    callbacks = {e: b[e + "Job"] for e in ("success", "complete", "death") if e + "Job" in b}
    return BatchStatus(
        b["id"], b.get("name", ""), b["state"], total, succeeded, failed, canceled, callbacks
    )


def _unsuccessful(status: BatchStatus) -> JobError:
    counts = f"{status.succeeded} of {status.total} jobs succeeded"
    message = f"batch {status.id} is {status.state}: {counts}"
    kind = JobCanceled if status.state == "CANCELED" else JobFailed
    error = kind(status.id, {"message": message})
    error.args = (message,)  # the usual text would call the batch a job
    return error


class Batch:
    """A batch. A `with` block closes it at its end, or cancels it if the block raises."""

    def __init__(self, client: Client, batch_id: str) -> None:
        self.id = batch_id
        self._client = client

    def __enter__(self) -> Batch:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None:
            self.close()
        else:  # closing would report a partly filled batch as a success
            self.cancel(f"{kind.__name__} while the batch was being filled")

    def submit(self, unit: Unit, value: Any = None, **options: Any) -> Job[Any]:
        return self._client.submit(unit, value, batch=self.id, **options)

    def submit_many(self, unit: Unit, values: Iterable[Any], **options: Any) -> list[Job[Any]]:
        return self._client.submit_many(unit, values, batch=self.id, **options)

    def close(self) -> None:
        """Lets the batch complete once its jobs have finished."""
        self._client.call("CloseBatch", {"id": self.id})

    def cancel(self, reason: str = "") -> None:
        self._client.call("CancelBatch", {"id": self.id, "reason": reason})

    def status(self) -> BatchStatus:
        return _status(self._client._read("GetBatch", {"id": self.id})["batch"])

    def wait(self, timeout: Span | None = None) -> BatchStatus:
        """Polls until the batch has finished. Raises WaitOver at the timeout.

        Unless all its jobs have succeeded, it raises JobFailed, or JobCanceled for a canceled
        batch. Their `job` is the batch's ID, and `status()` has the counts.
        """
        end = (
            float("inf")
            if timeout is None
            else time.monotonic() + millis(timeout, "timeout") / 1000
        )
        pause = 0.01
        while (status := self.status()).state in ("OPEN", "CLOSED"):
            if time.monotonic() >= end:
                raise WaitOver(f"batch {self.id} is still {status.state} after the timeout")
            time.sleep(max(0.0, min(pause, end - time.monotonic())))
            pause = min(2 * pause, 1.0)
        if status.state != "SUCCESS":
            raise _unsuccessful(status)
        return status


class Batches:
    """The batches of a client's namespace."""

    def __init__(self, client: Client) -> None:
        self._client = client

    def create(
        self,
        name: str = "",
        *,
        on_success: AnyTask | Workflow | None = None,
        on_complete: AnyTask | Workflow | None = None,
        on_death: AnyTask | Workflow | None = None,
        data: Any = None,
        expires: datetime | None = None,
        retain: Span = 0,
    ) -> Batch:
        """Creates a batch. A callback receives a dict with the batch's counts and `data`."""
        message: dict[str, Any] = {
            "id": new_id(),
            "name": name,
            "expires_ms": instant(expires, "expires") if expires else 0,
            "retain_ms": millis(retain, "retain"),
        }
        callbacks = {"on_success": on_success, "on_complete": on_complete, "on_death": on_death}
        for event, unit in callbacks.items():
            if unit is not None:
                message[event] = {
                    "graph": base(graph_of(unit)),
                    "data": base(document(data, "data")),
                }
        return Batch(self._client, self._client.call("CreateBatch", message)["id"])

    def get(self, batch_id: str) -> Batch:
        """A handle for an existing batch."""
        return Batch(self._client, batch_id)

    def list(self, state: str = "") -> Iterator[BatchStatus]:
        """Lists batches, newest first."""
        return map(_status, self._client._pages("ListBatches", {"state": state}, "batches"))
