"""Spaces a worker's tries to reconnect through a proxy."""

from __future__ import annotations

import math

# The errors of one bad backend add no pause. It is short, because a proxied worker has just 10 s to
# reconnect, and other clients may be the ones that exceed the limit.
_OUTAGE_AFTER, _OUTAGE_PAUSE = 0.5, 0.3
# If the first response 429 in a while follows this many other errors in one outage, the workers'
# own retries have exceeded the limit.
_OWN_RETRIES, _A_WHILE = 3, 60.0
# They then send fewer requests than when they are connected. That outlasts a welcome, because the
# limit may have had room for just one request.
_THROTTLED_PAUSE, _THROTTLED_FOR = 2.0, 30.0
# If the cluster is running, a default lease has ended by then.
_LOCKOUT_AFTER, _LOCKOUT_PAUSE = 15.0, 3.0


class ProxyPause:
    """A rate limit may count the requests that it denies, so quick retries can keep it exceeded."""

    def __init__(self) -> None:
        self._other_errors = 0  # failed tries without a response 429, since the last welcome
        self._limited_at = -math.inf  # of the last response 429
        self._throttled_until = -math.inf

    def welcomed(self) -> None:
        self._other_errors = 0

    def after(self, proxy_status: int, outage: float, now: float) -> float:
        """What to add to the pause after a failed try, `outage` seconds into an outage."""
        if proxy_status == 429:
            return self._at_rate_limit(outage, now)
        self._other_errors += 1
        is_down = proxy_status in (502, 503, 504)
        return _OUTAGE_PAUSE if is_down and outage >= _OUTAGE_AFTER else 0.0

    def _at_rate_limit(self, outage: float, now: float) -> float:
        if self._other_errors >= _OWN_RETRIES and now - self._limited_at > _A_WHILE:
            self._throttled_until = now + _THROTTLED_FOR
        self._limited_at = now
        if outage >= _LOCKOUT_AFTER:
            return _LOCKOUT_PAUSE
        if now < self._throttled_until:
            return _THROTTLED_PAUSE
        return _OUTAGE_PAUSE if outage >= _OUTAGE_AFTER else 0.0
