"""What a task's function can say and ask while it runs."""

from __future__ import annotations

import contextvars
import logging
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from ._errors import Error
from ._values import Span, base, clip, document, millis, name

_LINE_MAX = 4 << 10


class Permanent(Error):
    """No other attempt would do better: the task has failed for good."""


class Discard(Error):
    """The task is not wanted any more: no failure, and no other attempt."""


class RetryAfter(Error):
    """A failure with its own wait before the next attempt."""

    def __init__(self, after: Span, message: str = "") -> None:
        super().__init__(message or f"retry after {after}")
        self.after_ms = max(1, millis(after, "after"))


class Snooze(Error):
    """Not now: the task runs again later, and no attempt is counted."""

    def __init__(self, after: Span) -> None:
        super().__init__(f"snoozed for {after}")
        self.after_ms = max(1, millis(after, "after"))


class Stopped(Error):
    """The task has to end: `cause` is canceled, timeout, lost or draining."""

    def __init__(self, cause: str) -> None:
        super().__init__(f"the task has to end: {cause}")
        self.cause = cause


@dataclass(frozen=True)
class Context:
    """The attempt that runs."""

    job: str
    workflow: str
    step: str
    task: str
    item: int  # of a map
    attempt: int  # from 1
    headers: Mapping[str, str]
    _say: Callable[[int, int, str], None] = field(repr=False)
    _log: Callable[[int, str], None] = field(repr=False)
    _stop: threading.Event = field(repr=False)
    _cause: Callable[[], str] = field(repr=False)
    _tell: Callable[[dict[str, Any]], None] = field(repr=False)
    _undone: int = 0  # how often the task was undone, or its job has started itself anew

    @property
    def key(self) -> str:
        """The task's name in the world, the same in all its attempts: the idempotency key for other systems."""
        return f"{self.job}/{self.step}/{self.item}" + (f"/{self._undone}" if self._undone else "")

    def progress(self, done: int, total: int = 0, note: str = "") -> None:
        """Tells people how far the task is, as often as one likes; also a sign of life."""
        self._say(max(0, int(done)), max(0, int(total)), clip(note, 255))

    def log(self, text: str, level: int = logging.INFO) -> None:
        """A line that is kept with the job: `fanfold job logs`."""
        self._log(round((level - logging.INFO) / 10 * 4), clip(text, _LINE_MAX))

    def attributes(self, texts: Mapping[str, str]) -> None:
        """What the job is found by, beside what it has: `fanfold job list --where`. An empty text removes one."""
        self._tell({"attributes": dict(texts)})

    def publish(self, view: str, value: Any) -> None:
        """Shows a value to those who follow the job, in place of the one before: `fanfold job view`, Client.views."""
        self._tell({"show": name(view, "view"), "value": base(document(value, "the view"))})

    @property
    def stopped(self) -> bool:
        """The job was canceled, a time limit is over, or the worker shuts down."""
        return self._stop.is_set()

    def check(self) -> None:
        """Raises Stopped if the task has to end. A function that runs for long calls it now and then: Python cannot end it from outside."""
        if self._stop.is_set():
            raise Stopped(self._cause())

    def sleep(self, seconds: float) -> None:
        """time.sleep that ends with Stopped when the task has to end."""
        if self._stop.wait(seconds):
            raise Stopped(self._cause())


_running: contextvars.ContextVar[Context] = contextvars.ContextVar("fanfold")


def current() -> Context:
    """The attempt that runs in this thread."""
    try:
        return _running.get()
    except LookupError:
        raise Error("no task is running in this thread") from None


class LogHandler(logging.Handler):
    """Sends what tasks log by the logging module to their jobs: logging.getLogger().addHandler(LogHandler())."""

    def emit(self, record: logging.LogRecord) -> None:
        context = _running.get(None)
        if context is not None:
            context.log(self.format(record), record.levelno)
