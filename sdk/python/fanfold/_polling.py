"""A worker's channel of plain requests, for proxies that do not pass streams."""

from __future__ import annotations

import contextlib
import functools
import http.client
import json
import socket
import time

from ._background_upload import BackgroundUpload
from ._patient import PatientRequests
from ._session import Message, Session
from ._wire import TRY_TIMEOUT, Lost, Nodes, Refused

_WAIT = 2.0  # short, because a request that has reached a frozen node looks the same
_SHORT_WAIT = 0.25  # after a timeout
_TRIES = 6
# A large report gets more tries only against a frozen node, and not in a drain: on a slow link,
# they would waste most of it.
_LARGE_TRIES = 3
_REQUEST_MAX = 900 << 10  # stock proxies accept 1 MiB
# All reports wait behind a message, and the cluster repeats a task that is not reported 20 s after
# its timeout.
_ALLOWANCE_MAX = 15.0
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

    def __init__(
        self,
        nodes: Nodes,
        node: str,
        session: Session,
        patient: PatientRequests,
        background: BackgroundUpload,
    ) -> None:
        self._nodes, self._node, self._session = nodes, node, session
        self._patient, self._background = patient, background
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
        message = self._background.take(message, timed_out=False)
        request = session.request(message)
        logs, reports = message.get("logs", []), message.get("reports", [])
        size = len(json.dumps(request))
        divisible = len(logs) + len(reports) > 1
        if divisible and (size > _REQUEST_MAX or self._nodes.uplink.is_too_slow_for(size)):
            self._send_in_parts(message)
            return
        is_large = bool(self._background.large_reports(message))
        call = functools.partial(self._send_work, request, is_large)
        try:
            response = self._nodes.body_limit.confirm(size, call) if reports else call()
        except Lost as e:
            if not is_large or not isinstance(e.__cause__, socket.timeout):
                raise
            self.send(self._background.take(message, timed_out=True))
            return
        except Refused as e:
            has_lines = any(log["lines"] for log in logs)
            if e.error._proxy_status != 413 or not (divisible or reports or has_lines):
                raise
            if divisible:
                self._send_in_parts(message)
            else:
                self.send(self._reduce(message))
            return
        with session.lock:
            session.receive(response)

    def _is_futile(self, large: Message, timeouts: int, began: float) -> bool:
        """Whether a SendWork request with large reports should get no more short tries."""
        needs_more = self._nodes.uplink.suspects_node(since=began) and not self._session.is_draining
        if timeouts >= _LARGE_TRIES and not needs_more:
            return True
        with self._session.lock:
            revoked = self._session.outbox.revoked_among(large["work"]["reports"])
        return bool(revoked) or self._patient.is_link_full()

    def _send_work(self, request: Message, is_large: bool) -> Message:
        """Repeats a request once if a backend is down.

        After a new hello, a proxy that takes turns could send it to the same backend every time.
        """
        try:
            return self._call("SendWork", request, waits=False, is_large=is_large)
        except Refused as e:
            # The node may have got the request, and would store its logs twice.
            if e.error._proxy_status not in _BACKEND_DOWN or request["work"].get("logs"):
                raise
        return self._call("SendWork", request, waits=False, is_large=is_large)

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

    def _call(self, method: str, request: Message, waits: bool, is_large: bool = False) -> Message:
        """Repeats a request that times out: the proxy may send the next one to another node."""
        began = time.monotonic()
        for attempt in range(1, _TRIES):
            try:
                return self._try(method, request, waits, attempt)
            except Lost as e:
                is_futile = is_large and self._is_futile(request, attempt, began)
                if is_futile or not isinstance(e.__cause__, socket.timeout):
                    raise
        return self._try(method, request, waits, _TRIES)

    def _try(self, method: str, request: Message, waits: bool, attempt: int) -> Message:
        timeout = self._nodes.try_timeout(attempt)
        if waits:
            wait = _WAIT if timeout == TRY_TIMEOUT else _SHORT_WAIT
            request, timeout = {**request, "wait_ms": int(wait * 1000)}, wait + min(timeout, 2.0)
        timeout += 2 * self._patient.delay()  # a new connection needs two round trips
        body = json.dumps(request).encode()
        conn = self._connections.get(method)
        if conn is None or conn.sock is None:
            conn = self._connections[method] = self._nodes.connection(self._node, timeout)
        if self._over:
            raise Lost(EOFError("the channel is closed"), False)
        nodes, polls = self._nodes, method == "PollWork"
        uploaded = 0 if polls else len(body)
        allowance = min(nodes.uplink.allowance(uploaded), _ALLOWANCE_MAX)
        conn.sock.settimeout(max(timeout, allowance))
        try:
            with nodes.uplink.measure(uploaded):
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
