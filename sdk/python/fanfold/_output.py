"""The standard streams, which Python buffers in blocks when they are files or pipes."""

from __future__ import annotations

import contextlib
import sys
from typing import Any


def write_by_line() -> None:
    """Makes each printed line appear at once, as it does in a terminal."""
    stdout: Any = sys.stdout
    with contextlib.suppress(Exception):  # it may be closed or replaced
        stdout.reconfigure(line_buffering=True)


def flush() -> None:
    for stream in (sys.stdout, sys.stderr):
        try:  # noqa: SIM105 (it runs after every task, and suppress is slow)
            stream.flush()
        except Exception:
            pass
