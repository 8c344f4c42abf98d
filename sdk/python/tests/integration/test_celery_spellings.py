import threading
from datetime import date, datetime, timedelta, timezone

import pytest
from celery.exceptions import Ignore

from fanfold import AsyncResult, Invalid, JobFailed, chain, current
from fanfold.testing import running_worker


def test_an_ignored_result_is_dropped_but_still_passed_on(new_app):
    app = new_app()
    odd = app.task(name="odd", ignore_result=True, acks_late=True)(lambda: {7: object()})

    @app.task(ignore_result=True)
    def double(n: int) -> int:
        return 2 * n

    seen = []
    note = app.task(name="note")(lambda n: seen.append(n))
    with running_worker(app.worker()):
        assert odd.delay().get() is None
        assert odd.apply_async(queue="default", countdown=-1).get() is None
        assert double.delay(1).get() is None
        chain(double.s(1), double.s(), note.s())().get()
        double.apply_async((5,), link=note.s()).get()
    assert seen == [4, 10]


def test_retries_follow_retry_kwargs_and_a_raised_max_retries(new_app):
    app, last, retries = new_app(), [], []

    @app.task(autoretry_for=(OSError,), retry_kwargs={"max_retries": 1, "countdown": 0})
    def automatic():
        last.append(current().last_attempt)
        raise OSError

    @app.task(bind=True)
    def explicit(self):
        retries.append(self.request.retries)
        raise self.retry(countdown=0, max_retries=5)

    with running_worker(app.worker()):
        for task in (automatic, explicit):
            assert isinstance(task.delay().get(propagate=False), JobFailed)
            assert task.apply().failed()
    assert (last, retries) == ([False, True] * 2, [0, 1, 2, 3, 4, 5] * 2)


def test_send_task_needs_no_signature(new_app):
    app, sender = new_app(), new_app()
    app.task(name="one")(lambda x: [x, dict(current().headers)])

    @app.task(name="many")
    def many(day: date, b=2, *rest, **more):
        return [day.year, b, list(rest), more]

    with running_worker(app.worker()):
        assert sender.send_task("one", [[1]]).get() == [[1], {}]
        assert sender.send_task("one", kwargs={"x": 1}).get() == [1, {}]
        assert sender.send_task("many", ("2020-01-02", 3, 4), {"k": 5}).get() == [
            2020,
            3,
            [4],
            {"k": 5},
        ]
        assert app.send_task("many", [date(2021, 1, 1)]).get() == [2021, 2, [], {}]
        with pytest.raises(JobFailed, match="missing"):
            sender.send_task("many").get()


def test_send_task_before_the_first_worker_follows_the_declaration(new_app):
    app, sender, runs = new_app(), new_app(), []

    def fail():
        runs.append(current().task)
        raise OSError

    retried = {"autoretry_for": (OSError,), "default_retry_delay": 0}
    app.task(name="few", max_retries=1, **retried)(fail)
    app.task(name="many", max_retries=26, **retried)(fail)
    app.task(name="once", at_most_once=True, **retried)(fail)
    app.task(name="slow", soft_time_limit=0.05)(lambda: current().sleep(600))
    jobs = [sender.send_task(name) for name in ("few", "many", "once", "slow")]
    with running_worker(app.worker()):
        assert all(isinstance(job.get(60, propagate=False), JobFailed) for job in jobs)
    assert [runs.count(name) for name in ("few", "many", "once")] == [2, 27, 1]


def test_a_retry_delay_can_exceed_a_day(new_app, eventually):
    app = new_app()
    task = app.task(name="t", bind=True, default_retry_delay=3 * 86400)(lambda self: self.retry())
    with running_worker(app.worker()):
        job = task.delay()
        due = eventually(lambda: job.status().activity.until)
    assert due > datetime.now(timezone.utc) + timedelta(days=2)


def test_the_options_of_a_call_replace_those_of_set(new_app):
    app = new_app()
    call = app.task(name="t")(lambda: 1).s().set(queue="unserved", countdown=3600)
    with running_worker(app.worker()):
        assert call.apply_async(queue="default", countdown=0).get(60) == 1
    assert call.delay().status().queue == "unserved"


def test_what_has_no_effect_warns(new_app, caplog):
    app = new_app()

    plain = app.task(name="plain")(lambda: None)

    @app.task(bind=True)
    def unported(self):
        if self.request.called_directly:
            raise Ignore

    with running_worker(app.worker()):
        job = plain.apply_async(ignore_result=True, link_error=unported.si().set(countdown=1))
        job.get(60)
    for text in ("called_directly", "Ignore", "ignore_result", "countdown"):
        assert sum(text in message for message in caplog.messages) == 1, text


def test_async_result_follows_update_state_and_revoke(new_app, eventually):
    app, finish = new_app(), threading.Event()

    @app.task(bind=True)
    def slow(self):
        self.update_state(state="PROGRESS", meta={"done": 1})
        return finish.wait(60)

    spared, killed = app.AsyncResult(slow.delay().id), slow.AsyncResult(slow.delay().id)
    later = AsyncResult(slow.apply_async(countdown=3600).id)
    assert (spared.state, spared.info) == ("PENDING", None)
    with running_worker(app.worker(concurrency=2)):
        eventually(lambda: spared.state == killed.state == "PROGRESS")
        assert spared.info == {"done": 1}
        app.control.revoke([spared.id, later.id])
        killed.revoke(terminate=True)
        finish.set()
        assert spared.get() is spared.result is True
    assert [r.status for r in (spared, killed, later)] == ["SUCCESS", "REVOKED", "REVOKED"]


def test_differences_and_notes_are_logged_once(new_app, caplog):
    app = new_app()
    task = app.task(name="limited", rate_limit="0.5/m")(lambda: 1)
    with running_worker(app.worker()):
        task.delay().get()
        for _ in range(2):
            app.send_task("unheard-of")
    (limit,) = (x["limit"] for x in app.client.call("ListLimits", {})["limits"])
    assert (limit["name"], limit["n"], limit["periodMs"]) == ("limited", "1", "120000")
    for text in ("all workers together", "unheard-of"):
        assert sum(text in message for message in caplog.messages) == 1


def test_other_spellings_name_their_equivalents(new_app):
    app = new_app()
    task = app.task(name="t")(lambda: 0)
    for use, equivalent in (
        (lambda: app.task(base=object)(lambda: 0), "app.hooks"),
        (lambda: app.conf, "schedules.set"),
        (lambda: app.configure(broker="redis://"), "FANFOLD_ADDR"),
        (lambda: app.control.inspect(), "worker list"),
        (lambda: task.starmap([]), "group"),
        (lambda: task.apply_async(routing_key="a"), "use queue"),
        (lambda: task.retry(args=[1]), "keeps its arguments"),
        (lambda: task.request.called_directly, "not self.request.id"),
        (lambda: task.MaxRetriesExceededError, "Permanent"),
        (lambda: task.s().set(immutable=True), "task.si"),
        (lambda: chain(task.s()).set(queue="a"), "apply_async"),
        (lambda: task.job("x").get(interval=1), "does not poll"),
        (lambda: task.job("x").revoke(signal="KILL"), "kills its process"),
        (lambda: app.control.revoke("x", signal="KILL"), "kills its process"),
        (lambda: task.job("x").task_id, "job.id"),
        (lambda: app.AsyncResult("x").traceback, "stack"),
    ):
        with pytest.raises((Invalid, AttributeError, TypeError), match=equivalent):
            use()


def test_a_parameter_accepts_its_own_default(new_app):
    app = new_app()

    @app.task
    def notify(user: int, tags: list[str] = None, note: str = 0):  # noqa: RUF013
        return [user, tags, note]

    @app.task
    def page(size: int | None = "all"):
        return size

    assert notify.apply((1, None, "hi")).get() == [1, None, "hi"]
    assert notify.apply((1, ["a"], 0)).get() == [1, ["a"], 0]
    assert [page.apply(args).get() for args in ((), ("all",), (None,))] == ["all", "all", None]
    with pytest.raises(TypeError, match="note"):
        notify.delay(1, None, False)
