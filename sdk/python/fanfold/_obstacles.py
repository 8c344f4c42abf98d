"""Decides whether a wait for a job outlasts a rejected token, or a proxy's error."""

from __future__ import annotations

import logging
import time

from ._context import running
from ._errors import Error, WaitUnavailable, is_denial, refusal

RETRY_PAUSE = 1.0

_log = logging.getLogger("fanfold")
_WARN_EVERY = 30.0


def describe(error: Error) -> str:
    """The error's text, without the advice to upgrade if the route has worked before."""
    if error._route_lost and error._unrouted:
        return "HTTP 404 from a proxy, which has lost its route to the nodes"
    return str(error)


class Obstacles:
    """Handles the errors of one wait. `end` is its deadline by time.monotonic."""

    def __init__(self, job: str, end: float | None) -> None:
        self._job = job
        self._end = end
        self._warn_at = 0.0

    def pause_after(self, error: Error) -> float:
        """Returns the seconds until the next try, or raises what ends the wait.

        A task keeps waiting, because its retry would submit the job a second time.
        """
        if not (error._route_lost or is_denial(error)):
            raise error
        task = running.get(None)
        if task is not None:
            task.check()
        elif is_denial(error):
            raise self._with_advice(error) from error
        now = time.monotonic()
        why = describe(error)
        if self._end is not None and now >= self._end:
            message = f"job {self._job} continues, but the timeout expired after the error: {why}"
            raise WaitUnavailable(message, error.code) from error
        if now >= self._warn_at:
            _log.warning("still waiting for job %s, which continues, after: %s", self._job, why)
            self._warn_at = now + _WARN_EVERY
        return RETRY_PAUSE if self._end is None else min(RETRY_PAUSE, self._end - now)

    def _with_advice(self, denial: Error) -> Error:
        """Returns a copy, because the asyncio waits of a client share one error."""
        advice = "so do not submit it again, but wait for it with valid credentials"
        message = f"{denial}; job {self._job} continues, {advice}"
        return refusal(denial.code, message, denial.retry_after, denial._subcode)
