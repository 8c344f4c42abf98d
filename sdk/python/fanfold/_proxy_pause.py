"""Spaces a worker's tries to reconnect through a proxy."""

from __future__ import annotations

import math

# The errors of one bad backend add no pause. It is short, because a proxied worker has just 10 s to
# reconnect, and other clients may be the ones that exceed the limit.
_OUTAGE_AFTER, _OUTAGE_PAUSE = 0.5, 0.3
# This soon after other errors, the workers' own retries have probably exceeded the limit.
_SELF_INFLICTED_WITHIN = 30.0
# They then send fewer requests than when they are connected. That outlasts a welcome, because the
# limit may have had room for just one request.
_THROTTLED_PAUSE, _THROTTLED_FOR = 2.0, 10.0
# If the cluster is running, a default lease has ended by then.
_LOCKOUT_AFTER, _LOCKOUT_PAUSE = 15.0, 3.0


class ProxyPause:
    """A rate limit may count the requests that it denies, so quick retries can keep it exceeded."""

    def __init__(self) -> None:
        self._other_error_at = -math.inf  # of the last failed try without a response 429
        self._throttled_until = -math.inf

    def after(self, proxy_status: int, outage: float, now: float) -> float:
        """What to add to the pause after a failed try, `outage` seconds into an outage."""
        if proxy_status == 429:
            return self._at_rate_limit(outage, now)
        self._other_error_at = now
        is_down = proxy_status in (502, 503, 504)
        return _OUTAGE_PAUSE if is_down and outage >= _OUTAGE_AFTER else 0.0

    def _at_rate_limit(self, outage: float, now: float) -> float:
        if outage >= _OUTAGE_AFTER and now - self._other_error_at < _SELF_INFLICTED_WITHIN:
            self._throttled_until = now + _THROTTLED_FOR
        if outage >= _LOCKOUT_AFTER:
            return _LOCKOUT_PAUSE
        if now < self._throttled_until:
            return _THROTTLED_PAUSE
        return _OUTAGE_PAUSE if outage >= _OUTAGE_AFTER else 0.0
