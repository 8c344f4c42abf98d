"""Retry policies, and how exceptions match the types that they list."""

from __future__ import annotations

import builtins
import sys
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from ._errors import Invalid
from ._values import Span, count, millis

ErrorType = str | type[BaseException]
MAX_ATTEMPTS = 10_000
DEFAULT_CAP_MS = 24 * 3600 * 1000


@dataclass(frozen=True)
class Retry:
    """How often and when a failed task runs again. None selects the cluster's default.

    An error type is an exception class or its dotted name, and includes its subclasses.
    """

    attempts: int | None = None  # including the first; 25
    first: Span | None = None  # delay after the first failure; 15 s
    factor: float | None = None  # growth of the delay; 2
    cap: Span | None = None  # longest delay; a day
    deadline: Span | None = None  # no attempt starts later than this after the first
    permanent_on: Sequence[ErrorType] = ()  # errors that fail the task immediately
    discard_on: Sequence[ErrorType] = ()  # errors that cancel the job
    # If set, all other errors are permanent. The worker applies it, from its own declaration.
    retry_on: Sequence[ErrorType] | None = None
    jitter: float | None = None  # each delay is shortened by up to this fraction; 0.1
    crash_limit: int | None = None  # how often the task may take its process down; 3

    def _retries_any_error(self) -> bool:
        """Decides about failures that are no exception, such as an ignored timeout."""
        kinds = self.retry_on
        return kinds is None or Exception in kinds or BaseException in kinds

    def _json(self) -> dict[str, Any]:
        o: dict[str, Any] = {}
        if self.attempts is not None:
            o["max_attempts"] = count(self.attempts, 1, MAX_ATTEMPTS, "attempts")
        if self.first is not None:
            o["first_ms"] = max(1, millis(self.first, "first"))
        if self.factor is not None:
            if not 1 <= self.factor <= 1000:
                raise Invalid(f"factor {self.factor!r} is not between 1 and 1,000")
            o["factor_milli"] = round(self.factor * 1000)
        if self.cap is not None:
            o["cap_ms"] = max(1, millis(self.cap, "cap"))
        if self.deadline is not None:
            o["deadline_ms"] = max(1, millis(self.deadline, "deadline"))
        for key, kinds in (("permanent_on", self.permanent_on), ("discard_on", self.discard_on)):
            if names := _names(key, kinds):
                o[key] = names
        _names("retry_on", self.retry_on or ())
        if self.jitter is not None:
            if not 0 <= self.jitter <= 1:
                raise Invalid(f"jitter {self.jitter!r} is not between 0 and 1")
            o["jitter_percent"] = round(self.jitter * 100) or -1
        if self.crash_limit is not None:
            o["crash_limit"] = count(self.crash_limit, 1, MAX_ATTEMPTS, "crash_limit")
        return o


def _names(option: str, kinds: Any) -> list[str]:
    if isinstance(kinds, (str, type)) or len(kinds) > 100:
        raise Invalid(f"{option} must be a list of at most 100 exception classes or their names")
    for kind in kinds:
        if not (
            isinstance(kind, str) or (isinstance(kind, type) and issubclass(kind, BaseException))
        ):
            raise Invalid(f"{option}: {kind!r} is not an exception class or its name")
    return [kind if isinstance(kind, str) else type_name(kind) for kind in kinds]


def type_name(kind: type) -> str:
    """The name of an exception class in the attempt history: its fanfold_code, if it has one."""
    code = getattr(kind, "fanfold_code", None)
    if isinstance(code, str) and code:
        return code
    if kind.__module__ in ("builtins", "__main__"):
        return kind.__qualname__
    return f"{kind.__module__}.{kind.__qualname__}"


def matches(error: BaseException, kinds: Iterable[ErrorType]) -> bool:
    for kind in kinds:
        if isinstance(kind, str):
            if any(type_name(base) == kind for base in type(error).__mro__):
                return True
            # A public name may be an alias, as json.JSONDecodeError is. Nothing is imported,
            # because the name can come from whoever submitted the job.
            module, _, attribute = kind.rpartition(".")
            found = getattr(sys.modules.get(module) if module else builtins, attribute, None)
        else:
            found = kind
        if isinstance(found, type) and isinstance(error, found):
            return True
    return False
