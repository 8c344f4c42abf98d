"""One job cannot affect another, and the worker's own fate is not the job's outcome."""

import pytest
import sample

from fanfold import JobFailed

POOLS = ["processes", "asyncio"]


def states(client, job):
    return [a["state"] for a in client.call("ListAttempts", {"id": job.id})["attempts"]]


def test_a_killed_process_is_a_crash_and_no_attempt(start_worker, fanfold_client, tmp_path):
    start_worker("-c", "2")
    once, last = sample.dies_once.delay(), sample.dies_on_its_last_attempt.delay(tmp_path / "a")
    assert (once.get(60), last.get(60)) == (2, 2)
    assert states(fanfold_client, once) == ["WORKER_LOST", "SUCCESS"]
    assert states(fanfold_client, last)[2:] == ["WORKER_LOST", "SUCCESS"]
    jobs = [sample.dies_before_its_retry.delay(explicit) for explicit in (True, False)]
    assert [job.get(60) for job in jobs] == [(3, 1), (3, 1)]


def test_a_lost_worker_does_not_change_the_attempt_number(start_worker, tmp_path, eventually):
    worker = start_worker("-c", "1", "--lease", "3")
    job = sample.outlives_its_worker.delay(tmp_path / "started")
    eventually((tmp_path / "started").exists)
    worker.kill()
    start_worker("-c", "1")
    assert job.get(60) == 1


@pytest.mark.parametrize("pool", POOLS)
def test_coroutines_end_with_their_own_job(start_worker, tmp_path, pool):
    worker = start_worker("-c", "1" if pool == "processes" else "4", "-P", pool)
    assert sample.shares.delay().get(60)
    for how in ("gather", "forgotten", "stop", "direct"):
        job, bystander = sample.exits.delay(how), sample.later.delay(7, 0.05)
        error = job.get(60, propagate=False)
        assert (type(error), error.type, error.message) == (JobFailed, "SystemExit", "2")
        assert bystander.get(60) == 7
    for how in ("fail", "return"):
        job = sample.leaves.delay(tmp_path / how, how)
        job.get(60, propagate=False)
        assert (job.successful(), (tmp_path / how).read_text()) == (how == "return", job.id)
        assert ("leaves returned before a coroutine" in worker.log.read_text()) == (how == "return")
    assert sample.shares.delay().get(60)


def test_a_process_with_a_coroutine_that_ignores_cancellation_is_replaced(start_worker, tmp_path):
    (tmp_path / "impatient.py").write_text(
        "import fanfold._event_loop, sample\nfanfold._event_loop._CLEANUP = 0.05\n"
    )
    path = f"{tmp_path}:{sample.os.environ['PYTHONPATH']}"
    start_worker("-c", "1", module="impatient", PYTHONPATH=path)
    pids = [
        sample.leaves.delay(tmp_path / "a", how).get(60) for how in ("return", "stubborn", "return")
    ]
    assert pids[0] == pids[1] != pids[2]


@pytest.mark.parametrize("pool", POOLS)
def test_a_task_that_catches_the_shutdown_is_requeued(
    start_worker, fanfold_client, tmp_path, eventually, pool
):
    worker = start_worker("-c", "4", "-P", pool, "--drain", "3")
    catches = ("stopped", "limit", "all") if pool == "processes" else ()
    jobs = {name: sample.report.delay(tmp_path / name, name) for name in catches}
    jobs["async"] = sample.swallows.delay(tmp_path / "async")
    eventually(lambda: all((tmp_path / name).exists() for name in jobs))
    worker.terminate()
    assert worker.wait(60) == 0
    assert [states(fanfold_client, job) for job in jobs.values()] == [["RELEASED"]] * len(jobs)


@pytest.mark.parametrize("pool", ["processes", "threads"])
def test_printed_text_appears_at_once(start_worker, tmp_path, eventually, pool):
    worker = start_worker("-c", "1", "-P", pool, PYTHONUNBUFFERED="")
    job = sample.prints.delay(tmp_path / "go")
    eventually(lambda: "a line\n" in worker.log.read_text())
    (tmp_path / "go").touch()
    job.get(60)
    assert "no newline" in worker.log.read_text()
