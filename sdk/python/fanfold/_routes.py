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
        now = time.monotonic()
        if now < self._tried.get(url, now):
            return
        self._tried[url] = now + _RETEST_AFTER
        thread = threading.Thread(
            target=self._test, args=(url, given), name="fanfold-route", daemon=True
        )
        thread.start()
        thread.join(wait)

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
