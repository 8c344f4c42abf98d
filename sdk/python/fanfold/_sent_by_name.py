"""Applies a task's declaration to a job from `send_task`.

The sender does not know the declaration. The cluster fills it in, but only if a worker has
announced it before the submission. Otherwise the job has 25 attempts and no timeout.
"""

from __future__ import annotations

import random
from typing import Any

from ._context import Context
from ._retry import DEFAULT_CAP_MS
from ._task import Task, step_options

_DEFAULT_FACTOR_MILLI = 2000
_DEFAULT_JITTER_PERCENT = 10
_MAX_EXPONENT = 90  # a float holds this power of the largest factor


def complete_assignment(assignment: dict[str, Any], task: Task[Any, Any]) -> None:
    if timeout := step_options(task).get("timeout_ms"):
        assignment.setdefault("timeoutMs", timeout)
    attempts = 1 if task.at_most_once else task.retry.attempts
    if attempts:
        assignment["maxAttempts"] = attempts


def complete_failure(failure: dict[str, Any], task: Task[Any, Any], context: Context) -> None:
    """Decides about the retry of a failed attempt. What self.retry has asked for stays."""
    limit = 1 if task.at_most_once else failure.get("max_attempts", context._max_attempts)
    if limit and context._retries + 1 >= limit:
        failure["permanent"] = True
        return
    if limit:
        failure["max_attempts"] = limit
    policy = task.retry._json()
    if "first_ms" in policy and not int(failure.get("retry_after_ms", 0)):
        failure["retry_after_ms"] = str(_delay_ms(policy, context._retries))


def _delay_ms(policy: dict[str, int], retries: int) -> int:
    factor = policy.get("factor_milli", _DEFAULT_FACTOR_MILLI) / 1000
    delay = policy["first_ms"] * factor ** min(retries, _MAX_EXPONENT)
    delay = min(delay, policy.get("cap_ms", DEFAULT_CAP_MS))
    jitter = max(0, policy.get("jitter_percent", _DEFAULT_JITTER_PERCENT)) / 100
    return max(1, round(delay * (1 - jitter * random.random())))
