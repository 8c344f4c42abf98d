"""Follows each attempt from its assignment to its report: slots, timeouts and stopping."""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any

from ._attempt import Attempt, Fence, fence_of
from ._context import CALL_HEADER
from ._errors import Error
from ._failure_log import FailureLog
from ._lane import HOLD, Lane
from ._outbox import Outbox
from ._outcome import LEASE_LOST, RELEASE, UNSTARTED, Outcome, plain_failure
from ._pool import Events, Pool
from ._sent_by_name import complete_assignment
from ._task import Task
from ._uploads import SMALL
from ._values import millis

_log = logging.getLogger("fanfold")

_UPDATE_DELAY = 1.0  # progress and log lines are batched for this long
_REPORT_DELAY = 0.005  # so are reports, while prefetched tasks keep the slots busy
_LOG_BYTES = 2 << 20  # of the unsent lines of all tasks


class Dispatcher:
    """Except for the pool's events, its methods are called with `lock` held."""

    def __init__(
        self,
        lanes: Mapping[str, Lane],
        tasks: Mapping[str, Task[Any, Any]],
        kill_after: float,
        make_pool: Callable[[Events, threading.Condition], Pool],
    ) -> None:
        self.lock = threading.Condition()  # notified when there is something to send
        self.lanes = list(dict.fromkeys(lanes.values()))
        self.attempts: dict[Fence, Attempt] = {}  # waiting for a slot, or running
        self.outbox = Outbox()
        self.draining = False
        self.lease_until = 0.0
        self.reports_due = 0.0
        self.updates_due: float | None = None
        self.broken: Error | None = None
        # Gets the job of each task that may run again. It must not block.
        self.on_requeue: Callable[[str], None] = lambda job: None
        # Gets each attempt that may finish although its job is revoked. It must not block.
        self.on_spared: Callable[[Attempt], None] = lambda attempt: None
        self.pool = make_pool(Events(self._finished, self._emitted, self._broke), self.lock)
        self._lane_of, self._tasks, self._kill_after = lanes, tasks, kill_after
        self._failures = FailureLog()

    def assign(self, message: dict[str, Any], session: str, now: float) -> None:
        if CALL_HEADER in message.get("headers", ()) and message["kind"] in self._tasks:
            complete_assignment(message, self._tasks[message["kind"]])
        a = Attempt(message, session, now)
        if a.fence in self.attempts or a.fence in self.outbox.unanswered:
            return
        if self.draining:
            self._report(a, RELEASE)
            return
        self.attempts[a.fence] = a
        self._lane(a).waiting.append(a)
        self._fill(self._lane(a), now)

    def revoke(self, fence: dict[str, Any], cause: str, let_finish: bool = False) -> None:
        if self.outbox.revoke(fence_of(fence), cause):
            self.lock.notify_all()
        a = self.attempts.get(fence_of(fence))
        if a is None:
            return
        a.revoked = True
        if a.started is None or not let_finish:
            a.gone |= cause == "lost"
            self.stop(a, cause)
        elif not a.spared:
            a.spared = True
            self.on_spared(a)

    def stop(self, a: Attempt, cause: str, interrupt: bool = True) -> None:
        if a.started is None:
            self._lane(a).waiting.remove(a)
            del self.attempts[a.fence]
            self._report(a, RELEASE)
        elif a.overdue_at is None and (interrupt or not a.stop.cause):
            a.stop.set(cause)
            if interrupt:
                a.overdue_at = time.monotonic() + self._grace(a)
            self.pool.stop(a, interrupt)

    def drain(self) -> None:
        self.draining = True
        for a in [a for a in self.attempts.values() if a.started is None]:
            self.stop(a, "draining")
        self.lock.notify_all()

    def release_all(self) -> None:
        """Gives up the tasks that are still running at the end of a shutdown.

        A thread cannot be killed, so one that must not overlap with a later run keeps its lease.
        """
        for a in list(self.attempts.values()):
            exclusive = a.at_most_once or not a.may_overlap
            a.kept = not self.pool.kill(a) and exclusive
            if not a.kept:
                self._report(a, RELEASE)

    def kept(self) -> list[Attempt]:
        return [a for a in self.attempts.values() if a.kept and not a.gone]

    def holds_only_unstarted(self) -> bool:
        """Whether the leader has the outcome of every attempt that has started."""
        reports = self.outbox.unanswered.values()
        return not self.attempts and all(r.report.get("unstarted") for r in reports)

    def check_clocks(self, now: float) -> None:
        for lane in self.lanes:
            if lane.waiting and now - lane.waiting[0].received > HOLD and self._prefetched(lane):
                for a in list(lane.waiting):
                    self.stop(a, "lost")
                lane.back_off(now)
        for a in list(self.attempts.values()):
            if now > self.lease_until and (a.started is None or not a.may_overlap):
                # If the session resumes, the leader still counts on a report.
                self.stop(a, "lost")
            if a.deadline is not None and now > a.deadline and a.started is not None:
                self.stop(a, "timeout")
            if a.overdue_at is not None and now > a.overdue_at and not a.overdue:
                a.overdue = True
                if not self.pool.kill(a):
                    self._got_stuck(a)

    def _grace(self, a: Attempt) -> float:
        """How long an interrupted attempt may continue."""
        task = self._tasks.get(a.message.get("kind", ""))
        if a.stop.cause == "timeout" and task is not None and task.kill_after is not None:
            return millis(task.kill_after, "kill_after") / 1000
        return self._kill_after

    def _got_stuck(self, a: Attempt) -> None:
        """Its slot stays taken, here and in the cluster's limits, until the function returns."""
        _log.warning("%s does not stop (%s) and keeps its slot", a, a.stop.cause)
        if a.stop.cause == "timeout" and not (a.gone or a.reported):
            failure = self._overran(a)["failure"] | {"stuck": True}
            self.outbox.post(a.fence, a.report({"failure": failure}), a.take_log())
            self.reports_due = 0.0
            self.lock.notify_all()
        if self.stuck():
            _log.error("every slot is held by a task that does not stop")

    def _overran(self, a: Attempt) -> Outcome:
        task = self._tasks.get(a.message.get("kind", ""))
        permanent = task is not None and not task.retry._retries_any_error()
        text = "the task ignored its timeout"
        return plain_failure("fanfold.Timeout", text, timeout=True, permanent=permanent)

    def stuck(self) -> bool:
        """Whether all slots are held by threads that should have stopped."""
        return sum(a.overdue for a in self.attempts.values()) >= sum(
            lane.slots for lane in self.lanes
        )

    def _prefetched(self, lane: Lane) -> bool:
        """If not, attempts wait behind a lost one, and would come right back if released."""
        leased = sum(not a.gone and self._lane(a) is lane for a in self.attempts.values())
        return leased > lane.slots

    def _lane(self, a: Attempt) -> Lane:
        return self._lane_of.get(a.message.get("queue", ""), self.lanes[0])

    def _fill(self, lane: Lane, now: float) -> None:
        while lane.waiting and lane.busy < lane.slots and now <= self.lease_until:
            a = lane.waiting.popleft()
            a.started = now
            lane.take(a)
            self.pool.run(a)

    def _report(self, a: Attempt, outcome: Outcome, delay: float = 0.0) -> None:
        if a.reported or a.gone:
            return
        a.reported = True
        if a.started is None or outcome == UNSTARTED:
            outcome = {"unstarted": True} | outcome
        elif "release" in outcome and a.stop.cause == "lost":
            outcome = {"lease_lost": True} | outcome
        elif a.revoked and len(outcome.get("result", b"")) > SMALL:
            outcome = LEASE_LOST  # its upload would be in vain
        due = time.monotonic() + delay
        if not self.outbox.unsent or due < self.reports_due:
            self.reports_due = due
            self.lock.notify_all()
        self.outbox.post(a.fence, a.report(outcome), a.take_log())
        if "result" not in outcome and not outcome.get("failure", {}).get("permanent"):
            self.on_requeue(a.message.get("job", ""))

    def _finished(self, a: Attempt, outcome: Outcome) -> None:
        with self.lock:
            now, lane = time.monotonic(), self._lane(a)
            if a.overdue and a.stop.cause == "timeout":
                outcome = self._overran(a)
            elif a.kept and "failure" in outcome and a.stop.cause != "timeout":
                outcome = RELEASE  # the application may have closed what the task needs
            del self.attempts[a.fence]
            lane.free(now - (a.started or now), now)
            self._report(
                a, outcome, _REPORT_DELAY if 2 * len(lane.waiting) > lane.prefetch > 0 else 0.0
            )
            self._fill(lane, now)
            if "failure" in outcome:
                self._failures.add(a, outcome["failure"])

    def _emitted(self, a: Attempt, event: tuple[Any, ...]) -> None:
        with self.lock:
            if a.reported:
                return
            if event[0] == "progress":
                done, total, note = event[1:]
                a.progress = {
                    "fence": a.message["fence"],
                    "done": str(done),
                    "total": str(total),
                    "note": note,
                }
            elif sum(other.lines_size for other in self.attempts.values()) > _LOG_BYTES:
                a.dropped += 1
            else:
                a.log(*event[1:])
            if self.updates_due is None:
                self.updates_due = time.monotonic() + _UPDATE_DELAY
                self.lock.notify_all()

    def _broke(self, error: Error) -> None:
        self.broken = self.broken or error
