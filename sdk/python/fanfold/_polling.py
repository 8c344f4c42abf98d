"""A worker's channel of plain requests, for proxies that do not pass streams."""

from __future__ import annotations

import contextlib
import http.client
import json
import socket
import time

from ._session import Message, Session
from ._uploads import LARGE
from ._wire import TRY_TIMEOUT, Lost, Nodes, Refused

_WAIT = 2.0  # short, because a request that has reached a frozen node looks the same
_SHORT_WAIT = 0.25  # after a timeout
_TRIES = 6
_REQUEST_MAX = 900 << 10  # stock proxies accept 1 MiB
_BACKEND_DOWN = (502, 503, 504)


def _divide_log(log: Message) -> list[Message]:
    """Returns a log as smaller ones. A single line is dropped."""
    lines = log["lines"]
    if len(lines) == 1:
        return [{**log, "lines": [], "dropped": log["dropped"] + 1}]
    half = len(lines) // 2
    return [{**log, "lines": lines[:half]}, {**log, "lines": lines[half:], "dropped": 0}]


class Polling:
    """`receive` polls, and `send` delivers its own response to the session.

    A failed request breaks it like a stream, and the next hello repeats whatever was lost.
    """

    def __init__(self, nodes: Nodes, node: str, session: Session) -> None:
        self._nodes, self._node, self._session = nodes, node, session
        self._connections: dict[str, http.client.HTTPConnection] = {}  # by method
        # Polls that have timed out. The leader would take their closing for the worker's death.
        self._stalled: list[http.client.HTTPConnection] = []
        self._hello: Message = {}
        self._opened = self._over = False
        self._revoked: list[Message] = []

    def send(self, message: Message) -> None:
        if "hello" in message:
            self._hello = message["hello"]
            return
        session = self._session
        request = session.request(message)
        logs, reports = message.get("logs", []), message.get("reports", [])
        size = len(json.dumps(request))
        divisible = len(logs) + len(reports) > 1
        has_lines = any(log["lines"] for log in logs)
        if divisible and size > _REQUEST_MAX:
            self._send_in_parts(message)
            return
        # The link may be too slow for a large message, so its halves are tried next.
        halves = size > LARGE and (divisible or has_lines)
        try:
            response = self._send_work(request, 1 if halves else _TRIES)
        except Lost as e:
            if not halves or not isinstance(e.__cause__, socket.timeout):
                raise
        except Refused as e:
            if e.error._proxy_status != 413 or not (divisible or reports or has_lines):
                raise
        else:
            with session.lock:
                session.receive(response)
            return
        if divisible:
            self._send_in_parts(message)
        else:
            self.send(self._reduce(message))

    def _send_work(self, request: Message, tries: int) -> Message:
        """Repeats a request once if a backend is down.

        After a new hello, a proxy that takes turns could send it to the same backend every time.
        """
        try:
            return self._call("SendWork", request, waits=False, tries=tries)
        except Refused as e:
            # The node may have got the request, and would store its logs twice.
            if e.error._proxy_status not in _BACKEND_DOWN or request["work"].get("logs"):
                raise
        return self._call("SendWork", request, waits=False, tries=tries)

    def _send_in_parts(self, message: Message) -> None:
        part = "logs" if message.get("logs") else "reports"  # logs come first
        items = message[part]
        half = (len(items) + 1) // 2
        self.send({part: items[:half]})
        self.send({**message, part: items[half:]})

    def _reduce(self, message: Message) -> Message:
        """Returns what to send in place of a message whose only report or log is too large."""
        if message.get("logs"):
            return {**message, "logs": _divide_log(message["logs"][0])}
        with self._session.lock:
            self._session.set_aside(message["reports"][0])
        return {**message, "reports": []}

    def receive(self) -> Message:
        """The caller must have given the previous result to the session, or it comes again."""
        session, hello = self._session, self._hello
        if self._opened:
            with session.lock:
                hello = {**hello, "session": session.id, "held": session.held()}
        request = {"hello": hello, "resume_only": self._opened, "revoked": self._revoked}
        sent = time.monotonic()
        response = self._call("PollWork", request, waits=self._opened)
        while self._stalled:
            self._stalled.pop().close()
        lost = response.get("welcome", {}).get("drop", [])
        if self._opened:
            with session.lock:
                session.polled(lost, sent)
        self._opened = True
        self._revoked = lost + [r["fence"] for r in response.get("revokes", [])]
        return response

    def _call(self, method: str, request: Message, waits: bool, tries: int = _TRIES) -> Message:
        """Repeats a request that times out: the proxy may send the next one to another node."""
        for attempt in range(1, tries):
            try:
                return self._try(method, request, waits, attempt)
            except Lost as e:
                if not isinstance(e.__cause__, socket.timeout):
                    raise
        return self._try(method, request, waits, tries)

    def _try(self, method: str, request: Message, waits: bool, attempt: int) -> Message:
        timeout = self._nodes.try_timeout(attempt)
        if waits:
            wait = _WAIT if timeout == TRY_TIMEOUT else _SHORT_WAIT
            request, timeout = {**request, "wait_ms": int(wait * 1000)}, wait + min(timeout, 2.0)
        body = json.dumps(request).encode()
        conn = self._connections.get(method)
        if conn is None or conn.sock is None:
            conn = self._connections[method] = self._nodes.connection(self._node, timeout)
        if self._over:
            raise Lost(EOFError("the channel is closed"), False)
        nodes, polls = self._nodes, method == "PollWork"
        conn.sock.settimeout(timeout)
        try:
            answer = nodes.exchange(conn, self._node, method, body, "json", keep_open=polls)
        except Lost:
            if conn.sock is not None:
                self._stalled.append(self._connections.pop(method))
            raise
        response: Message = json.loads(answer)
        return response

    def silence(self, seconds: float) -> None:
        """Each request has its own timeout."""

    def end(self) -> None:
        self.interrupt()
        self._hang_up("PollWork")

    def interrupt(self) -> None:
        """A poll that is waiting runs to its end, which takes a few seconds at most."""
        self._over = True
        self._hang_up("SendWork")

    def _hang_up(self, method: str) -> None:
        with contextlib.suppress(KeyError, OSError, AttributeError):  # it is not open
            self._connections[method].sock.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        for conn in [*self._connections.values(), *self._stalled]:
            conn.close()
