"""Calls that must have the same outcome in Celery and in Fanfold."""

import time
from datetime import datetime, timedelta, timezone


def declare(app, group, chord, run_all, waiting):
    """Returns the cases by name. `calls` records the callbacks, so workers must be threads."""
    calls = []

    def task(**options):
        return lambda f: app.task(name=f"cases.{f.__name__}", **options)(f)

    @task()
    def add(x, y):
        return x + y

    @task()
    def inverse(x):
        return 10 // x

    @task()
    def spread(*args):
        return list(args)

    @task()
    def note(value):
        calls.append(value)

    @task(bind=True, autoretry_for=(LookupError,), dont_autoretry_for=(KeyError,))
    def insists(self, countdown):
        if not self.request.retries:
            raise self.retry(exc=KeyError(), countdown=countdown)
        return self.request.retries

    @task(autoretry_for=(OSError,), max_retries=2)
    def gives_up():
        calls.append("run")
        raise OSError("down")

    def outcome(job):
        value = job.get(propagate=False, **waiting)
        if job.state in ("REVOKED", "CANCELED"):
            return "revoked"
        return name(value)

    def name(value):
        if isinstance(value, list):
            return [name(item) for item in value]
        return (
            getattr(value, "type", type(value).__name__) if isinstance(value, Exception) else value
        )

    def noted(job):
        result = outcome(job)
        give_up = time.monotonic() + 60
        while not calls and time.monotonic() < give_up:
            time.sleep(0.01)
        return result, ["its ID" if call == job.id else call for call in taken()]

    def taken():
        return [calls.pop(0) for _ in list(calls)]

    def eager(result):
        return result.state, result.status, result.failed(), name(result.result), taken()

    def members(*signatures):
        return name(group(signatures, **run_all).delay().get(propagate=False, **waiting))

    yesterday = datetime.now(timezone.utc) - timedelta(days=1)
    return {
        "result as *args": lambda: outcome((add.s(1, 1) | spread.s(3)).delay()),
        "keywords of delay": lambda: outcome(add.s(1).delay(y=2)),
        "keywords of a chain": lambda: outcome((add.s(1) | add.s(10)).delay(y=2)),
        "keywords of a group": lambda: group(add.s(1), add.s(2)).delay(y=2).get(**waiting),
        "explicit retry": lambda: outcome(insists.delay(0.01)),
        "expires=0": lambda: outcome(add.apply_async((1, 2), expires=0)),
        "expired": lambda: outcome(add.apply_async((1, 2), expires=yesterday)),
        "expires before it is due": lambda: outcome(
            add.apply_async((1, 2), expires=0.2, countdown=0.5)
        ),
        "expires before its retry": lambda: outcome(insists.apply_async((1,), expires=0.9)),
        "propagate=False": lambda: outcome(inverse.delay(0)),
        "link": lambda: noted(add.apply_async((1, 2), link=note.s())),
        "immutable link": lambda: noted(add.apply_async((1, 2), link=note.si("x"))),
        "failing link": lambda: outcome(add.apply_async((1, -1), link=inverse.s())),
        "immutable errback": lambda: noted(inverse.apply_async((0,), link_error=note.si("x"))),
        "errback with an ID": lambda: noted(inverse.apply_async((0,), link_error=note.s())),
        "one task in a group": lambda: members(inverse.s(0), inverse.s(5), inverse.s(2)),
        "several in a group": lambda: members(inverse.s(0), add.s(1, 2) | add.s(3)),
        "apply": lambda: eager(add.apply((1,), {"y": 2})),
        "apply fails": lambda: eager(inverse.apply((0,))),
        "apply retries": lambda: eager(insists.apply((600,))),
        "apply gives up": lambda: eager(gives_up.apply()),
        "apply a chord": lambda: chord([add.s(1, 2), add.s(3, 4)], spread.s()).apply().get(),
    }
