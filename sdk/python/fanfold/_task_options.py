"""Translates Celery's task and call options into Fanfold's."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, TypedDict

from ._errors import Invalid
from ._retry import MAX_ATTEMPTS, ErrorType, Retry
from ._task import Task, step_options
from ._values import Span, count, millis, name


class TaskOptions(TypedDict, total=False):
    """The options of App.task."""

    name: str  # defaults to module.function
    queue: str
    priority: int  # 0 goes first, 9 last
    soft_time_limit: Span  # raises SoftTimeLimitExceeded in the task
    time_limit: Span  # kills its process
    at_most_once: bool  # never runs twice, even after a crash or a shutdown; overrides retries
    retry: Retry  # retries every error; replaces the options below
    max_retries: int | None  # 3; None is the cluster's maximum
    default_retry_delay: Span  # 180 s
    autoretry_for: Sequence[ErrorType]
    dont_autoretry_for: Sequence[ErrorType]
    retry_backoff: bool | float  # the first delay, which then doubles
    retry_backoff_max: Span  # 600 s
    retry_jitter: bool  # on, with retry_backoff


_CELERY_RETRY = {"max_retries", "default_retry_delay", "autoretry_for", "dont_autoretry_for"}
_CELERY_RETRY |= {"retry_backoff", "retry_backoff_max", "retry_jitter"}


def declaration(default_name: str, options: TaskOptions) -> Task[Any, Any]:
    """A task with these options and no function."""
    if unknown := options.keys() - TaskOptions.__annotations__.keys():
        raise Invalid(
            f"task {default_name}: there is no option {min(unknown)}; see docs/migrate/celery.md"
        )
    if "retry" in options and (both := options.keys() & _CELERY_RETRY):
        raise Invalid(f"task {default_name}: pass either retry or {min(both)}")
    soft, hard = options.get("soft_time_limit"), options.get("time_limit")
    timeout = hard if soft is None else soft
    kill_after = None
    if hard is not None and timeout is not None:
        kill_after = (millis(hard, "time_limit") - millis(timeout, "soft_time_limit")) / 1000
        if kill_after < 0:
            raise Invalid(f"task {default_name}: time_limit must not be less than soft_time_limit")
    task: Task[Any, Any] = Task(
        name(options.get("name", default_name), "task"),
        queue=options.get("queue", ""),
        priority=options.get("priority"),
        timeout=timeout,
        retry=options["retry"] if "retry" in options else _celery_policy(options),
        kill_after=kill_after,
        at_most_once=options.get("at_most_once", False),
    )
    step_options(task)  # reports invalid options at the declaration
    return task


class _CeleryRetry(Retry):
    """Only the worker applies dont_autoretry_for: the cluster would apply it to self.retry too."""

    def _json(self) -> dict[str, Any]:
        return {k: v for k, v in super()._json().items() if k != "permanent_on"}


def _celery_policy(options: TaskOptions) -> Retry:
    """As in Celery, only self.retry and the errors in autoretry_for lead to another attempt."""
    retries = options.get("max_retries", 3)
    backoff = options.get("retry_backoff", False)
    return _CeleryRetry(
        attempts=MAX_ATTEMPTS
        if retries is None
        else count(retries, 0, MAX_ATTEMPTS - 1, "max_retries") + 1,
        first=float(backoff) if backoff else options.get("default_retry_delay", 180),
        factor=2 if backoff else 1,
        cap=options.get("retry_backoff_max", 600) if backoff else None,
        jitter=1 if backoff and options.get("retry_jitter", True) else 0,
        retry_on=options.get("autoretry_for", ()),
        permanent_on=options.get("dont_autoretry_for", ()),
    )


def submit_options(given: dict[str, Any]) -> dict[str, Any]:
    """The options of apply_async as those of Client.submit, which it accepts too, and `expires`."""
    options = dict(given)
    for celery, ours in (("countdown", "delay"), ("eta", "at"), ("task_id", "id")):
        if (value := options.pop(celery, None)) is not None:
            options[ours] = value
    return options
