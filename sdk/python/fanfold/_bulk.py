"""Sends many jobs in few requests, and keeps track of which ones exist if it fails."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable
from typing import Any

from ._errors import UNIQUE_CAVEAT, BulkProgress, Error, OutcomeUnknown, may_leave_no_trace, refusal

_MESSAGE_JOBS = 1000
_MESSAGE_BYTES = 800_000  # stock proxies accept 1 MiB, and JSON adds to the sizes that are counted

Message = dict[str, Any]


def rejection(result: Message) -> Error:
    """The error of a SubmitResult that has one."""
    e = result["error"]
    retry_after = int(e.get("retryAfterMs", 0)) / 1000
    return refusal(e.get("code", ""), e.get("message", ""), retry_after, e.get("subcode", ""))


def submit_all(
    jobs: Iterable[tuple[Message, int]], send: Callable[[list[Message]], list[Message]]
) -> list[Message]:
    """Sends (job, size) pairs and returns their SubmitResults. An error gets a `bulk` attribute."""
    results: list[Message] = []
    pending: list[Message] = []
    unknown: dict[int, Message] = {}
    size = 0

    def flush() -> None:
        some = pending.copy()
        pending.clear()
        try:
            answered = send(some)
        except BaseException as e:
            if isinstance(e, OutcomeUnknown) or not isinstance(e, Error):
                unknown.update(enumerate(some, len(results)))
            raise
        for i, result in enumerate(answered):
            if "error" in result and result["error"].get("code") == OutcomeUnknown.code:
                unknown[len(results) + i] = some[i]
        results.extend(answered)
        for result in answered:
            if "error" in result:
                raise rejection(result)

    try:
        for job, job_size in jobs:
            if pending and (len(pending) >= _MESSAGE_JOBS or size + job_size > _MESSAGE_BYTES):
                flush()
                size = 0
            pending.append(job)
            size += job_size
        if pending:
            flush()
    except BaseException as e:  # also the caller's own, from its iterator, and Ctrl-C
        created = {i: r["id"] for i, r in enumerate(results) if "error" not in r}
        rejected = (i for i, r in enumerate(results) if "error" in r)
        failed = next(rejected, len(results) + len(pending))
        progress = BulkProgress(failed, created, {i: job["id"] for i, job in unknown.items()})
        caveat = UNIQUE_CAVEAT if any(map(may_leave_no_trace, unknown.values())) else ""
        _annotate(e, progress, caveat)
        raise
    return results


def _annotate(error: BaseException, progress: BulkProgress, caveat: str) -> None:
    with contextlib.suppress(AttributeError):
        error.bulk = progress  # type: ignore[attr-defined]
    if isinstance(error, Error):
        maybe = f" and {len(progress.unknown)} more may exist" if progress.unknown else ""
        advice = "; submit those that may exist again with their id=" if progress.unknown else ""
        error.args = (
            f"value {progress.failed}: {error}; {len(progress.created)} jobs were created{maybe}, "
            f"as listed in this error's bulk attribute{advice}{caveat}",
        )
