import asyncio
import json
import pickle
import threading
from datetime import datetime, timezone
from decimal import Decimal

import pytest
import sample
from plain import task
from sample import add

import fanfold
from fanfold import (
    AsyncClient,
    BadArguments,
    Client,
    Debounce,
    Invalid,
    JobCanceled,
    JobFailed,
    KeepLatest,
    Retry,
    Task,
    Throttle,
    Unique,
    Worker,
    current,
)
from fanfold.testing import running_worker, task_context


def attempts(client, job):
    return len(client.call("ListAttempts", {"id": job.id})["attempts"])


def test_arguments_and_results_follow_the_signature(fanfold_worker, fanfold_client):
    assert [j.get(60) for j in (add.delay(1, 2), add.delay(y=1, x=5), add.delay(1))] == [3, 6, 11]
    assert add.apply_async((1,), {"y": 2}, countdown=0.01, expires=600, queue="mail").get(60) == 3
    for doc in ({"x": 1, "y": 10}, 1):
        assert fanfold_client.submit("sample.add", doc).get(60) == 11
    now = datetime.now(timezone.utc)
    job = sample.doubled.delay(sample.Order(now, {7: Decimal("1.10")}))
    assert job.get(60) == sample.Order(now, {7: Decimal("2.20")})
    assert fanfold_client.result(job.id) == {"placed": now.isoformat(), "prices": {"7": "2.20"}}
    for args, kwargs in (((), {}), ((1, 2, 3), {}), ((1,), {"z": 1}), (("1",), {})):
        with pytest.raises(BadArguments):
            add.delay(*args, **kwargs)
    with pytest.raises(JobFailed, match="unexpected argument 'yy'"):
        fanfold_client.submit("sample.add", {"x": 1, "yy": 2}).get(60)


def test_only_retry_and_autoretry_for_lead_to_another_attempt(fanfold_worker, fanfold_client):
    assert sample.flaky.delay(2).get(60) == 2
    assert sample.resumes.delay().get(60) == [1, 2, 3]
    for job, kind, runs in (
        (sample.flaky.delay(3), "OSError", 3),
        (sample.fail.delay(), "ValueError", 1),
    ):
        with pytest.raises(JobFailed) as e:
            job.get(60)
        assert (e.value.type, attempts(fanfold_client, job)) == (kind, runs)


class Unprintable(Exception):
    def __str__(self):
        return None


class Lazy(dict):
    def items(self):
        raise RuntimeError("the session is closed")


@task()
def misbehave(how):
    if how == "str":
        raise Unprintable
    if how == "long":
        raise KeyError("the last one") from ValueError("x" * 50_000)
    return Lazy(a=1) if how == "result" else json.loads("{")


@pytest.mark.parametrize(
    ("how", "policy", "runs", "end"),
    [
        ("str", {}, 3, JobFailed),
        ("result", {}, 3, JobFailed),
        ("long", {}, 3, JobFailed),
        ("json", {"permanent_on": [KeyError]}, 3, JobFailed),
        ("json", {"permanent_on": [ValueError]}, 1, JobFailed),
        ("json", {"permanent_on": ["json.JSONDecodeError"]}, 1, JobFailed),
        ("json", {"discard_on": [ValueError]}, 1, JobCanceled),
    ],
)
def test_every_failure_follows_the_submitted_policy(fanfold_client, how, policy, runs, end):
    with running_worker(Worker(fanfold_client, [misbehave])):
        job = fanfold_client.submit(Task("misbehave", retry=Retry(3, 0.001, **policy)), how)
        with pytest.raises(end) as e:
            job.get(60)
    assert attempts(fanfold_client, job) == runs
    assert how != "long" or e.value.stack.endswith("KeyError: 'the last one'\n")


def test_a_thread_that_ignores_its_timeout_keeps_its_slot(fanfold_client, eventually):
    release, runs = threading.Event(), []

    @task(timeout=0.05, retry=Retry(attempts=2, first=0.001))
    def stuck(_):
        runs.append(current().attempt)
        release.wait()
        return len(runs)

    with running_worker(
        Worker(fanfold_client, [stuck], slots={"default": 1}, kill_after=0.05)
    ) as worker:
        job = fanfold_client.submit(stuck, None)
        eventually(lambda: runs and not worker.healthy)
        assert (runs, fanfold_client.queues.get("default").slots) == ([1], 1)
        release.set()
        assert job.get(60) == 2
        assert worker.healthy
    release.clear()
    fanfold_client.submit(stuck, None)
    with pytest.raises(fanfold.Error, match="every slot"):
        Worker(fanfold_client, [stuck], concurrency=1, kill_after=0.05, exit_when_stuck=True).run()
    release.set()


def test_threads_are_reused_only_on_request(fanfold_client):
    for pool, threads in (("threads", 1), ("thread-per-task", 3)):
        with running_worker(Worker(fanfold_client, [sample.where], pool=pool, concurrency=1)):
            assert len({sample.where.delay().get(60)[1] for _ in range(3)}) == threads


def test_async_tasks_and_the_async_client(fanfold_node, fanfold_client):
    async def main():
        jobs = await asyncio.gather(*(sample.later.adelay(i, 0.1) for i in range(200)))
        assert await asyncio.gather(*(job.get(60) for job in jobs)) == list(range(200))
        async with AsyncClient(fanfold_node.address, namespace=fanfold_client.namespace) as client:
            with pytest.raises(JobFailed, match="timeout"):
                await (await client.submit(sample.never)).get(60)
            idle = await client.submit("nobody")
            with pytest.raises(TimeoutError):
                await idle.get(0.05)
            await idle.cancel("enough")
            with pytest.raises(JobCanceled, match="enough"):
                await idle.get(60)
            with pytest.raises(fanfold.NotFound):
                await client.job(fanfold.new_id()).get(60)
            big = await client.submit(sample.mul, {"x": "x", "y": 1 << 20})
            assert len(await big.get(60)) == 1 << 20

    with running_worker(sample.app.worker(pool="asyncio")):
        asyncio.run(main())


def test_a_task_runs_in_a_test_context():
    with task_context(attempt=3, checkpoint=["1", "2"]) as seen:
        assert sample.resumes() == [1, 2, 3]
        assert asyncio.run(sample.later(4)) == 4
        with pytest.raises(fanfold.Permanent, match="try 2"):
            sample.flaky(9)
        seen.stop()
        with pytest.raises(fanfold.Stopped):
            current().check()
    assert (seen.checkpoint, seen.logs) == (["1", "2", "3"], ["waiting"])


def test_exceptions_and_tasks_can_be_pickled():
    errors = JobFailed("j", {"step": "s"}), fanfold.RetryAfter(2), fanfold.Stopped("lost")
    for error in (*errors, fanfold.Snooze(1), fanfold.WaitOver("w"), BadArguments("b")):
        copy = pickle.loads(pickle.dumps(error))
        assert (type(copy), str(copy), vars(copy)) == (type(error), str(error), vars(error))
    assert [pickle.loads(pickle.dumps(t)) for t in (add, misbehave, Task("t"))] == [
        add,
        misbehave,
        Task("t"),
    ]


def test_mistakes_are_rejected_at_the_declaration():
    for declare in (
        lambda: sample.app.task(name="t", retry=3)(lambda x: 0),
        lambda: sample.app.task(name="t", retry=Retry(permanent_on=[int]))(lambda x: 0),
        lambda: sample.app.task(name="t", acks_late=False)(lambda x: 0),
        lambda: sample.app.task(name="t", base=object)(lambda: 0),
        lambda: sample.app.task(name="sample.add")(lambda: 0),
    ):
        with pytest.raises(Invalid):
            declare()


def test_apply_needs_no_cluster(tmp_path):
    assert sample.resumes.apply().get() == [1, 2, 3]
    assert sample.later.apply((4,)).get() == 4
    failed = sample.fail.apply(task_id="a", link_error=sample.note_error.s(str(tmp_path / "log")))
    assert (tmp_path / "log").read_text() == "a sample.fail ValueError True\n"
    assert failed.get(propagate=False) is failed.result and "KeyError" in failed.traceback
    for run in (failed.get, lambda: sample.fail.apply(throw=True)):
        with pytest.raises(ValueError, match="broken"):
            run()
    with pytest.raises(BadArguments):
        add.apply(("1",))


def test_jobs_wait_for_a_key_that_two_tasks_share(fanfold_worker, tmp_path):
    key = fanfold.Unique("ann", on_conflict="wait", shared_scope="accounts")
    first = sample.after_file.apply_async((tmp_path / "go", 1), unique=key)
    second = add.apply_async((1,), unique=key)
    assert (add.delay(2).get(60), second.state) == (12, "RUNNING")
    (tmp_path / "go").touch()
    assert (first.get(60), second.get(60)) == (1, 11)


@pytest.mark.parametrize(
    "options",
    [
        {"key": ""},
        {"id": ""},
        {"unique": Unique("", on_conflict="wait")},
        {"unique": Throttle("", 1)},
        {"unique": Debounce("", 1)},
        {"unique": KeepLatest("")},
    ],
)
def test_an_empty_key_is_rejected(fanfold_client, options):
    with pytest.raises(Invalid, match="is empty"):
        fanfold_client.submit("mail", 1, **options)


def test_an_empty_key_of_a_signal_is_rejected(fanfold_client):
    with pytest.raises(Invalid, match="is empty"):
        fanfold_client.signal("paid", about="order-1", key="")


@pytest.mark.parametrize("addresses", ["", []])
def test_an_empty_address_is_rejected(addresses):
    with pytest.raises(Invalid, match="is empty"):
        Client(addresses)


def test_a_worker_serves_the_queues_of_its_tasks(fanfold_client):
    double = Task("double", lambda n: 2 * n, queue="elsewhere")
    with running_worker(Worker(fanfold_client, [double])):
        assert fanfold_client.submit(double, 2).get(10) == 4


@pytest.mark.parametrize("then", ["returns", "raises", "awaits"])
def test_a_caught_retry_takes_effect(new_app, then):
    app = new_app()

    def work(self):
        if self.request.retries:
            return "retried"
        try:
            self.retry(countdown=0)
        except Exception as e:
            if then == "raises":
                raise OSError from e
        return "swallowed"

    async def work_async(self):
        return work(self)

    fetch = app.task(bind=True)(work_async if then == "awaits" else work)
    assert fetch.apply().get() == "retried"
    with running_worker(app.worker()):
        assert fetch.delay().get(60) == "retried"
