import subprocess

import pytest
import sample

from fanfold import JobFailed, chord, group


def alive(pid):
    state = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True).stdout
    return bool(state.strip()) and not state.strip().startswith(b"Z")


def failure(job):
    with pytest.raises(JobFailed) as e:
        job.get(60)
    return e.value


def test_a_crash_fails_only_its_task(start_worker, fanfold_client, tmp_path, eventually):
    start_worker("-c", "2")
    bystander = sample.gated.delay(tmp_path / "runs")
    eventually((tmp_path / "runs").exists)
    for how, text in (("segfault", "SIGSEGV"), ("kill", "SIGKILL"), ("exit", "code 3")):
        error = failure(job := sample.crash.delay(how))
        assert (error.type, text in error.message) == ("fanfold.ProcessDied", True)
        assert len(fanfold_client.call("ListAttempts", {"id": job.id})["attempts"]) == 2
    (tmp_path / "runs.go").touch()
    assert bystander.get(60) == 1


@pytest.mark.parametrize(("how", "runs"), [("segfault", [1, 2]), ("kill", [3, 3])])
def test_only_a_kill_restarts_a_task_beyond_its_retries(start_worker, fanfold_client, how, runs):
    start_worker("-c", "2")
    jobs = [sample.crash_without_retries.delay(how), sample.crash_with_one_retry.delay(how)]
    assert [failure(job).type for job in jobs] == ["fanfold.ProcessDied"] * 2
    attempts = [fanfold_client.call("ListAttempts", {"id": job.id})["attempts"] for job in jobs]
    assert [len(each) for each in attempts] == runs


def test_prefetched_tasks_survive_a_crash_and_pass_a_slow_task(
    start_worker, fanfold_client, tmp_path
):
    before = group(sample.add.s(i, i) for i in range(200)).delay()
    crash, slow = sample.crash.delay("exit"), sample.gated.delay(tmp_path / "runs")
    after = chord((sample.add.s(i, i) for i in range(200)), sample.total.s()).delay()
    start_worker("-c", "2", "-Q", "default")
    assert (before.get(60), after.get(120)) == (list(range(0, 400, 2)), 39_800)
    assert failure(crash).type == "fanfold.ProcessDied"
    (tmp_path / "runs.go").touch()
    assert slow.get(60) == 1


def test_holding_the_gil_keeps_the_lease(start_worker, fanfold_client):
    start_worker("-c", "1", "--lease", "4")
    job = sample.hold_gil.delay(6)
    assert job.get(60) == 1
    attempts = fanfold_client.call("ListAttempts", {"id": job.id})["attempts"]
    assert [a["state"] for a in attempts] == ["SUCCESS"]


def test_a_timeout_raises_and_then_kills(start_worker):
    start_worker("-c", "1")
    assert sample.add.delay(1).get(60) == 11
    assert failure(sample.soft.delay()).message.endswith("timeout")  # although it has returned
    assert failure(sample.hard.delay()).type == "fanfold.Timeout"
    assert failure(sample.never.delay()).message.endswith("timeout")
    assert sample.later.delay(7).get(60) == 7


def test_cancellation_kills_the_task_and_its_subprocesses(start_worker, tmp_path, eventually):
    start_worker("-c", "1", "--kill-after", "3")
    path = tmp_path / "pids"
    job = sample.stubborn.delay(path)
    pids = eventually(lambda: path.exists() and path.read_text().split())
    job.cancel()
    assert sample.add.delay(1, 2).get(60) == 3
    assert (tmp_path / "pids.interrupted").exists()
    eventually(lambda: not any(map(alive, pids)))


def test_the_pool_dies_with_its_worker(start_worker, tmp_path, eventually):
    worker, path = start_worker("-c", "1"), tmp_path / "pids"
    sample.stubborn.delay(path)
    pids = eventually(lambda: path.exists() and path.read_text().split())
    worker.kill()
    eventually(lambda: not any(map(alive, pids)))


def test_processes_are_recycled_and_run_their_hooks(start_worker, tmp_path, eventually):
    flags = "-c", "1", "--max-tasks-per-child", "3", "--max-memory-per-child", "150MB"
    start_worker(*flags, STOP_DIRECTORY=str(tmp_path))
    seen = [sample.where.delay().get(60) for _ in range(4)]
    first, second = seen[0][0], seen[3][0]
    assert [pid for pid, _, _ in seen] == [first] * 3 + [second] and first != second
    assert seen[1][2] == [f"start {first}", "before", "after", "before"]
    assert sample.leak.delay(160).get(60) == second
    assert sample.leak.delay(0).get(60) != second
    eventually(lambda: all((tmp_path / f"stopped-{pid}").exists() for pid in (first, second)))


@pytest.mark.parametrize("pool", ["processes", "threads"])
def test_tasks_can_start_and_terminate_processes(start_worker, pool):
    start_worker("-c", "1", "-P", pool)
    assert sample.forks.delay().get(60) == [1, 3, -15, -15]


@pytest.mark.parametrize("pool", ["processes", "threads"])
def test_shutdown_finishes_keeps_or_releases_tasks(
    start_worker, fanfold_client, tmp_path, eventually, pool
):
    worker = start_worker("-c", "3", "-P", pool, "--drain", "5")
    quick, slow = sample.gated.delay(tmp_path / "quick"), sample.gated.delay(tmp_path / "slow")
    objects = sample.objects.delay(tmp_path / "objects")
    eventually(lambda: all((tmp_path / n).exists() for n in ("quick", "slow", "objects")))
    worker.terminate()
    (tmp_path / "quick.go").touch()
    assert worker.wait(60) == 0
    assert (quick.get(0), failure(objects).message) == (1, "half done")
    attempts = fanfold_client.call("ListAttempts", {"id": slow.id})["attempts"]
    assert [a["state"] for a in attempts] == ["RELEASED"]


def test_failures_are_logged_with_their_causes(start_worker, eventually):
    worker = start_worker("-c", "1")
    assert sample.mail.delay("ann").get(60) == "ann"
    assert "KeyError: 'cause'" in failure(sample.fail.delay()).stack
    eventually(lambda: "KeyError: 'cause'" in worker.log.read_text())
    assert "\x1b" not in worker.log.read_text()


def test_a_worker_whose_processes_cannot_start_exits(start_worker, tmp_path):
    source = "from fanfold import App\napp = App()\napp.task(name='t')(lambda: 1)\n"
    (tmp_path / "bad.py").write_text(source + "app.hooks.process_start(lambda: 1 / 0)\n")
    worker = start_worker("-c", "1", module="bad", cwd=tmp_path)
    assert worker.wait(60) == 1
    assert "ZeroDivisionError" in worker.log.read_text()
