"""Waits for a job's result, through outages."""

from __future__ import annotations

import base64
import logging
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

from ._context import Stopped
from ._errors import (
    Error,
    JobCanceled,
    JobError,
    JobFailed,
    NotEnded,
    NotFound,
    Unavailable,
    WaitOver,
    WaitUnavailable,
)
from ._failures import causes, is_verdict
from ._obstacles import Obstacles
from ._values import Span, millis, value_of
from ._wire import TRY_TIMEOUT

if TYPE_CHECKING:
    from ._client import Client

T = TypeVar("T")
Parser = Callable[[bytes], Any]

FINAL_STATES = ("SUCCESS", "FAILURE", "CANCELED")

_log = logging.getLogger("fanfold")
_LONG_POLL = 2.0  # short, because a request that has reached a frozen node looks the same


def deadline(timeout: Span | None) -> float | None:
    """When a wait that starts now ends, by time.monotonic."""
    return None if timeout is None else time.monotonic() + millis(timeout, "timeout") / 1000


def wait_for_result(
    client: Client, job: str, timeout: Span | None, parse: Parser = value_of
) -> Any:
    seconds = None if timeout is None else millis(timeout, "timeout") / 1000
    end = deadline(timeout)
    answer = _wait(client, job, end, once=seconds == 0)
    result = answer["result"]
    if is_verdict(result.get("error", {})):
        raise causes(answer["job"])[0]
    if result.get("large"):
        ask = {"id": job, "namespace": client.namespace, "result": True}
        return parse(persist(job, end, lambda: client.nodes.read(ask, client.timeout)))
    try:
        return inline_result(job, result, parse)
    except JobError as e:
        e.undo = _compensation(client, job, result.get("undo", {}), end)
        raise


def inline_result(job: str, result: dict[str, Any], parse: Parser) -> Any:
    """The value of a JobResult that is not large, or its error."""
    if result.get("state") == "FAILURE":
        raise JobFailed(job, result.get("error", {}))
    if result.get("state") == "CANCELED":
        raise JobCanceled(job, result.get("error", {}))
    return parse(base64.b64decode(result.get("result", "")))


def wait_over(job: str) -> WaitOver:
    return WaitOver(f"job {job} did not finish within the timeout; it is still running")


def persist(job: str, end: float | None, call: Callable[[], T]) -> T:
    """Repeats a read until `end`: the caller's timeout counts, not that of a single call."""
    obstacles = Obstacles(job, end)
    while True:
        try:
            return call()
        except Unavailable as e:
            if end is not None and time.monotonic() >= end:
                raise WaitUnavailable(
                    f"job {job}: the timeout expired during an outage: {e}", e.code
                ) from e
            _log.warning("still waiting for job %s; the cluster is unavailable: %s", job, e)
            time.sleep(0.1)
        except Error as e:
            time.sleep(obstacles.pause_after(e))


def _wait(client: Client, job: str, end: float | None, once: bool = False) -> dict[str, Any]:
    def poll() -> dict[str, Any]:
        wait = _LONG_POLL if end is None else min(_LONG_POLL, max(0.0, end - time.monotonic()))
        ask = {
            "id": job,
            "namespace": client.namespace,
            "with_result": True,
            "wait_ms": int(wait * 1000),
        }
        patience = client.timeout if end is None else min(client.timeout, TRY_TIMEOUT)
        return client.nodes.call("GetJob", ask, wait + patience, wait=wait, changes=False)

    while True:
        answer = persist(job, end, poll)
        if answer["job"].get("state") in FINAL_STATES:
            return answer
        if once:
            raise NotEnded(f"job {job} has not finished")
        if end is not None and time.monotonic() >= end:
            raise wait_over(job)


def _compensation(client: Client, job: str, undo: dict[str, Any], end: float | None) -> str:
    """Waits for a job's compensation and returns its state. One can be followed by another."""
    while undo.get("state") == "UNDOING":
        try:
            by = _wait(client, undo["id"], end)
            if by["job"]["state"] != "SUCCESS":
                return "STUCK"
            following = _latest_compensation(client, job, end)
        except Stopped:  # concerns the task that is waiting, not the job
            raise
        except Error:  # the outcome is unknown: a further compensation may still fail
            break
        if not following or following.get("id") == undo["id"]:
            return "UNDONE"
        undo = following
    return str(undo.get("state", ""))


def _latest_compensation(client: Client, job: str, end: float | None) -> dict[str, Any]:
    """It is empty if the job was purged meanwhile."""
    try:
        answer = persist(job, end, lambda: client._read("GetJob", {"id": job}))
    except NotFound:
        return {}
    undo: dict[str, Any] = answer["job"].get("undo", {})
    return undo
