import re
import threading
from datetime import timedelta
from pathlib import Path

import pytest
from sample import add, fail, mul, wire

from fanfold import (
    Conflict,
    Debounce,
    Exists,
    Invalid,
    JobCanceled,
    JobFailed,
    KeepLatest,
    Limit,
    OutcomeUnknown,
    Throttle,
    Unavailable,
    Unique,
)
from fanfold._namespace import in_namespace
from fanfold.testing import Node


def test_schedules(fanfold_worker, fanfold_client, fanfold_node):
    schedules = fanfold_client.schedules
    schedules.set(
        "sum", add, {"x": 1, "y": 2}, cron="0 0 1 1 *", zone="Europe/Berlin", overlap="queue-one"
    )
    assert schedules.trigger("sum").get(60) == 3
    schedules.pause("sum")
    assert [(s.name, s.workflow, s.paused) for s in schedules.list()] == [("sum", add.name, True)]
    with fanfold_node.client() as default:
        assert "sum" not in [s.name for s in default.schedules.list()]
    schedules.resume("sum")
    assert schedules.get("sum").next_run is not None
    schedules.delete("sum")
    assert not list(schedules.list())


def test_batches(fanfold_worker, fanfold_client):
    with fanfold_client.batches.create("b", on_success="nobody", data=1) as batch:
        batch.submit_many(add, range(3))
    status = batch.wait(60)
    assert (status.state, status.succeeded, list(status.callbacks)) == ("SUCCESS", 3, ["success"])
    with pytest.raises(KeyError), fanfold_client.batches.create() as batch:
        raise KeyError
    with pytest.raises(JobCanceled):
        batch.wait(60)
    with fanfold_client.batches.create() as batch:
        batch.submit(add.name, {"unknown": 1})
    with pytest.raises(JobFailed, match="0 of 1 jobs succeeded"):
        batch.wait(60)


def test_unique_jobs(fanfold_client):
    for unique in (Unique("u"), Unique(), Throttle("t", 600), Debounce("d", 600)):
        assert len({add.apply_async((1,), unique=unique).id for _ in range(2)}) == 1
    with pytest.raises(Exists):
        add.apply_async((1,), unique=Unique("u", on_conflict="reject"))
    jobs = [add.apply_async((i,), unique=KeepLatest("k")) for i in range(3)]
    assert [job.state for job in jobs].count("CANCELED") >= 1


def test_limits_queues_and_listing(fanfold_client):
    client = fanfold_client
    client.limits.set("rate", 10, per=60, task=add)
    assert client.limits.list() == [Limit("rate", 10, timedelta(minutes=1), add.name, "", False)]
    client.limits.delete("rate", task=add)
    assert not client.limits.list()
    jobs = client.submit_many(mul, [(i, i) for i in range(250)])
    assert {j.id for j in client.jobs(state="RUNNING")} == {j.id for j in jobs}
    client.queues.pause("default")
    assert [(q.name, q.pending, q.paused) for q in client.queues.list()] == [("default", 250, True)]
    client.queues.resume("default")
    assert not client.queues.get("default").paused


def test_dead_letters(fanfold_worker, fanfold_client, eventually):
    dead, jobs = fanfold_client.dead, [fail.delay(), fail.delay()]
    for job in jobs:
        with pytest.raises(JobFailed):
            job.get(60)
    dead.discard(jobs[0].id, "test")
    assert [(d.id, d.error_type) for d in dead.list(workflow=fail.name)] == [
        (jobs[1].id, "ValueError")
    ]
    assert fanfold_client.bulk("retry", error="ValueError") == 1
    eventually(
        lambda: len(fanfold_client.call("ListAttempts", {"id": jobs[1].id})["attempts"]) == 2
    )
    assert fanfold_client.bulk("retry", workflow="none", top_level=True) == 0
    with pytest.raises(Invalid, match="queue is empty"):
        fanfold_client.bulk("delete", state="FAILURE", queue="")


def test_an_action_that_could_repeat_an_effect_needs_an_answer(fanfold_worker, fanfold_client):
    client, job = fanfold_client, fanfold_client.submit(wire, None)
    actions = [
        lambda **answers: client.retry(job.id, **answers),
        lambda **answers: client.bulk("retry", all=True, **answers),
        lambda **answers: client.fork(job.id, **answers),
    ]
    for act in actions:
        with pytest.raises(JobFailed):
            client.result(job.id, 60)
        with pytest.raises(Conflict, match="could repeat"):
            act()
        act(repeat="*")


def test_every_call_gets_the_namespace_where_the_api_has_it():
    files = (Path(__file__).parents[3] / "api" / "v1").glob("*.proto")
    api = re.sub(r"//.*", "", "".join(f.read_text() for f in files))
    messages = dict(re.findall(r"message (\w+) \{((?:[^{}]|\{[^{}]*\})*)\}", api))
    calls = re.findall(r"rpc (\w+)\((\w+)\)", api)
    assert len(calls) > 50
    for method, request in calls:
        fields = re.findall(r"(\w+) (\w+) =", messages[request])
        nested = {f: {} for kind, f in fields if "string namespace =" in messages.get(kind, "")}
        want = {f: {"namespace": "n"} for f in nested}
        if ("string", "namespace") in fields:
            want = {"namespace": "n", **nested}
        assert in_namespace(method, nested, "n") == want, method


def test_a_failed_bulk_submission_lists_its_jobs(fanfold_client):
    with pytest.raises(Invalid, match="value 1200") as e:
        fanfold_client.submit_many("idle", [*range(1200), object()])
    assert list(e.value.bulk.created) == list(range(1000))
    assert set(e.value.bulk.created.values()) == {j.id for j in fanfold_client.jobs()}


def test_an_outage_does_not_shorten_a_wait():
    with Node() as node, node.client(timeout=5) as client:
        job = client.submit("idle", start_within=1)
        node.kill()
        client.timeout = 0.05
        with pytest.raises(OutcomeUnknown) as e:  # on the connection that the node had accepted
            client.submit_many("idle", [1])
        assert list(e.value.bulk.unknown) == [0]
        with pytest.raises(TimeoutError) as late:
            job.get(0.05)
        assert isinstance(late.value, Unavailable)
        restart = threading.Timer(0.5, node.start)
        restart.start()
        with pytest.MonkeyPatch.context() as patch, pytest.raises(Exception, match="EXPIRED"):
            patch.setattr("fanfold._results._LONG_POLL", 0.05)
            job.get(120)
        restart.join()
