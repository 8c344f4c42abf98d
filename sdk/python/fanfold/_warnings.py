"""Warnings about values that may not be what a program expects."""

from __future__ import annotations

import functools
import logging

_log = logging.getLogger("fanfold")


@functools.lru_cache(maxsize=4096)
def warn_once(text: str) -> None:
    """Logs rather than uses the warnings module, whose filters can stop a correct program."""
    _log.warning("%s", text)
