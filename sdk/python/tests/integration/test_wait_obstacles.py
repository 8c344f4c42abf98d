"""A wait outlasts what says nothing about its job, and never guesses an outcome."""

import asyncio
import base64
import http.server
import json
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from fanfold import AsyncClient, Client, Error, JobFailed, Stopped, WaitOver, _wire
from fanfold.testing import task_context

Response = tuple[int, Any]
Wait = Callable[..., Any]

RESULT = {"id": "J", "state": "SUCCESS", "result": base64.b64encode(b"7").decode()}
SUCCEEDED = (200, {"job": {"state": "SUCCESS"}, "result": RESULT, "results": [RESULT]})
RUNNING = (200, {"job": {"state": "RUNNING"}})
UNDOING = {"state": "FAILURE", "undo": {"state": "UNDOING", "id": "U"}}
FAILED = (200, {"job": {"state": "FAILURE"}, "result": UNDOING})
DENIED = (401, {"code": "unauthenticated", "message": "the token is revoked"})


class Script(http.server.BaseHTTPRequestHandler):
    """Stands for a cluster behind a proxy. It gives `responses` in turn, and repeats the last."""

    responses: list[Response]

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        if self.path.endswith("ClusterStatus"):
            status, body = 200, {"proxied": True}
        else:
            status, body = self.responses.pop(0) if self.responses[1:] else self.responses[0]
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


@pytest.fixture
def address(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    monkeypatch.setattr(_wire, "_reached", set(), raising=False)  # ports are reused
    monkeypatch.setattr("fanfold._waiter._WARN_AFTER", 0.0)
    with http.server.HTTPServer(("127.0.0.1", 0), Script) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


def wait_sync(address: str, *responses: Response, timeout: float = 60) -> Any:
    Script.responses = list(responses)
    with Client(address) as client:
        return client.result("J", timeout)


def wait_async(address: str, *responses: Response, timeout: float = 60) -> Any:
    async def wait() -> Any:
        async with AsyncClient(address) as client:
            return await client.job("J").result(timeout)

    Script.responses = list(responses)
    return asyncio.run(wait())


both = pytest.mark.parametrize("wait", [wait_sync, wait_async])


@pytest.mark.parametrize(
    ("lookup", "want"),
    [
        (DENIED, "UNDOING"),
        ((500, {"code": "internal"}), "UNDOING"),
        ((400, {"code": "not_found"}), "UNDONE"),
    ],
)
def test_only_a_purged_job_has_no_further_compensation(
    address: str, lookup: Response, want: str
) -> None:
    with pytest.raises(JobFailed) as failed:
        wait_sync(address, FAILED, SUCCEEDED, lookup)
    assert failed.value.undo == want


def test_a_stop_ends_the_wait_for_a_compensation(address: str) -> None:
    with task_context() as task, pytest.raises(Stopped):
        task.stop()
        wait_sync(address, FAILED, DENIED)


@both
def test_a_task_outlasts_a_denial(
    address: str, wait: Wait, caplog: pytest.LogCaptureFixture
) -> None:
    with task_context():
        assert wait(address, DENIED, SUCCEEDED) == 7
    assert "the token is revoked" in caplog.text


def test_a_task_outlasts_a_denial_while_it_reads_the_members_of_a_group(address: str) -> None:
    failed = (200, {"job": {"id": "J", "state": "FAILURE"}, "result": {"state": "FAILURE"}})
    Script.responses = [failed, DENIED, failed]
    with task_context(), Client(address) as client:
        job = client.job("J")
        job._itemize = lambda remains: [remains.member([""], {}, str)]
        [member] = job.result(60, propagate=False)
    assert isinstance(member, JobFailed)


@both
def test_a_denied_task_waits_until_its_timeout_or_stop(address: str, wait: Wait) -> None:
    with task_context() as task:
        with pytest.raises(WaitOver):
            wait(address, DENIED, timeout=0.2)
        task.stop()
        with pytest.raises(Stopped):
            wait(address, DENIED)


@both
def test_a_denial_elsewhere_says_that_the_job_continues(address: str, wait: Wait) -> None:
    with pytest.raises(Error, match="job J continues, so do not submit it again") as denied:
        wait(address, DENIED)
    assert denied.value.code == "UNAUTHENTICATED"


@both
@pytest.mark.parametrize("error", [(404, ""), (401, ""), (401, {"code": "Unauthorized"})])
def test_a_wait_outlasts_the_error_of_a_proxy(
    address: str, wait: Wait, error: Response, caplog: pytest.LogCaptureFixture
) -> None:
    assert wait(address, RUNNING, error, SUCCEEDED) == 7
    assert "still waiting" in caplog.text
    assert "upgrade" not in caplog.text


def test_an_address_that_has_never_worked_fails_at_once(address: str) -> None:
    with pytest.raises(Error, match="HTTP 404"):
        wait_sync(address, (404, ""), SUCCEEDED)
