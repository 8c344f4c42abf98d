"""Client.dead: the dead-letter queue."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any

from ._answers import Steps, forced
from ._values import moment

if TYPE_CHECKING:
    from ._client import Client


@dataclass(frozen=True)
class DeadJob:
    """A failed job."""

    id: str
    workflow: str
    step: str
    queue: str
    error_type: str
    message: str  # its first 200 bytes
    failed: datetime | None


def _dead(d: dict[str, Any]) -> DeadJob:
    workflow, step, queue, kind, message = (
        d.get(k, "") for k in ("workflow", "step", "queue", "errorType", "message")
    )
    return DeadJob(d["id"], workflow, step, queue, kind, message, moment(d.get("finishedMs")))


class DeadLetters:
    """The failed jobs of a client's namespace. An empty filter matches all of them."""

    def __init__(self, client: Client) -> None:
        self._client = client

    def list(
        self, *, workflow: str = "", queue: str = "", error_type: str = ""
    ) -> Iterator[DeadJob]:
        """Lists failed jobs, newest first."""
        match = {"workflow": workflow, "queue": queue, "error_type": error_type}
        return map(_dead, self._client._pages("ListDead", {"filter": match}, "jobs"))

    def retry(self, job_id: str, **answers: Steps) -> None:
        """Resumes a job where it failed. It takes the answers of Client.retry."""
        self._client.retry(job_id, **answers)

    def discard(self, job_id: str, reason: str, *, force: bool = False) -> None:
        """Deletes a failed job permanently. Abandoning a stuck compensation needs `force`."""
        self._client.call("DiscardJob", {"id": job_id, "reason": reason, **forced(force)})
