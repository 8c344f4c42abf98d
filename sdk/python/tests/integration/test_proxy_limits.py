"""A worker behind a proxy that limits the rate or the size of requests."""

import collections
import contextlib
import http.client
import http.server
import threading
import time
from types import SimpleNamespace

import pytest
from plain import task

from fanfold import (
    Client,
    Retry,
    Worker,
    _attempt,
    _connection,
    _outbox,
    _proxy_pause,
    _session,
    _wire,
)
from fanfold._values import INLINE_MAX
from fanfold.testing import running_worker

LIMIT = 10_000
SMALL = 1000  # it is never uploaded
INLINE = 2 * LIMIT
CHUNKED = INLINE_MAX + 1


class Handler(http.server.BaseHTTPRequestHandler):
    """Passes plain requests to the node, unless the server's rule returns a status for them."""

    def do_POST(self):
        if "Content-Length" not in self.headers:
            self.respond(411)  # makes the worker poll
            return
        body = self.rfile.read(int(self.headers["Content-Length"]))
        method = self.path.partition("?")[0].rpartition("/")[2]
        if status := self.server.rule(method, body):
            self.server.rejected[method] += 1
            self.respond(status)
            return
        headers = {"Content-Type": self.headers["Content-Type"], "Via": "1.1 test"}
        node = http.client.HTTPConnection(self.server.node)
        with contextlib.closing(node), contextlib.suppress(OSError):
            node.request("POST", self.path, body, headers)
            response = node.getresponse()
            self.respond(response.status, response.read())

    def respond(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@pytest.fixture
def proxy(fanfold_node, fanfold_client, monkeypatch):
    """A proxy with a worker behind it, whose task `text` returns a string of a given length."""
    monkeypatch.setattr(_wire.Nodes, "follow", lambda *_: False)  # keeps the worker on the proxy
    monkeypatch.setattr("fanfold._polling._WAIT", 0.1)
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    server.node = fanfold_node.address
    server.rule = lambda *_: None
    server.rejected = collections.Counter()
    server.runs = []

    @task("text", retry=Retry(attempts=3, first=0.001))
    def text(length):
        server.runs.append(length)
        return "x" * length

    server.submit = lambda length: fanfold_client.submit(text, length)
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    client = Client(f"127.0.0.1:{server.server_port}", namespace=fanfold_client.namespace)
    with server, client:
        try:
            with running_worker(Worker(client, [text], drain=1, lease=3)):
                yield server
        finally:
            server.shutdown()


@pytest.fixture
def clock(monkeypatch):
    """Records the pauses between connections, and skips them. The random part is left out."""
    fake = SimpleNamespace(pauses=[], skipped=0.0)

    def sleep(seconds):
        fake.pauses.append(seconds)
        time.sleep(0.01)

    fake.sleep = sleep
    fake.monotonic = lambda: time.monotonic() + fake.skipped
    monkeypatch.setattr(_connection, "time", fake)
    monkeypatch.setattr(_connection, "random", SimpleNamespace(uniform=lambda *_: 0.0))
    return fake


def reject_large(_method, body):
    return 413 if len(body) > LIMIT else None


@pytest.mark.parametrize(
    ("status", "body", "lasted", "heartbeat", "pauses"),
    [
        (429, b"", 14.9, 5.0, [0.0, 0.3, 0.3]),
        (429, b"", 15.0, 5.0, [0.0, 3.0, 3.0]),
        (429, b"", 15.0, 1.0, [0.0, 1.0, 1.0]),
        (502, b"", 0.4, 5.0, [0.0, 0.0, 0.0]),
        (502, b"", 0.5, 5.0, [0.0, 0.3, 0.3]),
        (503, b"", 15.0, 5.0, [0.0, 0.3, 0.3]),
        (504, b"", 15.0, 5.0, [0.0, 0.3, 0.3]),
        pytest.param(503, b'{"code": "unavailable"}', 15.0, 5.0, [0.0] * 3, id="from a node"),
    ],
)
def test_reconnection_slows_down_in_an_outage(
    monkeypatch, clock, status, body, lasted, heartbeat, pauses
):
    work = SimpleNamespace(lock=threading.Condition(), outbox=_outbox.Outbox())
    session = _session.Session(work, {"worker": "w"}, ttl=3 * heartbeat)

    def connect(*_):
        session.closed = len(clock.pauses) == 3
        raise _wire.refused(status, "", body)

    clock.monotonic = lambda: lasted if clock.pauses else 0.0
    nodes = _wire.Nodes("127.0.0.1:1", None)
    monkeypatch.setattr(nodes, "survey", lambda node, _: (node, True))
    connection = _connection.Connection(session, nodes, warn_after=5.0)
    monkeypatch.setattr(connection, "_connect", connect)
    connection.run()
    assert clock.pauses == pauses


def test_reconnection_is_slowest_if_its_own_retries_have_exceeded_the_limit():
    pause = _proxy_pause.ProxyPause()

    def after_outage(now):
        pause.welcomed()
        assert [pause.after(502, outage=1, now=now) for _ in range(3)] == [0.3] * 3
        return pause.after(429, outage=1, now=now)

    assert pause.after(429, outage=1, now=1) == 0.3
    assert after_outage(now=2) == 0.3  # other clients have exceeded the limit before
    assert after_outage(now=100) == 2
    pause.welcomed()
    assert pause.after(429, outage=0, now=105) == 2
    assert pause.after(429, outage=0, now=200) == 0


def test_a_report_that_meets_a_dead_backend_needs_no_new_link(proxy, clock):
    assert proxy.submit(1).result(30) == "x"
    clock.pauses.clear()
    proxy.rule = lambda _method, body: 502 if b'"reports"' in body and not proxy.rejected else None
    assert proxy.submit(2).result(30) == "xx"
    assert proxy.rejected == {"SendWork": 1}
    assert clock.pauses == []


def test_a_try_in_an_outage_takes_one_request(proxy, clock, eventually, monkeypatch):
    monkeypatch.setattr(_proxy_pause, "_OUTAGE_AFTER", 0.0)
    assert proxy.submit(1).result(30) == "x"
    proxy.rule = lambda *_: 502
    eventually(lambda: proxy.rejected["PollWork"] >= 5)
    assert proxy.rejected["ClusterStatus"] <= 1  # a failed SendWork does not pass on its status
    proxy.rule = lambda *_: None
    assert proxy.submit(1).result(30) == "x"


@pytest.mark.parametrize("length", [INLINE, CHUNKED])
def test_a_result_passes_a_body_limit_in_smaller_pieces(proxy, clock, length):
    assert proxy.submit(1).result(30) == "x"
    clock.pauses.clear()
    proxy.rule = reject_large
    assert proxy.submit(length).result(30) == "x" * length
    assert proxy.rejected["upload"] == 2
    assert proxy.runs == [1, length]
    assert clock.pauses == []


def test_reports_that_are_too_large_together_are_sent_apart(proxy, eventually):
    # While the first report is rejected, the others collect behind it.
    proxy.rule = lambda method, _: 502 if method == "SendWork" else None
    jobs = [proxy.submit(LIMIT // 2) for _ in range(3)]
    eventually(lambda: len(proxy.runs) == 3)
    proxy.rule = reject_large
    assert [len(job.result(30)) for job in jobs] == [LIMIT // 2] * 3
    assert len(proxy.runs) == 3


def test_rejected_reports_wait_for_a_higher_limit(proxy, eventually, caplog):
    def warnings():
        return [message for message in caplog.messages if "raise the proxy's limit" in message]

    proxy.rule = lambda method, body: 413 if method == "SendWork" and len(body) > SMALL else None
    job = proxy.submit(SMALL)
    eventually(warnings)
    assert proxy.submit(1).result(30) == "x"
    assert [job.id in warning for warning in warnings()] == [True]
    proxy.rule = lambda *_: None
    assert job.result(30) == "x" * SMALL
    assert proxy.runs == [SMALL, 1]


def test_a_heartbeat_tries_the_smallest_rejected_report_and_the_next_follows_it():
    outbox = _outbox.Outbox()
    task = {"job": "AA=="}
    reports = [{"fence": {"index": str(n)}, "task": task, "result": b"111" * n} for n in (3, 1, 2)]
    for report in reports:
        outbox.post(_attempt.fence_of(report["fence"]), report, {"lines": []})
    for report in outbox.take()[0]:
        outbox.set_aside(report)
    outbox.resend_deferred()
    outbox.resend_all()
    assert outbox.take() == ([reports[1]], [])
    outbox.acknowledge({"fence": reports[1]["fence"], "accepted": True})
    assert outbox.take() == ([reports[2]], [])
