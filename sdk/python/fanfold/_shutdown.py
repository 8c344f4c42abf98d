"""A worker's graceful shutdown, and the leases that outlast it."""

from __future__ import annotations

import logging
import math
import threading
import time
from collections.abc import Callable, Sequence

from ._attempt import Attempt
from ._connection import Connection
from ._dispatcher import Dispatcher
from ._session import Session
from ._wire import Nodes

_log = logging.getLogger("fanfold")

_WARN_AFTER = 2.0  # before a drain says what it waits for
_STOP_MARGIN = 5.0  # between the request to stop and the end of a shutdown
_LAST_CHANCE = 1.0  # between the exception and the kill at the end of a shutdown
_ANSWER_WAIT = 2.0  # without an answer to the goodbye, the session expires
_LATE_ANSWER_WAIT = 15.0  # for the report of a task that has outlasted the shutdown
_NAMED_MAX = 10


class Shutdown:
    def __init__(
        self, work: Dispatcher, session: Session, connection: Connection, nodes: Nodes
    ) -> None:
        self._work, self._session, self._connection, self._nodes = work, session, connection, nodes

    def drain(self, period: float) -> None:
        """Waits for the running tasks, and closes the session or leaves that to a thread."""
        work, began = self._work, time.monotonic()
        with work.lock:
            work.drain()
        if not self._wait(self._quiet, began + min(_WARN_AFTER, period / 2)) and period:
            _log.warning(
                "the shutdown waits for %s: the grace period of its supervisor must exceed the "
                "drain of %g s",
                _describe(list(work.attempts.values())) or "the cluster to answer its reports",
                period,
            )
        self._wait(self._quiet, began + max(period / 2, period - _STOP_MARGIN))
        self._stop_all(last=False)
        self._wait(self._quiet, began + period - min(_LAST_CHANCE, period / 4))
        self._stop_all(last=True)
        self._wait(self._quiet, began + period)
        with work.lock:
            work.release_all()
        self._await_uploads()
        with work.lock:
            kept = work.kept()
        if not kept or not self._connection.is_alive():
            self._leave()
            return
        _log.warning(
            "the worker has stopped, but keeps the lease of %s until the function returns or the "
            "process ends",
            _describe(kept),
        )
        with work.lock:
            renewed = self._session.end_drain()
        self._wait(
            lambda: self._answered() and work.lease_until >= renewed,
            time.monotonic() + _ANSWER_WAIT,
        )
        self._nodes.holders.add(self)
        threading.Thread(target=self._linger, name="fanfold-shutdown", daemon=True).start()

    def _stop_all(self, last: bool) -> None:
        cause = "lost" if self._connection.error else "draining"
        with self._work.lock:
            for a in list(self._work.attempts.values()):
                if cause == "lost" or not a.at_most_once:  # a stop would only make that one fail
                    self._work.stop(a, cause, interrupt=last)

    def _linger(self) -> None:
        self._wait(lambda: not self._work.kept(), math.inf)
        self._await_uploads()
        self._wait(self._answered, time.monotonic() + _LATE_ANSWER_WAIT)
        self._leave()
        self._nodes.holders.discard(self)

    def _await_uploads(self) -> None:
        """The work is done, so results outlast the drain for as long as their uploads advance."""

        def is_done() -> bool:
            return not self._session.awaits_uploads()

        if not self._wait(is_done, 0.0):
            _log.warning(
                "the shutdown waits for uploads: the grace period of its supervisor must cover them"
            )
            self._wait(is_done, math.inf)

    def _leave(self) -> None:
        with self._work.lock:
            self._session.leaving = True
            self._work.lock.notify_all()
        self._connection.join(_ANSWER_WAIT)
        self._session.closed = True
        with self._work.lock:
            self._work.outbox.warn_of_undelivered()

    def _quiet(self) -> bool:
        return not self._work.attempts and self._answered()

    def _answered(self) -> bool:
        return not self._work.outbox.unanswered

    def _wait(self, done: Callable[[], bool], until: float) -> bool:
        """Waits for a condition or the end of the connection, and returns False on timeout."""
        while True:
            with self._work.lock:
                now = time.monotonic()
                self._work.check_clocks(now)
                if done() or not self._connection.is_alive():
                    return True
            if now >= until:
                return False
            time.sleep(0.01)


def _describe(attempts: Sequence[Attempt]) -> str:
    names, more = ", ".join(map(str, attempts[:_NAMED_MAX])), len(attempts) - _NAMED_MAX
    return f"{names} and {more} more" if more > 0 else names
