"""Client and worker for Fanfold, a durable workflow engine. The manual is docs/python.md."""

from ._app import App, shared_task
from ._app_task import AppTask, BoundTask
from ._async_client import AsyncClient, AsyncJob
from ._async_result import AsyncResult
from ._batches import Batch, BatchStatus
from ._canvas import Signature, chain, chord, group
from ._client import Client
from ._context import (
    Context,
    Discard,
    LogHandler,
    NoEffect,
    Permanent,
    RetryAfter,
    Snooze,
    SoftTimeLimitExceeded,
    Stopped,
    current,
)
from ._dead import DeadJob
from ._eager import EagerResult
from ._errback import Request
from ._errors import (
    BadArguments,
    BulkProgress,
    Conflict,
    Error,
    Exists,
    Invalid,
    JobCanceled,
    JobError,
    JobFailed,
    NotEnded,
    NotFound,
    OutcomeUnknown,
    OverBudget,
    Overloaded,
    QueueDraining,
    TooLarge,
    Unavailable,
    WaitOver,
)
from ._graph import Workflow
from ._hooks import Hooks
from ._job import Activity, Job, JobStatus, StepStatus
from ._queues import Limit, QueueStatus
from ._registered import Registered
from ._retry import Retry
from ._schedules import ScheduleStatus
from ._step import Condition, Step
from ._submission import Debounce, KeepLatest, Throttle, Unique
from ._task import Task
from ._values import new_id
from ._worker import Worker

__all__ = [
    "Activity",
    "App",
    "AppTask",
    "AsyncClient",
    "AsyncJob",
    "AsyncResult",
    "BadArguments",
    "Batch",
    "BatchStatus",
    "BoundTask",
    "BulkProgress",
    "Client",
    "Condition",
    "Conflict",
    "Context",
    "DeadJob",
    "Debounce",
    "Discard",
    "EagerResult",
    "Error",
    "Exists",
    "Hooks",
    "Invalid",
    "Job",
    "JobCanceled",
    "JobError",
    "JobFailed",
    "JobStatus",
    "KeepLatest",
    "Limit",
    "LogHandler",
    "NoEffect",
    "NotEnded",
    "NotFound",
    "OutcomeUnknown",
    "OverBudget",
    "Overloaded",
    "Permanent",
    "QueueDraining",
    "QueueStatus",
    "Registered",
    "Request",
    "Retry",
    "RetryAfter",
    "ScheduleStatus",
    "Signature",
    "Snooze",
    "SoftTimeLimitExceeded",
    "Step",
    "StepStatus",
    "Stopped",
    "Task",
    "Throttle",
    "TooLarge",
    "Unavailable",
    "Unique",
    "WaitOver",
    "Worker",
    "Workflow",
    "chain",
    "chord",
    "current",
    "group",
    "new_id",
    "shared_task",
]
