"""Celery's names in their usual use, on Celery if REDIS is set, and otherwise on Fanfold.

Each case gets a Trace, in which its tasks record what they do, and returns what it has observed.
"""

import contextlib
import os
import time
from datetime import datetime, timedelta, timezone
from pathlib import Path

if url := os.environ.get("REDIS"):
    from celery import Celery, chord, group
    from celery.exceptions import SoftTimeLimitExceeded
    from celery.result import AsyncResult

    AsyncResult.__del__ = lambda _: None  # it would try to unsubscribe after Redis has stopped
    app = Celery("uses", broker=url, backend=url)
    sender = Celery("sender", broker=url, backend=url, set_as_current=False)
    app.conf.worker_prefetch_multiplier = 1  # it checks for a revocation only before its pool
    app.conf.task_acks_late = True
else:
    from fanfold import App, SoftTimeLimitExceeded, chord, group

    sender = App("sender")
    app = App("uses")

SETTLE = 2  # seconds for a revocation to arrive, or for a task that must not run to show itself
CASES = {}


def until(condition):
    give_up = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < give_up, "the condition never held"
        time.sleep(0.02)


class Trace(str):
    """The path of a file of events."""

    def add(self, event):
        with open(self, "a") as file:
            file.write(f"{event}\n")

    def events(self):
        return sorted(Path(self).read_text().split()) if os.path.exists(self) else []

    def reaches(self, count):
        until(lambda: len(self.events()) >= count)

    def settled(self):
        time.sleep(SETTLE)
        return self.events()

    def hold(self):
        self.add("start")
        until(lambda: os.path.exists(self + ".go"))

    def release(self):
        Path(self + ".go").touch()


def task(**options):
    return lambda f: app.task(name=f.__name__, **options)(f)


def case(function):
    CASES[function.__name__] = function
    return function


def state(job):
    return app.AsyncResult(job.id).state


def final(job):
    until(lambda: state(job) in ("SUCCESS", "FAILURE", "REVOKED"))
    return state(job)


@task()
def note(t, event="note"):
    Trace(t).add(event)
    return event


@task(bind=True)
def held(self, t):
    self.update_state(state="PROGRESS", meta={"done": 1})
    Trace(t).hold()
    self.update_state(state="PROGRESS", meta={"done": 2})
    Trace(t).add("end")
    return 7


@task(bind=True, max_retries=2)
def polls(self, t, countdown=0.1):
    Trace(t).hold()
    raise self.retry(exc=OSError("down"), countdown=countdown)


@task(autoretry_for=(OSError,), max_retries=1, default_retry_delay=0.1)
def flaky(t, failures=9):
    Trace(t).add("try")
    if Trace(t).events().count("try") <= failures:
        raise OSError("down")
    return "ok"


@task(soft_time_limit=1, time_limit=30)
def tidy():
    try:
        time.sleep(20)
    except SoftTimeLimitExceeded:
        return "partial"


@task(time_limit=1)
def overruns(t):
    Trace(t).add("start")
    time.sleep(20)


@task(time_limit=1, autoretry_for=(Exception,), max_retries=1, default_retry_delay=0.1)
def overruns_again(t):
    overruns(t)


@task(bind=True, max_retries=2)
def catches(self, t):
    Trace(t).add("try")
    with contextlib.suppress(Exception):
        self.retry(countdown=0.1)


@task(bind=True, retry_backoff=1, max_retries=1)
def backs_off(self, t):
    Trace(t).add("try")
    raise self.retry()


@task()
def calls_directly(t):
    polls(t)


@task(bind=True)
def uses(self, name):
    if name == "meta":
        self.update_state(state="PROGRESS", meta={"at": datetime.now(timezone.utc)})
    elif name == "args":
        # Celery stores RETRY after it has sent the retry, and can so overwrite an early SUCCESS.
        raise self.retry(args=["id"], countdown=SETTLE)
    else:
        return str(getattr(self if name[0].isupper() else self.request, name))


def before_first_worker(t):
    """Submits jobs, and returns the function that observes them once a worker runs."""
    retried = sender.send_task("flaky", [t])
    limited = sender.send_task("tidy")
    return lambda: (final(retried), t.events(), limited.get(timeout=60))


def revoked(t, call, running=1, **options):
    job = call.delay()
    t.reaches(running)
    job.revoke(**options)
    t.settled()
    t.release()
    return job, t.settled()


@case
def revoke_a_running_task(t):
    job, events = revoked(t, held.s(t))
    return events, final(job), app.AsyncResult(job.id).result


@case
def revoke_a_task_that_retries(t):
    job, events = revoked(t, polls.s(t))
    return events, final(job)


@case
def revoke_a_group(t):
    return revoked(t, group(held.s(t) for _ in range(12)), running=2)[1]


@case
def revoke_a_chain(t):
    return revoked(t, held.s(t) | note.si(t))[1]


@case
def revoke_a_longer_chain(t):
    return revoked(t, held.s(t) | note.si(t) | note.si(t))[1]


@case
def revoke_a_chord(t):
    return revoked(t, chord([held.s(t), held.s(t)], note.si(t)), running=2)[1]


@case
def revoke_with_an_error_callback(t):
    return revoked(t, polls.s(t).on_error(note.si(t)))[1]


@case
def revoke_and_terminate(t):
    job, events = revoked(t, held.s(t), terminate=True)
    return events, final(job)


@case
def revoke_during_a_backoff(t):
    t.release()
    job = polls.delay(t, 3)
    until(lambda: state(job) == "RETRY")
    job.revoke()
    time.sleep(3)
    return final(job), t.settled()


@case
def update_state_while_running(t):
    result = app.AsyncResult(held.delay(t).id)
    t.reaches(1)
    return result.state, result.info, result.ready()


@case
def state_of_the_returned_job(t):
    job = held.delay(t)
    t.reaches(1)
    return job.state


@case
def info_during_a_backoff(t):
    t.release()
    job = polls.delay(t, 600)
    until(lambda: state(job) == "RETRY")
    return isinstance(app.AsyncResult(job.id).info, Exception)


@case
def retry_in_a_chain(t):
    return (flaky.s(t, 1) | note.si(t)).delay().get(timeout=60), t.events()


@case
def retry_in_a_chord(t):
    return chord([flaky.s(t, 1), note.s(t)], note.si(t, "body"))().get(timeout=60), t.events()


@case
def error_callback_after_the_last_retry(t):
    return final(flaky.apply_async([t], link_error=note.si(t))), t.settled()


@case
def retry_is_caught(t):
    final(catches.delay(t))
    return t.settled()


@case
def retry_in_a_direct_call(t):
    t.release()
    return final(calls_directly.delay(t)), t.events()


@case
def retry_backoff_without_autoretry(t):
    backs_off.delay(t)
    t.reaches(1)
    return t.settled()


@case
def soft_time_limit_in_a_group(t):
    results = group(tidy.s() for _ in range(3))().get(timeout=60, propagate=False)
    return results == ["partial"] * 3


@case
def time_limit(t):
    return final(overruns.delay(t)), t.events()


@case
def time_limit_with_autoretry(t):
    return final(overruns_again.delay(t)), t.events()


@case
def options_of_the_call_replace_set(t):
    call = note.s(t).set(queue="unserved", countdown=600)
    return final(call.apply_async(queue="other", countdown=0.1))


@case
def countdown_in_a_chain(t):
    (note.s(t).set(countdown=-1) | note.si(t, "late").set(countdown=600)).delay()
    t.reaches(1)
    return t.settled()


@case
def eta_in_the_past(t):
    return final(note.apply_async([t], eta=datetime.now(timezone.utc) - timedelta(hours=1)))


@case
def eta_without_a_zone(t):
    return final(note.apply_async([t], eta=datetime(2020, 1, 1)))


@case
def request_id_in_a_chain(t):
    job = (note.s(t) | uses.si("id")).delay()
    return job.get(timeout=60) == job.id


for used in ("meta", "args", "called_directly", "MaxRetriesExceededError"):
    CASES[f"uses_{used}"] = lambda t, used=used: final(uses.delay(used))
