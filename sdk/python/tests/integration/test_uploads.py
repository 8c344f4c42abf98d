"""Large results go ahead of their reports, in pieces."""

import contextlib
import json
import socket
import threading
import time
from types import SimpleNamespace
from unittest import mock

import pytest
from plain import task
from test_leases import attempts_of, client_by

from fanfold import Client, Unique, Worker, _session, _stream, _upload_sender, _uploads, current
from fanfold._dispatcher import Dispatcher
from fanfold._lane import Lane
from fanfold._polling import Polling
from fanfold._shutdown import Shutdown
from fanfold._wire import Lost, refused
from fanfold.testing import running_worker

KIB = 1 << 10


@pytest.mark.parametrize("route", ["stream", "polling"])
def test_an_upload_that_outlasts_the_lease_repeats_no_task(
    route, fanfold_node, fanfold_client, eventually
):
    started, finish, returned = threading.Event(), threading.Event(), threading.Event()

    @task("exclusive")
    def exclusive(_):
        started.set()
        while not finish.is_set():
            current().sleep(0.01)

    @task("text")
    def text(length):
        returned.set()
        return "x" * length

    lines = ["one", "two", "three"]

    @task("logs")
    def logs(_):
        for line in lines:
            current().log(line)
            time.sleep(0.4)

    with (
        client_by(route, fanfold_node, namespace=fanfold_client.namespace) as (own, relay),
        running_worker(Worker(own, [exclusive, text, logs], lease=4, drain=0.1)),
    ):
        jobs = [fanfold_client.submit(exclusive, 0, unique=Unique("a"))]
        eventually(started.is_set)
        relay.bytes_per_second = 50_000
        jobs.append(fanfold_client.submit(text, 275_000))
        eventually(returned.is_set)
        jobs.append(fanfold_client.submit(logs, 0))
        jobs[2].result(60)
        assert attempts_of(fanfold_client, jobs[1]) != [("SUCCESS", "")]  # it was overtaken
        assert jobs[1].result(60) == "x" * 275_000
        finish.set()
        jobs[0].result(60)
    assert [attempts_of(fanfold_client, job) for job in jobs] == [[("SUCCESS", "")]] * 3
    logged = fanfold_client.call("ListLogs", {"id": jobs[2].id})["entries"]
    assert [entry["line"]["text"] for entry in logged] == lines


class Bench:
    """A session whose clock, link and node belong to the test. A piece takes 0.1 s."""

    def __init__(self, monkeypatch):
        self.now = 0.0
        self.pauses, self.pieces = [], []
        clock = SimpleNamespace(monotonic=lambda: self.now, sleep=self.pauses.append)
        for module in ("_outbox", "_session", "_upload_sender", "_uploads"):
            monkeypatch.setattr(f"fanfold.{module}.time", clock)
        self.work = Dispatcher({"q": Lane("q", 8, False)}, {}, 10.0, lambda *_: mock.Mock())
        self.session = _session.Session(self.work, {"worker": "w", "namespace": "n"}, 15.0)
        self.session.welcome({}, 0.0)
        self.session.cluster_version = 12
        self.client = mock.Mock(namespace="n")
        self.client.nodes.routes.proxied = {}
        self.sender = _upload_sender.UploadSender(self.session, self.client)
        self.uploads = self.work.outbox.uploads
        self.uploads.send = lambda piece: self.pieces.append(piece) or True

    def assign(self, index):
        message = {"fence": {"index": index}, "task": {"job": "AA=="}}
        self.work.assign(message, "1", self.now)
        return self.work.attempts[index, 0]

    def finish(self, *sizes):
        for index, size in enumerate(sizes, 1):
            self.work._finished(self.assign(index), {"result": b"1" * size})

    def in_flight(self):
        return [(p.upload.place["fence"]["index"], p.upload.offset, p.size) for p in self.pieces]

    def answer(self, response):
        self.now += 0.1
        is_error = isinstance(response, Exception)
        self.client.nodes.post.side_effect = [response if is_error else json.dumps(response)]
        self.sender._send(self.pieces.pop(0))

    def sent(self, field):
        self.work.reports_due = 0.0
        return self.session.next_message(self.now).get(field, [])


@pytest.fixture
def bench(monkeypatch):
    bench = Bench(monkeypatch)
    with bench.work.lock:
        yield bench


def fences(parts):
    return [part["fence"]["index"] for part in parts]


def test_the_oldest_result_fills_the_window_and_continues_at_the_leaders_offset(bench):
    bench.finish(100 * KIB, 100 * KIB)
    assert bench.in_flight() == [(1, 0, 32 * KIB)]
    bench.answer({"offset": 32 * KIB})
    assert bench.in_flight() == [(1, 32 * KIB, 64 * KIB)]
    assert bench.work.lease_until == 15.1
    bench.answer(Lost(TimeoutError(), True))
    assert bench.in_flight() == [(1, 32 * KIB, 32 * KIB)]
    bench.answer({"offset": 0})  # a failover
    assert bench.in_flight() == [(1, 0, 64 * KIB)]


@pytest.mark.parametrize(("took", "size"), [(0.25, 64), (0.8, 40), (1.5, 32), (4, 8), (60, 4)])
def test_a_full_window_takes_about_a_second(took, size):
    window = _uploads.Window()
    window.adjust(_uploads.Piece(None, 32 * KIB, 32 * KIB), took, 2.5)
    assert window.size == size * KIB


def test_reports_hold_only_a_window_of_results(bench):
    bench.finish(20 * KIB, 20 * KIB, KIB)
    assert fences(bench.sent("reports")) == [1, 3]
    assert bench.in_flight() == [(2, 0, 20 * KIB)]


def test_the_leader_hears_of_a_slow_upload_on_each_channel_and_after_it_has_lost_it(bench):
    bench.finish(100 * KIB)
    first_id = bench.pieces[0].upload.id
    assert (bench.sent("finished"), bench.session.next_due()) == ([], 0.1)
    bench.now = 0.1
    assert [fences(bench.sent("finished")) for _ in range(2)] == [[1], []]
    assert bench.session.hello()["hello"]["held"] == [{"index": 1}]
    assert bench.session.next_message(bench.now).keys() == {"finished"}
    bench.answer({"offset": 100 * KIB, "blob": {"id": "B"}})
    assert [r["result"] for r in bench.sent("reports")] == [{"blob": {"id": "B"}}]
    bench.session.receive({"acks": [{"fence": {"index": 1}, "code": "NOT_FOUND"}] * 2})
    assert [(p.upload.offset, p.upload.id == first_id) for p in bench.pieces] == [(0, False)]
    bench.now += 0.1
    assert fences(bench.sent("finished")) == [1]


@pytest.mark.parametrize("cause", ["JOB_CANCELED", "TIMEOUT", "LEASE_LOST", "a new session"])
def test_a_revoked_upload_ends_in_a_release(bench, cause):
    bench.finish(100 * KIB)
    if cause == "a new session":
        bench.session.welcome({}, 0.0)
    else:
        bench.session.receive({"revokes": [{"fence": {"index": 1}, "cause": cause}]})
    bench.answer({"offset": 100 * KIB, "blob": {"id": "B"}})
    assert [r["lease_lost"] for r in bench.sent("reports")] == [True]
    assert (bench.pieces, bench.session.awaits_uploads()) == ([], False)


def test_the_result_of_a_revoked_attempt_is_not_uploaded(bench):
    attempt = bench.assign(1)
    bench.work.revoke({"index": 1}, "canceled")
    bench.work._finished(attempt, {"result": b"1" * 100 * KIB})
    assert (bench.pieces, [r["lease_lost"] for r in bench.sent("reports")]) == ([], [True])


def test_a_rejected_piece_is_repeated_and_holds_up_no_other(bench, caplog):
    bench.finish(100 * KIB, 100 * KIB)
    bench.now = 10.0
    for _ in range(3):
        bench.answer(refused(403, "", b"forbidden"))
        assert bench.pauses.pop() == 2.0
    assert [index for index, _, _ in bench.in_flight()] == [2]
    assert ["keeps failing" in message for message in caplog.messages] == [True]


@pytest.mark.parametrize(
    ("body", "still_waits"), [(b'{"code": "NO_LEADER"}', True), (b"a proxy's page", False)]
)
def test_a_shutdown_waits_four_leases_unless_a_node_says_to_wait(bench, body, still_waits):
    bench.finish(100 * KIB)
    bench.now = 59.0
    bench.answer(refused(503, "", body))
    assert bench.session.awaits_uploads()
    bench.now = 61.0
    assert bench.session.awaits_uploads() == still_waits


@pytest.mark.parametrize(("version", "results"), [(11, [{"inline": "I"}]), (12, [])])
def test_only_an_older_cluster_gets_a_result_like_an_input(bench, version, results):
    bench.session.cluster_version = version
    bench.client.upload.return_value = {"inline": "I"}
    bench.finish(100 * KIB)
    bench.answer(refused(404, "", b"404 page not found"))
    assert [r["result"] for r in bench.sent("reports")] == results


def test_a_shutdown_warns_of_unconfirmed_results(bench, caplog):
    bench.finish(100 * KIB, 100 * KIB, 10)
    for index in (2, 3):
        bench.work.revoke({"index": index}, "canceled")
    Shutdown(bench.work, bench.session, SimpleNamespace(join=lambda _: None), None)._leave()
    assert "the shutdown has ended with 1 unconfirmed results" in caplog.text


def test_a_polled_message_that_times_out_is_sent_in_halves(bench, monkeypatch):
    polling, tries = Polling(None, "node", bench.session), []

    def try_once(method, request, waits, attempt):
        tries.append(len(request["work"]["reports"]))
        if tries[-1] > 20:
            raise Lost(TimeoutError(), True) from TimeoutError()
        return {}

    monkeypatch.setattr(polling, "_try", try_once)
    polling.send({"reports": [{"result": {"inline": "x" * KIB}}] * 40})
    assert tries == [40, 20, 20]


def test_the_rest_of_an_abandoned_upload_is_discarded():
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = f"127.0.0.1:{server.getsockname()[1]}"
        with Client(address, token="", certificates="") as client, pytest.raises(Lost):
            client.nodes.post(f"http://{address}", "SendWork", bytes(40_000), 0.05)
        with server.accept()[0] as far, pytest.raises(ConnectionResetError):
            while far.recv(1 << 20):
                pass


def test_a_full_socket_is_no_failure_while_the_node_is_heard(monkeypatch):
    near, far = socket.socketpair()
    with contextlib.closing(_stream._Both(near)) as both, far:
        waits = []

        def wait(_event, end):
            waits.append(end)
            both._heard = time.monotonic() if len(waits) < 3 else -_stream.TRY_TIMEOUT
            raise TimeoutError

        monkeypatch.setattr(both, "_wait", wait)
        with pytest.raises(TimeoutError):
            both.send(bytes(16 << 20))
        assert len(waits) == 3
