"""Nothing that a task or a callback does needs more than the roles work and submit, in a scope."""

import base64
import hashlib
import threading

import pytest
import sample
from plain import task

from fanfold import JobFailed, Worker, current, group
from fanfold.testing import Node, running_worker


@pytest.fixture(scope="module")
def node():
    scope = {"namespaces": ["shop"], "queues": ["default", "mail"]}
    with Node() as node:
        for role in ("admin", "work", "submit"):
            digest = base64.b64encode(hashlib.sha256(f"ff_{role}".encode()).digest()).decode()
            token = {"name": role, "role": role, "sha256": digest}
            with node.client(token="" if role == "admin" else "ff_admin") as client:
                client.call("CreateToken", token if role == "admin" else token | scope)
        yield node


def test_tasks_use_the_token_of_the_application(node, monkeypatch, tmp_path, eventually):
    client = node.client(namespace="shop", token="ff_submit", worker_token="ff_work")
    monkeypatch.setattr(sample.app, "_client", client)
    with client, running_worker(sample.app.worker()):
        assert sample.submits.delay(1 << 20).get(60) == 1 << 20
        members = group(sample.fail.s(), sample.add.s(1), run_all=True)
        job = members.apply_async(link_error=sample.note_error.s(str(tmp_path / "error")))
        assert job.get(60, propagate=False)[1] == 11
        eventually(lambda: (tmp_path / "error").exists() and (tmp_path / "error").read_text())
    assert (tmp_path / "error").read_text() == f"{job.id} sample.fail ValueError True\n"


def test_revoke_cancels_if_it_may_not_pause(node, caplog):
    started, revoked, finished = (threading.Event() for _ in range(3))

    @task()
    def slow(_):
        started.set()
        revoked.wait(60)
        current().publish("view", 1)
        current().check()
        finished.set()

    client = node.client(namespace="shop", token="ff_submit", worker_token="ff_work")
    with client, running_worker(Worker(client, [slow])):
        job = client.submit(slow)
        assert started.wait(60)
        job.revoke()
        revoked.set()
        assert finished.wait(60)
        assert job.state == "CANCELED"
    assert "drops the result" in caplog.text


def test_a_callback_without_that_token_says_what_it_needs(node, monkeypatch, eventually):
    with node.client(namespace="shop", token="ff_submit") as client:
        monkeypatch.setattr(sample.app, "_client", client)
        batch = client.call(
            "GetJob", {"id": sample.fail.s().on_error(sample.note_id.s()).delay().id}
        )
        with node.client(namespace="shop", worker_token="ff_work") as workers:
            monkeypatch.setattr(sample.app, "_client", workers)
            with (
                running_worker(sample.app.worker()),
                pytest.raises(JobFailed, match="FANFOLD_TOKEN"),
            ):
                status = client.batches.get(batch["job"]["batch"]).status
                client.result(eventually(lambda: status().callbacks.get("death")), 60)
