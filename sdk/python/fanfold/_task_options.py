"""Translates Celery's task and call options into Fanfold's."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, TypedDict

from ._celery_names import equivalent
from ._errors import Invalid
from ._rate_limit import rate_of
from ._retry import DEFAULT_CAP_MS, MAX_ATTEMPTS, ErrorType, Retry
from ._task import Task, step_options
from ._values import Span, count, millis, name
from ._warnings import warn_once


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
    retry_kwargs: Mapping[str, Any]  # max_retries and countdown, which replace the above
    ignore_result: bool  # the result is None, except within a canvas or workflow
    acks_late: bool  # False needs at_most_once
    rate_limit: str | float | None  # such as "10/m", for all workers together


_CELERY_RETRY = {"max_retries", "default_retry_delay", "autoretry_for", "dont_autoretry_for"}
_CELERY_RETRY |= {"retry_backoff", "retry_backoff_max", "retry_jitter", "retry_kwargs"}


def declaration(default_name: str, options: TaskOptions) -> Task[Any, Any]:
    """A task with these options and no function."""
    if unknown := options.keys() - TaskOptions.__annotations__.keys():
        raise Invalid(
            f"task {default_name}: there is no option {min(unknown)}; {equivalent(min(unknown))}"
        )
    if "retry" in options and (both := options.keys() & _CELERY_RETRY):
        raise Invalid(f"task {default_name}: pass either retry or {min(both)}")
    if not options.get("acks_late", True) and not options.get("at_most_once"):
        raise Invalid(
            f"task {default_name}: acknowledgment is always late: replace acks_late=False with "
            "at_most_once=True, or remove it if the task may run again when its worker is lost"
        )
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
        _ignores_result=options.get("ignore_result", False),
        _rate=rate_of(default_name, options.get("rate_limit")),
    )
    step_options(task)  # reports invalid options at the declaration
    return task


class _CeleryRetry(Retry):
    """Only the worker applies dont_autoretry_for: the cluster would apply it to self.retry too."""

    def _json(self) -> dict[str, Any]:
        return {k: v for k, v in super()._json().items() if k != "permanent_on"}


def _celery_policy(options: TaskOptions) -> Retry:
    """As in Celery, only self.retry and the errors in autoretry_for lead to another attempt."""
    given = options.get("retry_kwargs", {})
    if unknown := given.keys() - {"max_retries", "countdown"}:
        raise Invalid(f"retry_kwargs can have max_retries and countdown, but not {min(unknown)}")
    retries = given.get("max_retries")
    if retries is None:
        retries = options.get("max_retries", 3)
    delay = given.get("countdown", options.get("default_retry_delay", 180))
    backoff = options.get("retry_backoff", False)
    return _CeleryRetry(
        attempts=MAX_ATTEMPTS
        if retries is None
        else count(retries, 0, MAX_ATTEMPTS - 1, "max_retries") + 1,
        first=float(backoff) if backoff else delay,
        factor=2 if backoff else 1,
        cap=options.get("retry_backoff_max", 600) if backoff else _cap_for(delay),
        jitter=1 if backoff and options.get("retry_jitter", True) else 0,
        retry_on=options.get("autoretry_for", ()),
        permanent_on=options.get("dont_autoretry_for", ()),
    )


def _cap_for(delay: Span | None) -> Span | None:
    """The cluster's default cap must not shorten a fixed delay."""
    exceeds = delay is not None and millis(delay, "default_retry_delay") > DEFAULT_CAP_MS
    return delay if exceeds else None


def submit_options(given: dict[str, Any]) -> dict[str, Any]:
    """The options of apply_async as those of Client.submit, which it accepts too, and `expires`."""
    options = given | {"countdown": not_negative(given.get("countdown"))}
    if options.pop("ignore_result", None) is not None:
        warn_once("ignore_result has no effect on a single call: pass it to @app.task")
    for celery, ours in (("countdown", "delay"), ("eta", "at"), ("task_id", "id")):
        if (value := options.pop(celery, None)) is not None:
            options[ours] = value
    return options


def not_negative(countdown: Any) -> Any:
    """A wait until a time in the past is no wait."""
    return 0 if isinstance(countdown, (int, float)) and countdown < 0 else countdown
