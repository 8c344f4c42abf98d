"""A catch-all handler meets a termination or a deploy."""

import pickle
import threading
import time

import pytest
from plain import task

from fanfold import Error, JobFailed, Retry, Stopped, TooLarge, Worker, current
from fanfold._upload_sender import UploadSender
from fanfold.testing import running_worker, task_context

MAILING = """
from fanfold import App, Stopped, current
app = App()

@app.task(name="mail", autoretry_for=(Exception,))
def mail():
    try:
        try:
            print("started")
            current().sleep(600)
        except Exception:
            print("bounced")
    except Stopped as e:
        print("cleaned up", e.cause)
        raise
"""


@pytest.mark.parametrize(("pool", "cause"), [("processes", "canceled"), ("threads", "draining")])
def test_a_stop_passes(start_worker, fanfold_client, eventually, tmp_path, pool, cause):
    (tmp_path / "mailing.py").write_text(MAILING)
    logged = "cleaned up " + cause
    flags = ["-c", "1", "-P", pool, "--drain", "3", "--kill-after", "60"]
    worker = start_worker(*flags, module="mailing", cwd=tmp_path)
    job = fanfold_client.submit("mail")
    eventually(lambda: "started" in worker.log.read_text())
    if cause == "canceled":
        job.revoke(terminate=True)
        eventually(lambda: logged in worker.log.read_text())
    worker.terminate()
    assert worker.wait(60) == 0
    log = worker.log.read_text()
    assert logged in log
    assert "bounced" not in log
    assert job.state == ("CANCELED" if cause == "canceled" else "RUNNING")


@pytest.mark.parametrize("cause", ["canceled", "draining", "lost", "timeout"])
def test_only_a_timeout_stays_an_error(cause):
    with task_context() as recording, pytest.raises(Stopped) as raised:
        recording.stop(cause)
        current().check()
    stop = pickle.loads(pickle.dumps(raised.value))
    assert isinstance(stop, Exception) == isinstance(stop, Error) == (cause == "timeout")
    assert (stop.cause, stop.code, str(stop)) == (cause, "", f"the task has to end: {cause}")


def test_a_checkpoint_is_not_saved_after_a_stop():
    with task_context(checkpoint=1) as recording, pytest.raises(Stopped):
        recording.stop("draining")
        current().save(2)
    assert recording.checkpoint == 1


def test_a_task_that_reads_its_stop_and_returns_is_released(fanfold_client, eventually):
    started = threading.Event()

    @task()
    def mail(_):
        started.set()
        eventually(lambda: current().stopped)
        return "some"

    with running_worker(Worker(fanfold_client, [mail], drain=1)):
        job = fanfold_client.submit(mail)
        assert started.wait(60)
    attempts = fanfold_client.call("ListAttempts", {"id": job.id})["attempts"]
    assert [a["state"] for a in attempts] == ["RELEASED"]


def test_no_time_limit_applies_during_an_upload(new_app, monkeypatch):
    app = new_app()
    post = UploadSender._post

    def late_post(sender, node, piece, timeout):
        if piece.upload.offset == 0:
            time.sleep(1.5)
        return post(sender, node, piece, timeout)

    @app.task(soft_time_limit=1)
    async def export():
        return "x" * 300_000

    monkeypatch.setattr(UploadSender, "_post", late_post)
    with running_worker(app.worker(pool="threads")):
        assert len(export.delay().get(60)) == 300_000


@pytest.mark.parametrize("data", ["checkpoint", "view", "attributes"])
def test_data_above_a_limit_ends_the_retries(fanfold_client, data):
    errors = []

    @task(retry=Retry(attempts=2, first=0.001))
    def store(_):
        large = "x" * 300_000
        try:
            if data == "checkpoint":
                current().save(large)
            elif data == "view":
                current().publish("v", large)
            else:
                current().attributes({"a": large})
        except TooLarge as e:
            errors.append(e)
            raise

    with running_worker(Worker(fanfold_client, [store])), pytest.raises(JobFailed):
        fanfold_client.submit(store).result(60)
    assert len(errors) == 1
