"""Warnings that would otherwise be repeated for every call."""

from __future__ import annotations

import functools
import logging
from typing import Any

from ._errors import may_leave_no_trace

_log = logging.getLogger("fanfold")


@functools.lru_cache(maxsize=4096)
def warn_once(text: str) -> None:
    """Logs rather than uses the warnings module, whose filters can stop a correct program."""
    _log.warning("%s", text)


def warn_of_late_jobs(jobs: list[dict[str, Any]], results: list[dict[str, Any]]) -> None:
    """Gets the results of a submission that was repeated after an unknown outcome."""
    for job, result in zip(jobs, results, strict=False):
        created = "error" not in result and result.get("id") == job.get("id")
        if created and may_leave_no_trace(job):
            warn_once(
                "a submission was retried after a lost response and has created a job, although "
                "its unique key may have returned another job at first: add key= if that does harm"
            )
