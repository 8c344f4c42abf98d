"""A worker whose heartbeats wait behind a large result keeps its lease."""

import contextlib
import socket
import threading
import time
from types import SimpleNamespace

import pytest
from test_leases import attempts_of, client_by

from fanfold import Unique, Worker, _slow_upload, _stream, current, task
from fanfold.testing import running_worker


def test_an_upload_that_outlasts_the_lease_repeats_no_task(
    fanfold_node, fanfold_client, eventually, caplog
):
    started, finish = threading.Event(), threading.Event()

    @task("exclusive")
    def exclusive(_):
        started.set()
        while not finish.is_set():
            current().sleep(0.01)

    text = task("text")(lambda length: "x" * length)
    with (
        client_by("stream", fanfold_node, namespace=fanfold_client.namespace) as (own, relay),
        running_worker(Worker(own, [exclusive, text], lease=4, drain=0.1)),
    ):
        jobs = [fanfold_client.submit(exclusive, 0, unique=Unique("a"))]
        eventually(started.is_set)
        relay.bytes_per_second = 50_000
        jobs.append(fanfold_client.submit(text, 200_000))  # about 5 s in JSON
        assert jobs[1].result(60) == "x" * 200_000
        finish.set()
        jobs[0].result(60)
    assert [attempts_of(fanfold_client, job) for job in jobs] == [[("SUCCESS", "")]] * 2
    assert f"the upload of the result of job {jobs[1].id} is slow" in caplog.text


def test_the_lease_is_kept_for_five_minutes_after_the_streams_last_answer(monkeypatch):
    now, beats = 0, []
    monkeypatch.setattr(_slow_upload, "time", SimpleNamespace(monotonic=lambda: now))
    session = SimpleNamespace(heartbeat=1000, waits_for_upload=lambda *_: True)
    session.lone_heartbeat = lambda: beats.append(now)
    upload = _slow_upload.SlowUpload(session, None, "node")
    monkeypatch.setattr(upload, "_beat", lambda _: None)
    for now in range(0, 1000, 100):
        upload._beating = False
        upload.outlast({"acks": [{}]} if now == 800 else {})
    assert beats == [0, 100, 200, 300, 800, 900]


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
