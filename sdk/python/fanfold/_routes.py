"""Tests whether the address that a leader advertises can be used from here.

It may be unreachable, or belong to another cluster, as when a container's port is published under
another number. The test runs in the background, so that no call has to wait for its timeout.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from typing import Any

_RETEST_AFTER = 60.0
_RETEST_GIVEN_AFTER = (
    2.0  # such an address is known to be right, so its node has probably restarted
)


class Routes:
    """What is known about addresses, by URL."""

    def __init__(
        self, status: Callable[[str], dict[str, Any] | None], use: Callable[[str], None]
    ) -> None:
        self.proxied: dict[str, bool] = {}
        self.buffered: dict[str, float] = {}  # proxies that held a stream back, and when
        self.clusters: dict[str, str] = {}  # of the advertised addresses that passed their test
        self._status, self._use = status, use
        self._tried: dict[str, float] = {}

    def test(self, url: str, given: str, wait: float) -> None:
        """Starts using `url` if it leads to the same cluster as `given`."""
        self._start(url, lambda: self._test(url, given), _RETEST_AFTER, wait)

    def retest(self, url: str, wait: float) -> None:
        """Returns to an address that the application gave, if it responds again."""
        self._start(url, lambda: self._retest(url), _RETEST_GIVEN_AFTER, wait)

    def _start(self, url: str, test: Callable[[], None], pause: float, wait: float) -> None:
        now = time.monotonic()
        if now < self._tried.get(url, now):
            return
        self._tried[url] = now + pause
        thread = threading.Thread(target=test, name="fanfold-route", daemon=True)
        thread.start()
        thread.join(wait)

    def _retest(self, url: str) -> None:
        if (status := self._status(url)) is not None:
            self.proxied[url] = bool(status.get("proxied"))
            self._tried.pop(url, None)
            self._use(url)

    def _test(self, url: str, given: str) -> None:
        known = self.clusters.pop(url, None) or next(iter(self.clusters.values()), None)
        there = self._status(url)
        if there is None:
            return
        here = self._status(given)
        cluster = known if here is None else here.get("clusterId", "")
        if there.get("clusterId", "") == cluster:
            self.clusters[url], self.proxied[url] = cluster or "", bool(there.get("proxied"))
            self._tried.pop(url, None)
            self._use(url)
