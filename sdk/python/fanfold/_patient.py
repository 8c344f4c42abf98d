"""A worker's requests beside its channel, for a link that an upload has filled."""

from __future__ import annotations

import contextlib
import http.client
import json
import math
import socket
import threading
import time
from collections.abc import Callable

from ._session import Message
from ._wire import Lost, Nodes

_DELAY_LASTS = 15.0  # spans several separate heartbeats


def start(run: Callable[[], object]) -> None:
    with contextlib.suppress(RuntimeError):  # no thread can start at the interpreter's exit
        threading.Thread(target=run, name="fanfold-upload", daemon=True).start()


class Abandon:
    """Lets any thread end the requests that were given it."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.is_set = False
        self.sockets: set[socket.socket] = set()

    def set(self) -> None:
        with self.lock:
            self.is_set = True
            for sock in self.sockets:
                with contextlib.suppress(OSError):  # it has just been closed
                    # SSLSocket's own method would drop its encryption while another thread writes.
                    socket.socket.shutdown(sock, socket.SHUT_RDWR)


class PatientRequests:
    """They have their own connections, which the timeouts of other requests do not close.

    On a full link, a new connection takes seconds.
    """

    def __init__(self, nodes: Nodes) -> None:
        self.node = ""  # of the latest channel that was welcomed
        self._nodes = nodes
        self._lock = threading.Lock()
        self._idle: dict[str, list[http.client.HTTPConnection]] = {}
        self._delay = (0.0, -math.inf)  # and when it was measured

    def send(self, request: Message, timeout: float, abandon: Abandon | None = None) -> Message:
        """Makes one try of SendWork."""
        node, abandon = self.node, abandon or Abandon()
        conn = self._take(node, timeout)
        sock = conn.sock
        try:
            with abandon.lock:
                if abandon.is_set:
                    raise Lost(EOFError("the request is no longer needed"), False)
                abandon.sockets.add(sock)
            body = json.dumps(request).encode()
            response: Message = json.loads(
                self._nodes.exchange(conn, node, "SendWork", body, "json")
            )
        except BaseException:
            conn.close()
            raise
        with abandon.lock:
            abandon.sockets.discard(sock)
        if abandon.is_set or conn.sock is None:
            conn.close()
        else:
            with self._lock:
                self._idle.setdefault(node, []).append(conn)
        return response

    def _take(self, node: str, timeout: float) -> http.client.HTTPConnection:
        with self._lock:
            idle = self._idle.get(node)
            conn = idle.pop() if idle else None
        if conn is None:
            return self._nodes.connection(node, timeout)
        conn.sock.settimeout(timeout)
        return conn

    def close_idle(self) -> None:
        with self._lock:
            idle, self._idle = self._idle, {}
        for conns in idle.values():
            for conn in conns:
                conn.close()

    def note_delay(self, took: float) -> None:
        """Records how long a small request has just taken during an upload."""
        self._delay = (took, time.monotonic())

    def delay(self) -> float:
        """The latest such duration, or 0 if that is no longer recent."""
        took, noted = self._delay
        return took if time.monotonic() - noted < _DELAY_LASTS else 0.0

    def is_link_full(self) -> bool:
        """A frozen node has no such effect: it answers nothing, and the others answer at once."""
        return self.delay() >= 1.0
