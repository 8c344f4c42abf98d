"""Gives a worker's large requests more time on a slow link."""

from __future__ import annotations

import contextlib
import math
import os
import socket
import threading
import time
from collections.abc import Callable, Iterator

_LARGE_REQUEST = 32 << 10
# A failover is shorter, and a proxy hardly chooses one frozen node so often in a row.
_SLOW_AFTER, _SLOW_AFTER_TIMEOUTS = 10.0, 8
_MAX_ALLOWANCE = 120.0  # a node waits no longer for the body of a request
# A quick try ends the allowance, and a slow one renews it.
_QUICK_TRY, _SLOW_TRY = 0.25, 2.0
_ALLOWANCE_LASTS = 60.0
_HEADROOM = 4  # an allowance is this many times what a request has needed
_SLOW_PROBE = 3.0  # longer than the round trips of a new connection to a distant node
_PROBE_TIMEOUT, _PROBE_PAUSE = 60.0, 5.0
_PROBE_TICK = 1.0  # at which a long try checks whether a probe is due
# The first size passes a full link soon, and the last is below the usual body limit.
_PROBE_SIZES = (_LARGE_REQUEST, 128 << 10, 512 << 10)
_WHITESPACE = b" \t\r\n" * 64  # one for each byte value


def _in_background(run: Callable[[], None]) -> None:
    with contextlib.suppress(RuntimeError):  # no thread can start at the interpreter's exit
        threading.Thread(target=run, name="fanfold-probe", daemon=True).start()


class Uplink:
    """What a worker has learned about the time that its large requests need.

    The timeout of a try is short, so that a frozen node holds up no result. But on a slow uplink,
    or one that many uploads share, every try of a large request would time out. So once such
    requests have done nothing else for a while, they get more time, for as long as they need it.

    Such a stall can also mean that requests are being lost. A long try would then miss the route's
    recovery, and its task could time out and run again. So only a probe can grant that time: a
    padded request that changes nothing must get a late answer. A long try is abandoned if a probe
    or another try shows that the link is fast.
    """

    def __init__(self, full_try: float, send_probe: Callable[[bytes, float], bool]) -> None:
        """`send_probe` gets the padding and the timeout, and returns whether a node answered."""
        self._send_probe = send_probe
        self._full_try = full_try  # the longest timeout without an allowance
        # There is no lock, which a fork could inherit while it is held. A race costs one try.
        self._timeouts = 0  # in a row
        self._stalled_since = 0.0  # when the first of them began
        self._stalled_size = 0
        self._allowance = 0.0  # unless a probe has granted it
        self._slow_until = -math.inf
        self._probe_due = -math.inf
        self._long_tries: set[socket.socket] = set()

    def allowance(self, size: int) -> float:
        """The least timeout for a try of that many bytes."""
        if size < _LARGE_REQUEST:
            return 0.0
        if self._allowance and self.is_slow():
            return self._allowance
        # Short tries would only fill the link further.
        return self._full_try if self._timeouts >= _SLOW_AFTER_TIMEOUTS else 0.0

    def watch(self, size: int, sock: socket.socket | None) -> None:
        """Lets a try be abandoned until `unwatch`, if its timeout is an allowance."""
        if size >= _LARGE_REQUEST and sock and (sock.gettimeout() or 0) >= _SLOW_AFTER:
            self._long_tries.add(sock)

    def unwatch(self, sock: socket.socket) -> None:
        self._long_tries.discard(sock)

    def is_too_slow_for(self, size: int) -> bool:
        return size >= _LARGE_REQUEST and self.is_slow()

    def is_slow(self) -> bool:
        return time.monotonic() < self._slow_until

    @contextlib.contextmanager
    def measure(self, size: int) -> Iterator[None]:
        """Learns from a try of that many bytes."""
        began = time.monotonic()
        timed_out = False
        ended = self._probe_during_try() if self.allowance(size) >= _SLOW_AFTER else None
        try:
            yield
        except Exception as e:
            timed_out = isinstance(e.__cause__, socket.timeout)
            raise
        finally:
            if ended:
                ended.set()
            if size >= _LARGE_REQUEST:
                note = self._note_timeout if timed_out else self._note_answer
                note(size, began)

    def timed_out(self, size: int, began: float) -> None:
        """Learns of any request's timeout. If a small one has waited long, a node is to blame."""
        if size < _LARGE_REQUEST and time.monotonic() - began >= _SLOW_TRY:
            self._timeouts = 0

    def _note_timeout(self, size: int, began: float) -> None:
        if self._timeouts == 0:
            self._stalled_since, self._stalled_size = began, size
        self._timeouts += 1
        now = time.monotonic()
        age = now - self._stalled_since
        was_slow = began < self._slow_until
        if was_slow and self._allowance:
            self._allowance = min(max(self._allowance, age), _MAX_ALLOWANCE)
        else:
            self._allowance = 0.0
        stalled = self._timeouts >= _SLOW_AFTER_TIMEOUTS
        if was_slow or (stalled and age >= _SLOW_AFTER):
            self._slow_until = now + _ALLOWANCE_LASTS
        if stalled and not self._allowance and now >= self._probe_due:
            self._probe_due = now + _PROBE_TIMEOUT
            _in_background(self._probe_stall)

    def _probe_stall(self) -> None:
        """Sends ever larger probes, until one is late or as large as the stalled request."""
        for size in sorted({min(size, self._stalled_size) for size in _PROBE_SIZES}):
            took = self._probe(size)
            if took is None:
                break
            if took >= _SLOW_PROBE:
                self._grant(self._project(size, took))
                break
        self._probe_due = time.monotonic() + _PROBE_PAUSE

    def _probe_during_try(self) -> threading.Event:
        """Probes the link until the returned event is set."""
        ended = threading.Event()

        def keep_probing() -> None:
            while not ended.wait(_PROBE_TICK):
                if time.monotonic() >= self._probe_due:
                    self._probe_due = time.monotonic() + _PROBE_PAUSE
                    _in_background(self._end_allowance_if_fast)  # a probe can be lost with the try

        _in_background(keep_probing)
        return ended

    def _end_allowance_if_fast(self) -> None:
        took = self._probe(_LARGE_REQUEST)
        if took is not None and self._project(_LARGE_REQUEST, took) < self._full_try:
            self._end_allowance()

    def _probe(self, size: int) -> float | None:
        """Returns the duration of one probe, or None if no node has answered it."""
        padding = os.urandom(size).translate(_WHITESPACE)  # a tunnel would compress spaces
        began = time.monotonic()
        is_answered = self._send_probe(padding, _PROBE_TIMEOUT)
        return time.monotonic() - began if is_answered else None

    def _grant(self, needed: float) -> None:
        if self._timeouts < _SLOW_AFTER_TIMEOUTS:
            return  # the stall is over, or a node was to blame
        self._slow_until = time.monotonic() + _ALLOWANCE_LASTS
        self._allowance = min(_HEADROOM * needed, _MAX_ALLOWANCE)

    def _note_answer(self, size: int, began: float) -> None:
        now = time.monotonic()
        projected = self._project(size, now - began)
        stalled = self._timeouts >= _SLOW_AFTER_TIMEOUTS
        if projected < (_SLOW_TRY if stalled else _QUICK_TRY):
            self._end_allowance()
        elif self._timeouts and size < self._stalled_size / 2:
            return  # it says little about much larger requests
        elif now - began > _SLOW_TRY and began < self._slow_until:
            self._allowance = min(self._allowance, max(_HEADROOM * projected, _SLOW_AFTER))
            self._slow_until = now + _ALLOWANCE_LASTS
        self._timeouts = 0

    def _project(self, size: int, took: float) -> float:
        """What the stalled request would have taken at the speed of another one."""
        return took * max(self._stalled_size // size, 1)

    def _end_allowance(self) -> None:
        self._slow_until = -math.inf
        for sock in self._long_tries.copy():
            with contextlib.suppress(OSError):  # it has just been closed
                # SSLSocket's own method would drop its encryption while another thread writes.
                socket.socket.shutdown(sock, socket.SHUT_RDWR)
