"""Signal handlers that forked processes do not inherit.

multiprocessing stops its processes with SIGTERM, so they must not run the worker's handler.
"""

from __future__ import annotations

import contextlib
import os
import signal
import threading
from collections.abc import Callable, Iterator, Mapping
from typing import Any

Handler = Callable[[int, Any], None]

_replaced: dict[int, Any] = {}  # the handlers from before ours
_forking = threading.local()


@contextlib.contextmanager
def handling(handlers: Mapping[int, Handler]) -> Iterator[None]:
    """Installs handlers for the duration of a block. Only the main thread may call it."""
    for number, handler in handlers.items():
        _replaced[number] = signal.signal(number, handler) or signal.SIG_DFL
    try:
        yield
    finally:
        _restore()


def _restore() -> None:
    while _replaced:
        signal.signal(*_replaced.popitem())


def _before_fork() -> None:
    # Otherwise a signal sent right after the fork would still reach our handler, and be lost.
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, list(_replaced))


def _after_fork() -> None:
    signal.pthread_sigmask(signal.SIG_SETMASK, _forking.mask)


def _in_child() -> None:
    _restore()
    _after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=_after_fork, after_in_child=_in_child)
