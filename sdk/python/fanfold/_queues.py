"""Client.queues and Client.limits: queue controls, rate limits and concurrency limits."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Literal

from ._errors import Invalid
from ._task import AnyTask, as_task
from ._values import Span, millis

if TYPE_CHECKING:
    from ._client import Client

LimitKind = Literal["rate", "window", "concurrency"]


@dataclass(frozen=True)
class QueueStatus:
    """A queue at the time of the request."""

    name: str
    pending: int
    running: int
    slots: int  # of all its workers
    paused: bool


def _status(q: dict[str, Any]) -> QueueStatus:
    pending, started, slots = (int(q.get(key, 0)) for key in ("pending", "started", "slots"))
    return QueueStatus(q["name"], pending, started, slots, q.get("paused", False))


class Queues:
    """The queues of a client's namespace."""

    def __init__(self, client: Client) -> None:
        self._client = client

    def get(self, queue: str) -> QueueStatus:
        return _status(self._client._read("GetQueue", {"name": {"queue": queue}})["queue"])

    def pause(self, queue: str) -> None:
        """Stops dispatching the queue's tasks. Running tasks continue."""
        self._client.call("PauseQueue", {"name": {"queue": queue}})

    def resume(self, queue: str) -> None:
        self._client.call("ResumeQueue", {"name": {"queue": queue}})

    def purge(self, queue: str) -> None:
        """Cancels the queue's waiting jobs, even half-finished ones, in the background."""
        self._client.call("PurgeQueue", {"name": {"queue": queue}})

    def list(self) -> list[QueueStatus]:
        ask = {"namespace": self._client.namespace or "default"}
        return [_status(q) for q in self._client._read("ListQueues", ask).get("queues", [])]


@dataclass(frozen=True)
class Limit:
    """A stored limit. Exactly one of `task` and `queue` is set."""

    kind: str
    n: int
    per: timedelta | None
    task: str
    queue: str
    per_partition: bool


class Limits:
    """The cluster-wide limits of a client's namespace. Each applies to a task or a queue."""

    def __init__(self, client: Client) -> None:
        self._client = client

    def set(
        self,
        kind: LimitKind,
        n: int,
        *,
        per: Span = 0,
        task: AnyTask | None = None,
        queue: str = "",
        per_partition: bool = False,
        burst: int = 0,
    ) -> None:
        """Creates or updates a limit, with immediate effect.

        A rate spaces `n` starts evenly over `per`, a window allows `n` in any span of `per`, and
        concurrency allows `n` at a time.
        """
        limit = _identity(kind, task, queue, per_partition)
        limit |= {"n": n, "period_ms": millis(per, "per"), "burst": burst}
        self._client.call("SetLimit", {"limit": limit})

    def delete(
        self,
        kind: LimitKind,
        *,
        task: AnyTask | None = None,
        queue: str = "",
        per_partition: bool = False,
    ) -> None:
        self._client.call("DeleteLimit", {"limit": _identity(kind, task, queue, per_partition)})

    def list(self) -> list[Limit]:
        ask = {"namespace": self._client.namespace or "default"}
        return [_limit(s["limit"]) for s in self._client._read("ListLimits", ask).get("limits", [])]


def _identity(kind: str, task: AnyTask | None, queue: str, per_partition: bool) -> dict[str, Any]:
    if (task is None) == (not queue):
        raise Invalid("a limit applies to either a task or a queue: pass exactly one of them")
    scope, name = ("QUEUE", queue) if task is None else ("TASK", as_task(task).name)
    return {"kind": kind.upper(), "scope": scope, "name": name, "per_partition": per_partition}


def _limit(m: dict[str, Any]) -> Limit:
    per = timedelta(milliseconds=int(m["periodMs"])) if "periodMs" in m else None
    task, queue = (m["name"], "") if m["scope"] == "TASK" else ("", m["name"])
    return Limit(m["kind"].lower(), int(m["n"]), per, task, queue, m.get("perPartition", False))
