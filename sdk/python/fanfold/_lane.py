"""A group of slots, the attempts that wait for one, and how many tasks to prefetch.

A short task's slot would be idle for a round trip to the leader after each task. So the worker
measures its tasks and asks for some beyond its slots (docs/decisions/streams-and-prefetch.md).
"""

from __future__ import annotations

import collections

from ._attempt import Attempt

HOLD = 0.1  # longest wait of a prefetched task; then it is released
_AHEAD = 0.02  # seconds of work to prefetch
_SHORT = 0.005
_MAX_TASKS = 256
_MAX_BYTES = 4 << 20
_SAMPLE = 16
_MAX_PAUSE = 60.0


class Lane:
    def __init__(self, queue: str, slots: int, prefetch: bool) -> None:
        self.queue, self.slots = queue, slots
        self.busy = 0  # functions that are running, even if their attempt is over
        self.waiting: collections.deque[Attempt] = collections.deque()
        self.prefetch = 0
        self.changed = False  # the leader has not been told of prefetch yet
        self._enabled = prefetch
        self._count = self._bytes = 0
        self._seconds = 0.0
        self._full = False
        self._pause = self._paused_until = 0.0

    def take(self, attempt: Attempt) -> None:
        self.busy += 1
        self._full |= self.busy == self.slots
        self._bytes += (
            _MAX_BYTES if attempt.message.get("large") else len(attempt.message.get("input", ""))
        )

    def free(self, seconds: float, now: float) -> None:
        self.busy -= 1
        self._count += 1
        self._seconds += seconds
        if self._enabled and self._count >= _SAMPLE:
            self._adapt(now)

    def _adapt(self, now: float) -> None:
        mean = max(self._seconds / self._count, 1e-6)
        limit = min(_MAX_TASKS, _MAX_BYTES * self._count // max(self._bytes, 1))
        want = 0 if mean > _SHORT else min(limit, int(_AHEAD / mean) * self.slots)
        may_grow = self._full and now >= self._paused_until
        self._count, self._bytes, self._seconds, self._full = 0, 0, 0.0, False
        # Each change costs a log entry, so small ones are skipped.
        if want != self.prefetch and (
            want <= self.prefetch // 2 or (want >= 2 * self.prefetch and may_grow)
        ):
            self.prefetch, self.changed = want, True

    def back_off(self, now: float) -> None:
        """Stops prefetching for a while, because tasks have waited behind a slow one."""
        if now - self._paused_until > 10 * self._pause:
            self._pause = 0.0
        self._pause = min(max(2 * self._pause, 1.0), _MAX_PAUSE)
        self._paused_until = now + self._pause
        self.prefetch, self.changed = 0, self._enabled
