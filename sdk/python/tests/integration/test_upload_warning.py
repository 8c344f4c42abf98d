"""A worker warns while the upload of a large result keeps failing."""

import json
from types import SimpleNamespace

import pytest

from fanfold import Client, _host, _outbox, _runner, _wire, current
from fanfold._hooks import Hooks
from fanfold._values import INLINE_MAX
from fanfold.testing import task_context


@pytest.mark.parametrize(
    ("status", "outage", "timeout", "warnings"),
    [
        pytest.param(503, 10, 2, 0, id="failover"),
        pytest.param(503, 100, 2, 2, id="short client timeout"),
        pytest.param(503, 100, 600, 2, id="long client timeout"),
        pytest.param(404, 100, 600, 2, id="proxy without a route"),
    ],
)
def test_a_failing_upload_is_logged(
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
    status: int,
    outage: int,
    timeout: int,
    warnings: int,
) -> None:
    seconds = 0  # only a rejected request advances the clock

    def post(node: str, method: str, body: bytes, timeout: float) -> bytes:
        nonlocal seconds
        if json.loads(body)["index"] == 1 and seconds < outage:
            seconds += 1
            raise _wire.refused(status, "", b"rejected by the proxy")
        return b"{}"

    clock = SimpleNamespace(monotonic=lambda: seconds, sleep=lambda _: None)
    for module in (_host, _runner, _wire):
        monkeypatch.setattr(module, "time", clock)

    with Client("127.0.0.1:1", timeout=timeout) as client, task_context(job="J"):
        monkeypatch.setattr(client.nodes, "pick", lambda: "node")
        monkeypatch.setattr(client.nodes, "post", post)
        runner = _runner.Runner(client, {}, Hooks())
        outcome = runner._succeeded(b"1" * (INLINE_MAX + 1), current())

    assert "blob" in outcome["result"]
    assert len(caplog.messages) == warnings
    for message in caplog.messages:
        assert "still retrying the upload of the result of job J" in message
        assert f"HTTP {status}" in message


@pytest.mark.parametrize(
    ("size", "links", "warnings"), [(100_000, 1, 0), (100_000, 3, 1), (9, 3, 0)]
)
def test_a_report_that_outlives_its_links_is_logged(monkeypatch, caplog, size, links, warnings):
    seconds = 0
    monkeypatch.setattr(_outbox, "time", SimpleNamespace(monotonic=lambda: seconds))
    outbox = _outbox.Outbox()
    outbox.post((1, 0), {"task": {"job": "AA=="}, "result": {"inline": "1" * size}})
    for _ in range(links):
        seconds += 10
        outbox.note_welcome()
    assert ["keeps timing out" in message for message in caplog.messages] == [True] * warnings
