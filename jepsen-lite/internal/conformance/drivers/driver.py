"""The Python SDK's conformance driver: driver.py POOL worker|client."""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import json
import os
import sys
import time
from collections.abc import Callable
from typing import Any, NoReturn

import fanfold

PREFIX = os.environ["CONFORMANCE_PREFIX"]
EVENTS = os.environ["CONFORMANCE_DIR"]
app = fanfold.App(namespace=os.environ["CONFORMANCE_NAMESPACE"], timeout=60)
retry = fanfold.Retry()


class Declined(Exception):
    fanfold_code = "card_declined"

    def __init__(self, limit: int) -> None:
        self.details = {"limit": limit}


class Unprintable(Exception):
    def __str__(self) -> str:
        raise ValueError("no text")


def throw(error: BaseException) -> NoReturn:
    raise error


def cycle() -> list[Any]:
    outer: list[Any] = []
    outer.append(outer)
    return outer


def recurse() -> Any:
    return recurse()


ODD_OUTCOMES: list[Callable[[], Any]] = [
    lambda: float("nan"),
    lambda: {"a": [float("inf")]},
    object,
    cycle,
    recurse,
    lambda: sys.exit(0),
    lambda: throw(KeyboardInterrupt()),
    lambda: throw(GeneratorExit()),
    lambda: throw(Unprintable()),
    lambda: throw(ValueError("bad \udcff")),
    lambda: throw(ValueError("é" * (1 << 20))),
]


def record(name: str, event: str) -> None:
    with open(os.path.join(EVENTS, name), "a", encoding="utf-8") as file:
        file.write(event + "\n")


def hold(name: str) -> str:
    while not os.path.exists(os.path.join(EVENTS, name + ".go")):
        fanfold.current().sleep(0.02)
    return name


def ignore(name: str) -> str:
    while not os.path.exists(os.path.join(EVENTS, name + ".go")):
        with contextlib.suppress(BaseException):
            time.sleep(0.02)
    return name


@app.task(name=f"{PREFIX}.echo", retry=retry)
def echo(value: Any) -> Any:
    return value


@app.task(name=f"{PREFIX}.act", retry=retry)
def act(action: dict[str, Any]) -> Any:
    name, n, text = action["id"], action["n"], action["text"]
    if action["do"] not in ("hold", "swallow"):
        record(name, "start")
    task = fanfold.current()
    match action["do"]:
        case "info":
            headers = dict(task.headers)
            return {"job": task.job, "attempt": task.attempt, "key": task.key, "headers": headers}
        case "fail":
            return throw(ValueError(text)) if task.attempt <= n else task.attempt
        case "later":
            raise fanfold.RetryAfter(n / 1000, text)
        case "permanent":
            raise fanfold.Permanent(text)
        case "noEffect":
            raise fanfold.NoEffect(text)
        case "declared":
            raise Declined(n)
        case "odd":
            return ODD_OUTCOMES[n]() if n < len(ODD_OUTCOMES) else "none"
        case "block":
            ctypes.PyDLL(None).poll(None, 0, n)  # PyDLL keeps the interpreter's lock
            return name
        case "occupy":
            ignore("occupy")
            record(name, "blocked")
            return ignore(name)
        case "large":
            return "x" * n
        case "submit":
            return echo.delay(text).get(timeout=60)
        case "ignore":
            return ignore(name)
        case "report":
            task.progress(1, 2, text)
            task.log(text)
    try:
        if action["do"] != "report":  # recorded here, because the test may stop it at once
            record(name, "start")
        return hold(name)
    except fanfold.Stopped as e:
        record(name, "stop " + ("shutdown" if e.cause == "draining" else e.cause))
        if action["do"] == "swallow":
            return name
        raise


@app.task(name=f"{PREFIX}.callback")
def callback(request: Any, error: Any, traceback: Any, name: str) -> None:
    record(name, f"callback {error.message}")


def call(q: dict[str, Any]) -> dict[str, Any]:
    client = app.client
    match q["op"]:
        case "submit":
            options = {name: q[name] for name in ("key", "priority") if name in q}
            if "delayMs" in q:
                options["delay"] = q["delayMs"] / 1000
            return {"id": client.submit(q["task"], q["input"], **options).id}
        case "schedule":
            client.schedules.set(q["id"], q["task"], q["input"], cron=q["cron"])
            return {}
        case "limit":
            client.limits.set("window", 1, per=3600, task=q["task"])
            return {}
        case "bulk":
            return {"ids": [job.id for job in client.submit_many(q["task"], q["inputs"])]}
        case "result":
            return {"result": client.job(q["id"]).result(timeout=60)}
        case "asyncResult":
            return {"result": asyncio.run(fanfold.AsyncJob(client.job(q["id"])).result(timeout=60))}
        case "relay":
            return {"id": client.submit(q["task"], client.job(q["id"]).result(timeout=60)).id}
        case "guard":
            job = act.apply_async((q["input"],), link_error=callback.s(q["input"]["id"]))
            return {"id": job.id}
        case "cancel":
            client.job(q["id"]).cancel()
            return {}
    raise ValueError(f"unknown request {q['op']}")


def respond(q: dict[str, Any]) -> dict[str, Any]:
    try:
        return call(q)
    except fanfold.JobFailed as e:
        error = {"code": "JOB_FAILED", "message": str(e), "type": e.type}
        return {"error": error | {"details": getattr(e, "details", None)}}
    except fanfold.JobCanceled as e:
        return {"error": {"code": "JOB_CANCELED", "message": str(e)}}
    except fanfold.Error as e:
        return {"error": {"code": e.code, "message": str(e)}}


def main(pool: str, role: str) -> None:
    if role == "client":
        for line in sys.stdin:
            print(json.dumps(respond(json.loads(line))), flush=True)
        return
    lease, drain = (int(os.environ[f"CONFORMANCE_{x}_MS"]) / 1000 for x in ("LEASE", "DRAIN"))
    lingers = "CONFORMANCE_LINGER" in os.environ
    if lingers:
        pool = "threads"  # the process pool kills its tasks at the end of a shutdown
    slots = int(os.environ["CONFORMANCE_SLOTS"])
    app.worker(pool=pool, concurrency=slots, lease=lease, drain=drain).run()
    if lingers:
        app.client.close()
        record("worker", "stopped")
        time.sleep(3600)


if __name__ == "__main__":
    main(*sys.argv[1:])
