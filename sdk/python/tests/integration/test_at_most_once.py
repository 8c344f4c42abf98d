"""The option at_most_once, and tasks that outlast their worker's shutdown."""

import threading

import pytest
from plain import task

from fanfold import App, JobFailed, Retry, Worker
from fanfold.testing import Node, running_worker


def test_a_declaration_applies_to_jobs_that_are_submitted_by_name(eventually, caplog):
    started, stopped = [], threading.Event()

    @task(retry=Retry(first=0.01), at_most_once=True)
    def pay(what):
        started.append(what)
        if what == "declined":
            raise ValueError(what)
        stopped.wait(60)
        return what

    with Node() as node, node.client() as client:
        worker = Worker(client, [pay], drain=0.1)
        with running_worker(worker):
            eventually(lambda: worker.healthy)
            with pytest.raises(JobFailed):
                client.submit("pay", "declined").result(60)
            slow = client.submit("pay", "slow")
            eventually(lambda: "slow" in started)
        stopped.set()
        assert slow.result(60) == "slow"
    assert started == ["declined", "slow"]
    assert f"waits for task pay (job {slow.id}" in caplog.text


def test_an_eager_task_is_not_retried():
    calls = []

    @App().task(autoretry_for=[ValueError], at_most_once=True)
    def pay():
        calls.append(1)
        raise ValueError

    assert pay.apply().failed()
    assert calls == [1]
