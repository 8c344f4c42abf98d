"""Warnings about values that may not be what a program expects."""

from __future__ import annotations

import functools
import logging
import sys
import traceback
import warnings
from typing import Any

from ._errors import BadArguments, may_leave_no_trace

_log = logging.getLogger("fanfold")
_shown: set[str] = set()


class ValueWarning(UserWarning):
    """A value may arrive changed, which is harmless if the receiver does not read that part.

    After warnings.simplefilter("error", fanfold.ValueWarning), it is rejected with BadArguments.
    """


def warn_value(text: str) -> None:
    """Issues a ValueWarning once, or raises BadArguments each time."""
    filters = [(f[0], f[2]) for f in warnings.filters if issubclass(ValueWarning, f[2])]
    # Python forgets what it has shown whenever a library uses catch_warnings.
    if text in _shown and not any(action in ("error", "always") for action, _ in filters):
        return
    _shown.add(text)
    try:
        warnings.warn(text, ValueWarning, stacklevel=_application_level())
    except ValueWarning:
        if ("error", ValueWarning) in filters:
            raise BadArguments(text) from None
        warn_once(text)  # a plain `-W error` must not stop a program that is older than the check


def _application_level() -> int:
    """The caller's stacklevel for the application's line. A worker's stack may have none."""
    for level, (frame, _) in enumerate(traceback.walk_stack(sys._getframe(1)), 1):
        module = frame.f_globals.get("__package__") or frame.f_globals.get("__name__", "")
        if module != __package__ and module.partition(".")[0] not in sys.stdlib_module_names:
            return level
    return 1


@functools.lru_cache(maxsize=4096)
def warn_once(text: str) -> None:
    """Logs rather than uses the warnings module, whose filters can stop a correct program."""
    _log.warning("%s", text)


def warn_of_late_jobs(jobs: list[dict[str, Any]], results: list[dict[str, Any]]) -> None:
    """Gets the results of a submission that was repeated after an unknown outcome."""
    for job, result in zip(jobs, results, strict=False):
        created = "error" not in result and result.get("id") == job.get("id")
        if created and may_leave_no_trace(job):
            warn_once(
                "a submission was retried after a lost response and has created a job, although "
                "its unique key may have returned another job at first: add key= if that does harm"
            )
