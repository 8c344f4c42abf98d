"""What a running task can ask and report."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import logging
import threading
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol

from ._convert import convert, converter
from ._errors import Error, JobCanceled, JobError, JobFailed, TooLarge
from ._values import Span, clip, document, millis, name, value_of

_LINE_MAX = 4 << 10
# Marks a job from send_task, whose input has the arguments as they were passed. Tasks do not see
# the header, because they may pass theirs on to other jobs.
CALL_HEADER = "fanfold-call"


class Permanent(Error):
    """Fails the task without further attempts."""

    _exhausted = False  # the task has asked for a retry, and has none left


class NoEffect(Permanent):
    """Like Permanent, and states that the attempt was cleanly rejected and has changed nothing.

    At a task's only attempt, that skips its compensation, unless the task has saved a checkpoint.
    """


class _OverLimit(TooLarge, Permanent):
    """A task's own data exceeds a fixed limit."""


@contextlib.contextmanager
def _permanent_if_too_large() -> Iterator[None]:
    """Another attempt would repeat the task's effects, and then meet the same limit."""
    try:
        yield
    except TooLarge as e:
        raise _OverLimit(str(e)) from e


class Discard(Error):
    """Cancels the task's job, which is no longer needed."""


class RetryAfter(Error):
    """Fails the attempt and sets the delay before the next one."""

    _max_attempts = 0  # raises the retry policy's limit

    def __init__(self, after: Span, message: str = "") -> None:
        super().__init__(message or f"retry after {after}")
        self.after_ms = max(1, millis(after, "after"))


class Snooze(Error):
    """Runs the task again later without using up an attempt."""

    def __init__(self, after: Span) -> None:
        super().__init__(f"snoozed for {after}")
        self.after_ms = max(1, millis(after, "after"))


class Stopped(Error):
    """The task must stop. `cause` is canceled, timeout, lost or draining.

    `except Exception` and `except Error` catch it only for a timeout.
    """

    def __init__(self, cause: str) -> None:
        super().__init__(f"the task has to end: {cause}")
        self.cause = cause


class SoftTimeLimitExceeded(Stopped):
    """The attempt has timed out. Unlike Stopped, it is never a shutdown or a cancellation."""

    fanfold_code = "fanfold._context.Stopped"  # the type that timeouts have always been stored with

    def __init__(self, cause: str = "timeout") -> None:
        super().__init__(cause)


class _WithoutException(type):
    """Removes Exception from a class's ancestors, which are what an except clause tests."""

    def mro(cls) -> list[type]:
        return [base for base in super().mro() if base not in (Error, Exception)]


class _StrictStopped(Stopped, metaclass=_WithoutException):
    """A stop other than a timeout, which a catch-all handler must not take for a failure.

    A plain BaseException would also pass `except Stopped`, which SoftTimeLimitExceeded shares with
    it. It repeats the public members that it no longer inherits.
    """

    code = ""
    bulk = None
    retry_after = 0.0
    __reduce__ = Error.__reduce__


class StopSignal:
    """Tells a task to stop. Unlike threading.Event, it can be set from a signal handler."""

    def __init__(self) -> None:
        self.cause = ""
        self.seen = False  # the task has noticed, so an error that follows may be its reaction
        self.raised = False  # the task's code was cut short by Stopped or by a cancellation
        self._gate = threading.Lock()
        self._gate.acquire()

    def set(self, cause: str) -> None:
        """Only one thread at a time may call it."""
        if not self.cause:
            self.cause = cause
            self._gate.release()

    def wait(self, seconds: float) -> None:
        if not self.cause and self._gate.acquire(timeout=max(0.0, seconds)):
            self._gate.release()

    def cancel(self, task: asyncio.Task[Any]) -> None:
        """Interrupts a coroutine. It must be called in the coroutine's loop."""
        if task.cancel():
            self.seen = self.raised = True

    def error(self) -> Stopped:
        self.seen = self.raised = True
        if self.cause == "timeout":
            return SoftTimeLimitExceeded()
        return _StrictStopped(self.cause)


class Host(Protocol):
    """Where a context's calls go: to the cluster, or to a test."""

    stored: bool  # the task may have a checkpoint

    def progress(self, done: int, total: int, note: str) -> None: ...
    def log(self, level: int, text: str) -> None: ...
    def set_attributes(self, texts: dict[str, str]) -> None: ...
    def publish(self, view: str, doc: bytes) -> None: ...
    def save(self, doc: bytes) -> None: ...
    def load(self) -> bytes | None: ...


@dataclass(frozen=True)
class Context:
    """The running attempt."""

    job: str
    workflow: str
    step: str
    task: str
    item: int  # of a map
    attempt: int  # from 1; in the process pool, runs whose process died count too
    headers: Mapping[str, str]
    _host: Host = field(repr=False)
    _stop: StopSignal = field(repr=False)
    _undone: int = 0  # how often the task has started clean, as after compensation
    _outcome: Mapping[str, Any] = field(default_factory=dict, repr=False)
    _crashes: int = 0  # included in `attempt`
    _max_attempts: int = 0
    _sent_by_name: bool = False  # see CALL_HEADER
    # What self.retry has raised in this attempt, by task, in case the task catches it.
    _retrying: dict[str, RetryAfter] = field(default_factory=dict, repr=False, compare=False)

    @property
    def last_attempt(self) -> bool:
        """Whether the retry policy allows no further attempt."""
        return 0 < self._max_attempts <= self._retries + 1

    @property
    def _retries(self) -> int:
        """The earlier attempts that count toward the retry policy's limit."""
        return self.attempt - 1 - self._crashes

    @property
    def outcome(self) -> JobError | None:
        """In a finally step or a compensation: why the job did not succeed, or None."""
        job, state = self._outcome.get("id", self.job), self._outcome.get("state", "")
        if not state and self.workflow.endswith(".undo"):  # the name of every compensation job
            why = "its error is unknown: it was purged"
            return JobFailed(job, {"message": why})
        kind = {"FAILURE": JobFailed, "CANCELED": JobCanceled}.get(state)
        return kind(job, self._outcome.get("error", {})) if kind else None

    @property
    def key(self) -> str:
        """The task's idempotency key for other systems. It is the same in every attempt."""
        return f"{self.job}/{self.step}/{self.item}" + (f"/{self._undone}" if self._undone else "")

    def progress(self, done: int, total: int = 0, note: str = "") -> None:
        """Reports progress, and counts as a heartbeat. It may be called at any rate."""
        self._host.progress(max(0, int(done)), max(0, int(total)), clip(note, 255))

    def log(self, text: str, level: int = logging.INFO) -> None:
        """Stores a line with the job, for `fanfold job logs`."""
        self._host.log(round((level - logging.INFO) / 10 * 4), clip(text, _LINE_MAX))

    @_permanent_if_too_large()
    def attributes(self, texts: Mapping[str, str]) -> None:
        """Merges search attributes into the job's. An empty string removes one."""
        self._host.set_attributes(dict(texts))

    @_permanent_if_too_large()
    def publish(self, view: str, value: Any) -> None:
        """Replaces a view of the job, which Client.views and `fanfold job view` read."""
        self._host.publish(name(view, "view"), document(value, "the view"))

    @_permanent_if_too_large()
    def save(self, value: Any, hint: Any = Any) -> None:
        """Stores a checkpoint of up to 256 KiB for later attempts, and waits until it is durable.

        `hint` is the value's type, if it is not plain JSON. Raises Stopped if the task must stop.
        """
        self.check()  # or the next attempt would skip the work that a caught stop has cut short
        what = "the checkpoint"
        self._host.save(document(convert(what, converter(hint).encode, value), what))

    def saved(self, hint: Any = Any) -> Any:
        """The latest checkpoint of this attempt or an earlier one, or None."""
        doc = self._host.load()
        return convert("the checkpoint", converter(hint).decode, value_of(doc)) if doc else None

    @property
    def stopped(self) -> bool:
        """Whether the job was canceled, the attempt has timed out or the worker is stopping."""
        if self._stop.cause:
            self._stop.seen = True
        return self._stop.seen

    def check(self) -> None:
        """Raises Stopped if the task must stop."""
        if self._stop.cause:
            raise self._stop.error()

    def sleep(self, seconds: float) -> None:
        """Like time.sleep, but raises Stopped as soon as the task must stop."""
        self._stop.wait(seconds)
        self.check()


running: contextvars.ContextVar[Context] = contextvars.ContextVar("fanfold")


def current() -> Context:
    """The attempt that is running in this thread or coroutine."""
    try:
        return running.get()
    except LookupError:
        raise Error(
            "no task is running in this thread; in a test, use fanfold.testing.task_context"
        ) from None


class LogHandler(logging.Handler):
    """Stores the logging module's records with the job of the task that logged them."""

    def emit(self, record: logging.LogRecord) -> None:
        context = running.get(None)
        if context is not None:
            context.log(self.format(record), record.levelno)
