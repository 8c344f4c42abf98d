"""A worker whose heartbeats wait behind a large result keeps its lease."""

import contextlib
import math
import socket
import threading
import time
from types import SimpleNamespace

import pytest
from plain import task
from test_leases import attempts_of, client_by

from fanfold import Client, Unique, Worker, _slow_upload, _stream, current
from fanfold._attempt import fence_of
from fanfold._background_upload import BackgroundUpload
from fanfold._outbox import Outbox
from fanfold._patient import PatientRequests
from fanfold._polling import Polling
from fanfold._session import Session
from fanfold._shutdown import Shutdown
from fanfold._uplink import Uplink
from fanfold._wire import Lost
from fanfold.testing import running_worker


@pytest.mark.parametrize("route", ["stream", "polling"])
def test_an_upload_that_outlasts_the_lease_repeats_no_task(
    route, fanfold_node, fanfold_client, eventually, caplog, monkeypatch
):
    monkeypatch.setattr("fanfold._wire.Nodes.try_timeout", lambda *_: 0.5)
    monkeypatch.setattr("fanfold._polling._TRIES", 2)
    monkeypatch.setattr("fanfold._background_upload._WARN_AFTER", 2.0)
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
        jobs.append(fanfold_client.submit(text, 200_000))  # about 5 s in JSON
        eventually(returned.is_set)
        jobs.append(fanfold_client.submit(logs, 0))
        jobs[2].result(60)
        assert attempts_of(fanfold_client, jobs[1]) != [("SUCCESS", "")]  # it was overtaken
        assert jobs[1].result(60) == "x" * 200_000
        finish.set()
        jobs[0].result(60)
    assert [attempts_of(fanfold_client, job) for job in jobs] == [[("SUCCESS", "")]] * 3
    logged = fanfold_client.call("ListLogs", {"id": jobs[2].id})["entries"]
    assert [entry["line"]["text"] for entry in logged] == lines
    assert f"the upload of the result of job {jobs[1].id}" in caplog.text


def session_with(*sizes):
    """A session that has sent reports of those sizes, and their message."""
    work = SimpleNamespace(lock=threading.Condition(), outbox=Outbox(), attempts={})
    work.lease_until, work.draining = math.inf, False
    for index, size in enumerate(sizes, 1):
        fence = {"index": str(index)}
        report = {"fence": fence, "task": {"job": "AA=="}, "result": {"inline": "x" * size}}
        work.outbox.post(fence_of(fence), report, {"fence": fence, "lines": []})
    reports, logs = work.outbox.take()
    session = Session(work, {"worker": "w", "namespace": "n"}, 15)
    return session, {"reports": reports, "logs": logs}


@pytest.mark.parametrize(
    ("heard_until", "expected"), [(1000, [0, 100, 200, 300, 800, 900]), (100, [0, 100])]
)
def test_the_lease_is_kept_for_five_minutes_after_the_streams_last_answer(
    heard_until, expected, monkeypatch
):
    beats = []
    monkeypatch.setattr(_slow_upload, "start", lambda _: beats.append(now))
    session, _ = session_with(200_000)
    upload = _slow_upload.SlowUpload(session, None)
    for now in range(0, 1000, 100):
        session.heard_at = min(now, heard_until)
        session.answered_at = 800 if now >= 800 else 0
        upload._check(now)
    assert beats == expected


@pytest.mark.parametrize("is_answered", [True, False])
def test_a_large_report_waits_for_the_first_heartbeat_to_a_node(is_answered, monkeypatch):
    session, message = session_with(200_000)
    waits, over = [], threading.Event()

    def send(request, timeout):
        if not is_answered:
            over.wait()
        raise Lost(EOFError(), False)

    def wait_for(has_ended, timeout):
        waits.append((now, timeout, real_wait_for(has_ended, 60 if is_answered else 0)))

    real_wait_for = session.lock.wait_for
    monkeypatch.setattr(session.lock, "wait_for", wait_for)
    requests = SimpleNamespace(node="", send=send)
    upload = _slow_upload.SlowUpload(session, requests)
    session.ttl = 45
    for now, node in [(0, "a"), (10, "a"), (20, "b"), (60, "b")]:
        monkeypatch.setattr(_slow_upload, "time", SimpleNamespace(monotonic=lambda now=now: now))
        with session.lock:
            session.heard_at = now
            upload.follow(node, False)
            upload.note_message(message, now)
    over.set()
    assert waits == [(began, 1, is_answered) for began in (0, 20, 60)]


def test_a_polling_worker_stops_repeating_the_result_of_a_revoked_attempt(monkeypatch):
    session, message = session_with(100_000)
    nodes = Client("127.0.0.1:1").nodes
    requests = PatientRequests(nodes)
    polling = Polling(nodes, "node", session, requests, BackgroundUpload(session, requests))
    tries = []

    def try_once(method, request, waits, attempt):
        tries.append("result" in request["work"]["reports"][0])
        if not tries[-1]:
            return {}
        session.outbox.revoke(fence_of({"index": "1"}), "canceled")
        raise Lost(TimeoutError(), True) from TimeoutError()

    monkeypatch.setattr(polling, "_try", try_once)
    polling.send(message)
    assert tries == [True, False]
    assert session.outbox.uploading == []


@pytest.mark.parametrize(("previous", "expected"), [(0.1, 0), (3, 5)])
def test_a_chunk_gets_the_time_that_the_previous_one_needed(previous, expected, monkeypatch):
    clock = SimpleNamespace(monotonic=lambda: 0)
    monkeypatch.setattr("fanfold._uplink.time", clock)
    uplink = Uplink(5, None)
    with uplink.measure(250_000):
        clock.monotonic = lambda: previous
    assert uplink.allowance(250_000) == expected


def test_a_shutdown_warns_of_unconfirmed_results(caplog):
    session, _ = session_with(100_000, 100_000)
    session.outbox.revoke(fence_of({"index": "2"}), "canceled")
    Shutdown(session._work, session, SimpleNamespace(join=lambda _: None), None)._leave()
    assert "the shutdown has ended with 1 unconfirmed results" in caplog.text


@pytest.mark.parametrize(
    ("loses_polls", "drains", "expected"), [(False, False, 3), (True, False, 6), (True, True, 3)]
)
def test_a_large_report_gets_more_tries_if_a_node_seems_frozen(
    loses_polls, drains, expected, monkeypatch
):
    monkeypatch.setattr("fanfold._background_upload.start", lambda _: None)
    session, message = session_with(100_000)
    session._work.draining = drains
    nodes = Client("127.0.0.1:1").nodes
    requests = PatientRequests(nodes)
    polling = Polling(nodes, "node", session, requests, BackgroundUpload(session, requests))
    tries = []

    def try_once(method, request, waits, attempt):
        if not request["work"]["reports"]:
            return {}
        tries.append(attempt)
        time.sleep(0.02)  # the clock of Windows is coarse
        nodes.uplink.timed_out(100 if loses_polls else 100_000, time.monotonic())
        raise Lost(TimeoutError(), True) from TimeoutError()

    monkeypatch.setattr(polling, "_try", try_once)
    polling.send(message)
    assert len(tries) == expected
    assert len(session.outbox.uploading) == 1


def test_a_background_upload_repeats_no_log_that_went_ahead(monkeypatch):
    monkeypatch.setattr("fanfold._background_upload.start", lambda _: None)
    session, message = session_with(100_000, 100_000)
    last_log = message["logs"][1:]
    BackgroundUpload(session, None).take({**message, "logs": last_log}, True)
    assert session.request_of(session.outbox.uploading)["work"]["logs"] == last_log


def test_a_background_upload_skips_the_results_of_revoked_attempts(monkeypatch):
    monkeypatch.setattr("fanfold._background_upload.start", lambda _: None)
    session, message = session_with(*[100_000] * 4)
    session._work.revoke = lambda fence, cause, _: session.outbox.revoke(fence_of(fence), cause)
    BackgroundUpload(session, None).take(message, True)
    causes = enumerate(["JOB_CANCELED", "JOB_CANCELED", "LEASE_LOST", "TIMEOUT"], 1)
    with session.lock:
        session.apply({"revokes": [{"fence": {"index": str(i)}, "cause": c} for i, c in causes]})
    reports, _ = session.outbox.take()
    assert [(r["fence"]["index"], r["lease_lost"]) for r in reports] == [(i, True) for i in "124"]
    assert [entry.report["fence"]["index"] for entry in session.outbox.uploading] == ["3"]


def test_a_background_upload_ends_the_requests_of_a_revoked_attempt(eventually):
    session, message = session_with(100_000, 100_000)
    abandons = {}

    def send(request, timeout, abandon):
        index = request["work"]["reports"][0]["fence"]["index"]
        abandons[index] = abandon
        if index == "2":
            return {"acks": [{"fence": {"index": index}, "accepted": True}]}
        eventually(lambda: abandon.is_set)
        raise Lost(EOFError(), True)

    requests = SimpleNamespace(send=send, is_link_full=lambda: True)
    BackgroundUpload(session, requests).take(message, True)
    eventually(lambda: abandons)
    with session.lock:
        session.outbox.revoke(fence_of({"index": "1"}), "canceled")
        assert abandons["1"].is_set
    eventually(lambda: len(session.outbox.unanswered) == 1)
    assert ["release" in entry.report for entry in session.outbox.unsent] == [True]


@pytest.mark.parametrize("first", ["lost", "fails"])
def test_a_background_upload_outlasts_its_patient_request(first, eventually, monkeypatch):
    monkeypatch.setattr("fanfold._background_upload._QUICK", 0.05)
    session, message = session_with(200_000, 10)
    timeouts = []

    def send(request, timeout, abandon):
        timeouts.append(timeout)
        if timeout > _stream.TRY_TIMEOUT:
            eventually(lambda: abandon.is_set or first == "fails")
            raise Lost(EOFError(), True)
        return {"acks": [{"fence": request["work"]["logs"][0]["fence"], "accepted": True}]}

    requests = SimpleNamespace(send=send, is_link_full=lambda: first == "fails")
    rest = BackgroundUpload(session, requests).take(message, timed_out=True)
    assert rest == {"reports": message["reports"][1:], "logs": message["logs"][1:]}
    eventually(lambda: not session.outbox.uploading)
    with session.lock:
        again, _ = session.outbox.take()
    assert again == (message["reports"][:1] if first == "fails" else [])
    assert len(session.outbox.unanswered) == (2 if first == "fails" else 1)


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
