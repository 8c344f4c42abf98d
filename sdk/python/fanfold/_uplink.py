"""Gives a worker's large requests more time on a slow link."""

from __future__ import annotations

import contextlib
import math
import mmap
import os
import socket
import struct
import threading
import time
from collections.abc import Callable, Iterator

_LARGE_REQUEST = 32 << 10
# A failover is shorter, and a proxy hardly chooses one frozen node so often in a row.
_SLOW_AFTER, _SLOW_AFTER_TIMEOUTS = 10.0, 8
_MAX_ALLOWANCE = 120.0  # a node waits no longer for the body of a request
_SLOW_TRY = 2.0  # a quicker try ends the allowance, and a slower one renews it
_ALLOWANCE_LASTS = 60.0
SHORT_TRY = 1.0  # see Nodes.try_timeout
_HEADROOM = 4  # an allowance is this many times what a request has needed
_SLOW_PROBE = 3.0  # longer than the round trips of a new connection to a distant node
_PROBE_TIMEOUT, _PROBE_PAUSE = 60.0, 5.0
_PROBE_TICK = 0.25  # at which a long try checks whether a probe is due, and whether it is lost
_LOST_AFTER = 2  # times what the try needs at the speed of a probe
# The first size passes a full link soon, and the last is below the usual body limit.
_PROBE_SIZES = (_LARGE_REQUEST, 128 << 10, 512 << 10)
_WHITESPACE = b" \t\r\n" * 64  # one for each byte value


def _in_background(run: Callable[[], object]) -> None:
    with contextlib.suppress(RuntimeError):  # no thread can start at the interpreter's exit
        threading.Thread(target=run, name="fanfold-probe", daemon=True).start()


def discard_unsent(sock: socket.socket | None, size: int) -> None:
    """Keeps the system from sending the rest of an abandoned request, which would fill the link."""
    if sock is None or size < _LARGE_REQUEST:
        return
    linger = struct.pack("HH" if os.name == "nt" else "ii", 1, 0)  # closing resets the connection
    with contextlib.suppress(OSError):  # it is already closed
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)


class _Probes:
    """The pace of the probes during long tries, and the latest answer."""

    _STATE = struct.Struct("ddd")  # when one was last sent; the answered one's start and duration

    def __init__(self) -> None:
        self._state: bytearray | mmap.mmap = bytearray(self._STATE.pack(-math.inf, -math.inf, 0))

    def share_with_forks(self) -> None:
        page = mmap.mmap(-1, self._STATE.size)
        page.write(self._state)
        self._state = page

    def take_turn(self) -> bool:
        sent, began, took = self._STATE.unpack(self._state)
        now = time.monotonic()
        if now < sent + took + _PROBE_PAUSE:  # slow probes must not pile up
            return False
        self._note(now, began, took)
        return True

    def note_answer(self, began: float) -> None:
        sent, latest, _ = self._STATE.unpack(self._state)
        if began >= latest:
            self._note(sent, began, time.monotonic() - began)

    def deadline_of(self, size: int, try_began: float) -> float:
        """When a try ends unless it is lost. Only a probe that began after the try can tell."""
        _, began, took = self._STATE.unpack(self._state)
        return began + _LOST_AFTER * took * size / _LARGE_REQUEST if began > try_began else math.inf

    def _note(self, sent: float, began: float, took: float) -> None:
        self._state[:] = self._STATE.pack(sent, began, took)  # pack_into would first write zeros


class Uplink:
    """What a worker has learned about the time that its large requests need.

    The timeout of a try is short, so that a frozen node holds up no result. But on a slow uplink,
    or one that many uploads share, every try of a large request would time out. So once such
    requests have done nothing else for a while, they get more time, for as long as they need it.

    Such a stall can also mean that requests are being lost. A long try would then miss the route's
    recovery, and its task could time out and run again. So only a probe can grant that time: a
    padded request that changes nothing must get a late answer. A long try is abandoned if a probe
    or another try shows that it should have passed.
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
        self._stall_probes_due = -math.inf
        self._allowance_ended = -math.inf
        self._small_lost = -math.inf  # when a small request last timed out
        self._needed_time = False  # the latest large request passed, but not within a short try
        self._probes = _Probes()

    def share_with_forks(self) -> None:
        """Keeps the processes of a pool from multiplying the probes."""
        self._probes.share_with_forks()

    def allowance(self, size: int) -> float:
        """The least timeout for a try of that many bytes."""
        if size < _LARGE_REQUEST:
            return 0.0
        if self._allowance and self.is_slow():
            return self._allowance
        if self._needed_time:
            return self._full_try  # each chunk would otherwise begin with futile tries
        # Short tries would only fill the link further.
        return self._full_try if self._timeouts >= _SLOW_AFTER_TIMEOUTS else 0.0

    def watch(
        self, size: int, sock: socket.socket | None, is_wanted: Callable[[], bool] | None = None
    ) -> Callable[[], None] | None:
        """If a try has an allowance, abandons it once it is lost or unwanted.

        The caller calls the result when the try has ended.
        """
        if self.allowance(size) < _SLOW_AFTER or not sock or (sock.gettimeout() or 0) < _SLOW_AFTER:
            return None
        ended = threading.Event()
        began = time.monotonic()

        def abandon_if_futile() -> None:
            if self._becomes_futile(size, began, ended, is_wanted or (lambda: True)):
                with contextlib.suppress(OSError):  # it has just been closed
                    # SSLSocket's own method would drop its encryption while another thread writes.
                    socket.socket.shutdown(sock, socket.SHUT_RDWR)

        _in_background(abandon_if_futile)
        return ended.set

    def is_too_slow_for(self, size: int) -> bool:
        return size >= _LARGE_REQUEST and self.is_slow()

    def is_slow(self) -> bool:
        return time.monotonic() < self._slow_until

    @contextlib.contextmanager
    def measure(self, size: int, is_wanted: Callable[[], bool] = lambda: True) -> Iterator[None]:
        """Learns from a try of that many bytes."""
        began = time.monotonic()
        timed_out = abandoned = False
        try:
            yield
        except Exception as e:
            timed_out = isinstance(e.__cause__, socket.timeout)
            # A cancellation ends a try early, which must not pass for the answer of a fast link.
            abandoned = not timed_out and not is_wanted()
            raise
        finally:
            if size >= _LARGE_REQUEST and not abandoned:
                note = self._note_timeout if timed_out else self._note_answer
                note(size, began)

    def timed_out(self, size: int, began: float) -> None:
        """Learns of any request's timeout. If a small one has waited long, a node is to blame."""
        if size >= _LARGE_REQUEST:
            return
        self._small_lost = time.monotonic()
        if self._small_lost - began >= _SLOW_TRY:
            self._timeouts = 0

    def suspects_node(self, since: float) -> bool:
        """A slow link lets small requests pass, and a frozen node does not."""
        return self._small_lost > since

    def _note_timeout(self, size: int, began: float) -> None:
        if self._timeouts == 0:
            self._stalled_since, self._stalled_size = began, size
        self._timeouts += 1
        self._needed_time = False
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
        if stalled and not self._allowance and now >= self._stall_probes_due:
            self._stall_probes_due = now + _PROBE_TIMEOUT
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
        self._stall_probes_due = time.monotonic() + _PROBE_PAUSE

    def _becomes_futile(
        self, size: int, began: float, ended: threading.Event, is_wanted: Callable[[], bool]
    ) -> bool:
        """Probes the link during a long try. It returns False if the try ends first."""
        deadline = math.inf
        while self._allowance_ended <= began and is_wanted():
            if ended.wait(_PROBE_TICK):
                return False
            if self._probes.take_turn():
                _in_background(lambda: self._probe(_LARGE_REQUEST))  # it can be lost with the try
            deadline = min(deadline, self._probes.deadline_of(size, began))
            if time.monotonic() >= max(deadline, began + self._full_try):
                self._end_allowance()
        return True

    def _probe(self, size: int) -> float | None:
        """Returns the duration of one probe, or None if no node has answered it."""
        padding = os.urandom(size).translate(_WHITESPACE)  # a tunnel would compress spaces
        began = time.monotonic()
        if not self._send_probe(padding, _PROBE_TIMEOUT):
            return None
        self._probes.note_answer(began)
        return time.monotonic() - began

    def _grant(self, needed: float) -> None:
        if self._timeouts < _SLOW_AFTER_TIMEOUTS:
            return  # the stall is over, or a node was to blame
        self._slow_until = time.monotonic() + _ALLOWANCE_LASTS
        self._allowance = min(_HEADROOM * needed, _MAX_ALLOWANCE)

    def _note_answer(self, size: int, began: float) -> None:
        now = time.monotonic()
        projected = self._project(size, now - began)
        self._needed_time = projected >= SHORT_TRY
        if projected < _SLOW_TRY:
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
        self._allowance_ended = time.monotonic()
