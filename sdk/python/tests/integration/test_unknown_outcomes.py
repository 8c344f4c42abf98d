"""An error on a later try must not hide that an earlier one may have taken effect."""

import contextlib
import http.server
import json
import pickle
import threading
import urllib.request

import pytest

from fanfold import (
    Client,
    Conflict,
    Error,
    Invalid,
    NotEnded,
    NotFound,
    OutcomeUnknown,
    OverBudget,
    QueueDraining,
    TooLarge,
)
from fanfold._bulk import submit_all
from fanfold._warnings import warn_once

LOST = None  # the node gets the request, and the client no response
PASSED = object()  # the client gets the node's response


@contextlib.contextmanager
def proxied(node, namespace, *answers):
    """A client whose requests get these answers in turn: LOST, PASSED, a status or a code."""
    left = list(answers)

    class Proxy(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body, answer = self.rfile.read(int(self.headers["Content-Length"])), left.pop(0)
            if answer in (LOST, PASSED):
                headers = {"Content-Type": "application/json"}
                request = urllib.request.Request(f"http://{node.address}{self.path}", body, headers)
                direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
                with contextlib.suppress(OSError), direct.open(request) as response:
                    if answer is PASSED:
                        self.send_response(200)
                        self.send_header("Content-Type", "application/json")
                        self.end_headers()
                        self.wfile.write(response.read())
            elif isinstance(answer, int):
                self.send_error(answer)
            else:
                self.send_response(400)
                self.end_headers()
                self.wfile.write(json.dumps({"code": answer}).encode())

    with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            with Client(f"127.0.0.1:{server.server_port}", namespace=namespace) as client:
                yield client
        finally:
            server.shutdown()


@pytest.mark.parametrize(
    ("answer", "kind"),
    [
        (404, Error),
        ("forbidden", Error),
        (413, TooLarge),
        ("over_budget", OverBudget),
        ("queue_draining", QueueDraining),
        ("not_ended", NotEnded),
    ],
)
def test_jobs_that_may_exist_are_reported(fanfold_node, fanfold_client, answer, kind):
    with proxied(fanfold_node, fanfold_client.namespace, answer, LOST, answer) as client:
        with pytest.raises(kind) as definite:
            client.submit_many("t", [1, 2])
        with pytest.raises(kind) as unknown:
            client.submit_many("t", [1, 2])
    assert (type(definite.value), definite.value.bulk.unknown) == (kind, {})
    error = unknown.value
    assert isinstance(error, OutcomeUnknown) and error.code == "OUTCOME_UNKNOWN"
    assert error.__cause__.code == definite.value.code
    assert type(pickle.loads(pickle.dumps(error))) is type(error)
    assert len(error.bulk.unknown) == 2
    assert set(error.bulk.unknown.values()) == {job.id for job in fanfold_client.jobs()}


@pytest.mark.parametrize(
    ("answer", "kind"), [("invalid", Invalid), ("conflict", Conflict), ("not_found", NotFound)]
)
def test_a_verdict_on_the_request_holds_for_every_try(fanfold_node, answer, kind):
    with proxied(fanfold_node, "", LOST, answer) as client, pytest.raises(Error) as e:
        client.cancel("missing")
    assert type(e.value) is kind


def test_a_read_has_no_outcome(fanfold_node):
    with proxied(fanfold_node, "", LOST, 404) as client, pytest.raises(Error) as e:
        client.get("missing")
    assert (type(e.value), e.value.code) == (Error, "HTTP")


@pytest.mark.parametrize("key", [None, "k"])
def test_the_error_says_how_to_repeat_a_submission(fanfold_node, fanfold_client, key):
    with (
        proxied(fanfold_node, fanfold_client.namespace, LOST, 404) as client,
        pytest.raises(OutcomeUnknown) as e,
    ):
        client.submit("t", 1, key=key)
    job_id = e.value.job_id
    assert f"job {job_id} may exist" in str(e.value)
    assert str(e.value).endswith("the same key" if key else f"id={job_id!r}")
    fanfold_client.submit("t", 1, **({"key": key} if key else {"id": job_id}))
    assert [job.id for job in fanfold_client.jobs()] == [job_id]


def test_the_error_says_that_a_unique_key_needs_more_than_an_id(fanfold_node, fanfold_client):
    with (
        proxied(fanfold_node, fanfold_client.namespace, LOST, 404) as client,
        pytest.raises(OutcomeUnknown, match="a repeat can still create one"),
    ):
        client.submit("t", 1, unique={"key": "k"})
    with (
        proxied(fanfold_node, fanfold_client.namespace, LOST, 404) as client,
        pytest.raises(OutcomeUnknown, match="a repeat can still create one"),
    ):
        client.submit_many("t", [1, 2], unique={"key": "k"})


@pytest.mark.parametrize(
    ("answers", "key", "warns"),
    [([LOST, PASSED], None, True), ([LOST, PASSED], "k", False), ([PASSED], None, False)],
)
def test_a_retry_under_a_unique_key_warns(
    fanfold_node, fanfold_client, caplog, answers, key, warns
):
    with proxied(fanfold_node, fanfold_client.namespace, *answers) as client:
        warn_once.cache_clear()
        client.submit("t", 1, unique={"key": "k"}, key=key)
    assert ("after a lost response" in caplog.text) == warns


@pytest.mark.parametrize("code", ["OVERLOADED", "OUTCOME_UNKNOWN"])
def test_no_request_overtakes_a_failed_job(code):
    sent = []

    def send(jobs):
        sent.extend(job["id"] for job in jobs)
        return [{"error": {"code": code}} if job["id"] == 1999 else job for job in jobs]

    with pytest.raises(Error) as e:
        submit_all((({"id": i}, 1) for i in range(2500)), send)
    assert sent == list(range(2000))
    assert e.value.bulk.unknown == ({1999: 1999} if code == "OUTCOME_UNKNOWN" else {})
