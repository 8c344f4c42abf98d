"""A worker behind a proxy that limits the rate or the size of requests."""

import collections
import contextlib
import http.client
import http.server
import os
import select
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from unittest import mock

import pytest
from plain import task

from fanfold import (
    Client,
    JobFailed,
    Retry,
    Worker,
    _attempt,
    _connection,
    _outbox,
    _proxy_pause,
    _session,
    _uplink,
    _wire,
)
from fanfold._values import INLINE_MAX
from fanfold.testing import running_worker

LIMIT = 10_000
INLINE = 2 * LIMIT
CHUNKED = INLINE_MAX + 1


class Handler(http.server.BaseHTTPRequestHandler):
    """Passes plain requests to the node, unless the server's rule returns a status for them."""

    def do_POST(self):
        if "Content-Length" not in self.headers:
            self.respond(411)  # makes the worker poll
            return
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if len(body) >= INLINE_MAX // 2 and self.hangs_up_within(self.server.upload_seconds):
            return
        method = self.path.rpartition("/")[2]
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

    def hangs_up_within(self, seconds):
        return seconds > 0 and select.select([self.connection], [], [], seconds)[0]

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
    monkeypatch.setattr(_wire.BodyLimit, "_WINDOW", 60.0)  # a slow machine gets all tries
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    server.node = fanfold_node.address
    server.rule = lambda *_: None
    server.rejected = collections.Counter()
    server.runs = []
    server.upload_seconds = 0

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


@pytest.mark.parametrize("length", [INLINE_MAX // 2, CHUNKED])
def test_a_result_passes_a_slow_link(proxy, monkeypatch, length):
    assert proxy.submit(1).result(30) == "x"
    usual = 0.1
    monkeypatch.setattr("fanfold._uplink._SLOW_AFTER", 2 * usual)
    monkeypatch.setattr("fanfold._uplink._SLOW_AFTER_TIMEOUTS", 2)
    monkeypatch.setattr("fanfold._uplink._SLOW_PROBE", 2 * usual)
    # The test's own client shares this class.
    monkeypatch.setattr(
        _wire.Nodes,
        "try_timeout",
        lambda nodes, *_: usual if nodes.pick().endswith(f":{proxy.server_port}") else 5.0,
    )
    proxy.upload_seconds = 3 * usual
    assert proxy.submit(length).result(30) == "x" * length
    assert proxy.runs == [1, length]


def test_a_try_in_an_outage_takes_one_request(proxy, clock, eventually, monkeypatch):
    monkeypatch.setattr(_proxy_pause, "_OUTAGE_AFTER", 0.0)
    assert proxy.submit(1).result(30) == "x"
    proxy.rule = lambda *_: 502
    eventually(lambda: proxy.rejected["PollWork"] >= 5)
    assert proxy.rejected["ClusterStatus"] <= 1  # a failed SendWork does not pass on its status
    proxy.rule = lambda *_: None
    assert proxy.submit(1).result(30) == "x"


@pytest.mark.parametrize(("length", "method"), [(INLINE, "SendWork"), (CHUNKED, "PutChunk")])
def test_a_413_of_some_backends_is_repeated(proxy, clock, length, method):
    assert proxy.submit(1).result(30) == "x"
    clock.pauses.clear()
    proxy.rule = lambda *request: reject_large(*request) if proxy.rejected[method] < 2 else None
    assert proxy.submit(length).result(30) == "x" * length
    assert proxy.rejected == {method: 2}
    assert proxy.runs == [1, length]
    assert clock.pauses == []


def test_requests_share_few_repeats_unless_their_size_has_passed(monkeypatch):
    state = SimpleNamespace(now=0.0, tries=0)
    fake_time = SimpleNamespace(monotonic=lambda: state.now, sleep=lambda _: None)
    monkeypatch.setattr(_wire, "time", fake_time)
    limit = _wire.BodyLimit()

    def tries(size, rejections=100, seconds=0.0):
        def request():
            state.now += seconds
            state.tries += 1
            if state.tries <= rejections:
                raise _wire.refused(413, "", b"")

        state.tries = 0
        with contextlib.suppress(_wire.Refused):
            limit.confirm(size, request)
        return state.tries

    assert tries(10, rejections=0) == 1  # a pass before any rejection proves nothing
    assert tries(10, seconds=2.0) == 1
    assert [tries(10), tries(10)] == [4, 1]
    state.now += 61
    assert tries(10, rejections=3) == 4
    assert tries(20) == 4
    assert tries(10, rejections=8) == 9
    assert [tries(10), tries(10)] == [12, 4]  # the limit has been lowered


def test_requests_find_a_lowered_limit_together():
    limit = _wire.BodyLimit()
    limit.confirm(10, mock.Mock(side_effect=[_wire.refused(413, "", b""), None]))
    rejections = []

    def reject():
        time.sleep(0.005)
        rejections.append(413)
        raise _wire.refused(413, "", b"")

    with ThreadPoolExecutor(30) as pool:
        uploads = [pool.submit(limit.confirm, 10, reject) for _ in range(30)]
    assert all(isinstance(upload.exception(), _wire.Refused) for upload in uploads)
    assert len(rejections) < 2 * 30  # a proxy may block a client that causes many more errors


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_forks_share_the_repeats():
    limit = _wire.BodyLimit()
    limit.share_with_forks()
    reject = mock.Mock(side_effect=_wire.refused(413, "", b""))
    if (pid := os.fork()) == 0:
        try:
            limit.confirm(10, reject)
        finally:
            os._exit(0)
    os.waitpid(pid, 0)
    with pytest.raises(_wire.Refused):
        limit.confirm(10, reject)
    assert reject.call_count == 1


def test_a_repeat_that_times_out_leaves_the_413_standing():
    errors = [_wire.Lost(TimeoutError(), sent=True), _wire.refused(413, "", b"")]

    def request():
        raise errors.pop()

    with pytest.raises(_wire.Refused):
        _wire.BodyLimit().confirm(10, request)


def test_reports_that_are_too_large_together_are_sent_apart(proxy, eventually):
    # While the first report is rejected, the others collect behind it.
    proxy.rule = lambda method, _: 502 if method == "SendWork" else None
    jobs = [proxy.submit(LIMIT // 2) for _ in range(3)]
    eventually(lambda: len(proxy.runs) == 3)
    proxy.rule = reject_large
    assert [len(job.result(30)) for job in jobs] == [LIMIT // 2] * 3
    assert len(proxy.runs) == 3


def test_a_rejected_upload_follows_the_retry_policy(proxy):
    proxy.rule = reject_large
    with pytest.raises(JobFailed, match="raise its limit"):
        proxy.submit(CHUNKED).result(30)
    assert proxy.runs == [CHUNKED] * 3
    assert proxy.rejected == {"PutChunk": 3 + 3}


def test_rejected_reports_wait_for_a_higher_limit(proxy, eventually, caplog):
    def warnings():
        return [message for message in caplog.messages if "raise the proxy's limit" in message]

    proxy.rule = reject_large
    job = proxy.submit(INLINE)
    eventually(warnings)
    assert proxy.submit(1).result(30) == "x"
    assert [job.id in warning for warning in warnings()] == [True]
    proxy.rule = lambda *_: None
    assert job.result(30) == "x" * INLINE
    assert proxy.runs == [INLINE, 1]


def test_a_heartbeat_tries_the_smallest_rejected_report_and_the_next_follows_it():
    outbox = _outbox.Outbox()
    task = {"job": "AA=="}
    reports = [
        {"fence": {"index": str(n)}, "task": task, "result": {"inline": "1" * n}} for n in (3, 1, 2)
    ]
    for report in reports:
        outbox.post(_attempt.fence_of(report["fence"]), report, {"lines": []})
    for report in outbox.take()[0]:
        outbox.set_aside(report)
    outbox.resend_deferred()
    outbox.resend_all()
    assert outbox.take() == ([reports[1]], [])
    outbox.acknowledge({"fence": reports[1]["fence"], "accepted": True})
    assert outbox.take() == ([reports[2]], [])


def stall(monkeypatch, probe_seconds, is_answered):
    """Returns an uplink whose large requests have timed out for 16 s, and its clock."""
    clock = SimpleNamespace(now=0.0)
    monkeypatch.setattr(_uplink, "time", SimpleNamespace(monotonic=lambda: clock.now))
    clock.probe_seconds = probe_seconds

    def send_probe(_padding, _timeout):
        clock.now += clock.probe_seconds
        return is_answered

    uplink = _uplink.Uplink(5.0, send_probe)
    with mock.patch.object(_uplink, "_in_background", lambda run: run()):
        for _ in range(8):
            with contextlib.suppress(OSError), uplink.measure(CHUNKED):
                clock.now += 2
                raise OSError from TimeoutError()
    return uplink, clock


@pytest.mark.parametrize(("probe_seconds", "is_answered"), [(30, False), (0.3, True)])
def test_lost_requests_get_no_long_try(monkeypatch, probe_seconds, is_answered):
    uplink, _ = stall(monkeypatch, probe_seconds, is_answered)
    assert uplink.allowance(CHUNKED) == 5


def test_a_quick_probe_abandons_a_lost_long_try(monkeypatch):
    uplink, clock = stall(monkeypatch, probe_seconds=3, is_answered=True)
    clock.probe_seconds = 0.7  # the round trips to a distant node
    began = clock.now
    waiting, silent = socket.socketpair()
    with waiting, silent:
        waiting.settimeout(20)
        uplink.watch(CHUNKED, waiting)
        while not select.select([waiting], [], [], 0.01)[0]:
            clock.now += 1
            assert clock.now < began + 2000
    assert uplink.allowance(CHUNKED) == 5


def test_a_cancellation_abandons_a_long_try(monkeypatch):
    uplink, _ = stall(monkeypatch, probe_seconds=3, is_answered=True)
    waiting, silent = socket.socketpair()
    with waiting, silent:
        waiting.settimeout(20)
        uplink.watch(CHUNKED, waiting, is_wanted=lambda: False)
        assert waiting.recv(1) == b""
    assert uplink.allowance(CHUNKED) > 5


def test_a_canceled_try_leaves_the_allowance_to_other_uploads(monkeypatch):
    uplink, clock = stall(monkeypatch, probe_seconds=3, is_answered=True)
    granted = uplink.allowance(CHUNKED)
    with pytest.raises(ConnectionError), uplink.measure(CHUNKED, is_wanted=lambda: False):
        clock.now += 0.4
        raise ConnectionError
    assert uplink.allowance(CHUNKED) == granted


def test_the_processes_of_a_pool_share_one_pace_of_probes():
    probes = _uplink._Probes()
    probes.share_with_forks()
    if (child := os.fork()) == 0:
        os._exit(0 if probes.take_turn() else 1)
    assert os.waitpid(child, 0)[1] == 0
    assert not probes.take_turn()


def test_a_quick_answer_in_a_stall_abandons_the_long_tries(monkeypatch):
    uplink, clock = stall(monkeypatch, probe_seconds=3, is_answered=True)
    assert uplink.allowance(CHUNKED) == 4 * 3 * (CHUNKED // (32 << 10))
    waiting, silent = socket.socketpair()
    with waiting, silent:
        waiting.settimeout(20)
        uplink.watch(CHUNKED, waiting)
        with uplink.measure(CHUNKED // 4):
            clock.now += 0.1
        assert waiting.recv(1) == b""
    assert uplink.allowance(CHUNKED) == 0
