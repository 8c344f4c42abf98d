"""What to write instead of the names of Celery that this SDK does not have."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, NoReturn

from ._warnings import warn_once

_DECORATOR = (
    "wrap the function as in docs/migrate/celery.md#base-classes; "
    "app.hooks suffice if you need neither arguments nor result"
)
_EQUIVALENTS = {
    "base on_success after_return before_start": _DECORATOR,
    "on_failure on_retry": f"use link_error, or {_DECORATOR}",
    "reject_on_worker_lost acks_on_failure_or_timeout": "a lost task always runs again, "
    "unless it is at_most_once",
    "track_started store_errors_even_if_ignored": "remove it: that is always on",
    "serializer compression pydantic": "remove it: values are JSON, converted by type hints",
    "delay_on_commit apply_async_on_commit": "use "
    "transaction.on_commit(functools.partial(task.delay, ...))",
    "routing_key exchange": "use queue",
    "expires": "pass it to apply_async",
    "time_limit soft_time_limit": "pass it to @app.task",
    "retry retry_policy": "remove it: submissions are always retried",
    "broker backend broker_url result_backend connection producer": "set FANFOLD_ADDR, "
    "or App(addresses=...)",
    "conf config_from_object config_from_envvar": "use app.configure for the connection, "
    "@app.task for options, and app.client.schedules.set for beat_schedule",
    "add_periodic_task on_after_configure on_after_finalize": "use app.client.schedules.set",
    "autodiscover_tasks include": "name the module in `python -m fanfold worker`, "
    "which also finds the tasks of Django apps",
    "map starmap chunks": "use group",
    "signature subtask": "use task.s",
    "replace": "use Workflow.expand",
    "inspect ping": "use `fanfold worker list`",
    "purge": "use `fanfold queue purge`",
    "rate_limit": "use app.client.limits.set",
    "forget": "submit the job with retain=...",
    "args kwargs": "a retry keeps its arguments: use current().save, or submit another job",
    "throw": "retry always raises",
    "called_directly": "use `not self.request.id`",
    "MaxRetriesExceededError": "catch fanfold.Permanent",
    "SoftTimeLimitExceeded": "import it from fanfold",
    "Retry": "use fanfold.RetryAfter",
    "Reject": "use fanfold.Permanent, or Snooze to requeue",
    "Ignore": "return, or raise fanfold.Discard to cancel the whole job",
    "root_id parent_id correlation_id": "use fanfold.current().job",
    "hostname": "use socket.gethostname()",
    "interval disable_sync_subtasks": "remove it: get does not poll, and works in a task too",
    "signal": "remove it: terminate raises Stopped in the task, and later kills its process",
    "traceback": "use get(propagate=False).stack",
    "task_id": "use job.id, which apply_async(task_id=...) sets",
    "wait join": "use get",
    "date_done": "use job.status().finished",
    "parent children results completed_count": "a canvas is one job: use job.status().steps",
    "set": "pass the options to apply_async, or set them on each signature",
    "immutable": "use task.si",
    "strict_stops": "remove it: stops are always strict",
}
# A task may use these only on a rare path, such as its last retry.
_MISSING_IN_TASKS = ("called_directly", "MaxRetriesExceededError")
_CELERY_EXCEPTIONS = ("celery.exceptions", "billiard.exceptions")


def equivalent(name: str) -> str:
    found = (advice for names, advice in _EQUIVALENTS.items() if name in names.split())
    return next(found, "see docs/migrate/celery.md")


def reject_options(call: str, unknown: Mapping[str, Any]) -> None:
    if unknown:
        raise TypeError(f"{call} has no option {min(unknown)}; {equivalent(min(unknown))}")


def warn_of_celery_names(task: str, function: Callable[..., Any]) -> None:
    """Reports what would fail only at run time, or never, as `except` with Celery's class."""
    function = inspect.unwrap(function)
    if not inspect.isfunction(function):
        return
    for name in function.__code__.co_names:
        value = function.__globals__.get(name)
        # isinstance would evaluate a lazy object, such as Django's settings.
        imported = type(value) is type and value.__module__ in _CELERY_EXCEPTIONS
        if imported or (value is None and name in _MISSING_IN_TASKS):
            warn_once(f"task {task}: Celery's {name} does not work here; {equivalent(name)}")


class ExplainsMissing:
    """Names the equivalent of a missing attribute."""

    if not TYPE_CHECKING:  # a type checker would accept every attribute

        def __getattr__(self, name: str) -> NoReturn:
            raise AttributeError(
                f"{type(self).__name__} has no attribute {name!r}; {equivalent(name)}"
            )
