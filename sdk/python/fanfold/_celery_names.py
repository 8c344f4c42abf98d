"""What to write instead of the names of Celery that this SDK does not have."""

from __future__ import annotations

from typing import TYPE_CHECKING, NoReturn

_EQUIVALENTS = {
    "base on_success after_return before_start": "use app.hooks",
    "on_failure on_retry": "use app.hooks, or link_error",
    "reject_on_worker_lost acks_on_failure_or_timeout": "a lost task always runs again, "
    "unless it is at_most_once",
    "track_started store_errors_even_if_ignored": "remove it: that is always on",
    "serializer compression pydantic": "remove it: values are JSON, converted by type hints",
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
}


def equivalent(name: str) -> str:
    found = (advice for names, advice in _EQUIVALENTS.items() if name in names.split())
    return next(found, "see docs/migrate/celery.md")


class ExplainsMissing:
    """Names the equivalent of a missing attribute."""

    if not TYPE_CHECKING:  # a type checker would accept every attribute

        def __getattr__(self, name: str) -> NoReturn:
            raise AttributeError(
                f"{type(self).__name__} has no attribute {name!r}; {equivalent(name)}"
            )
