"""Drains a backlog of small tasks with two worker processes, on Celery and then on Fanfold."""

import os
import runpy
import sys
import time
from pathlib import Path

import redis

from fanfold import chord
from fanfold.testing import Node

TASKS = int(os.environ.get("TASKS", 20_000))
PAYLOAD = "x" * 200


def load():
    return runpy.run_path(str(Path(__file__).with_name("small_tasks.py")), run_name="small_tasks")


def rate(times):
    return (len(times) - 1) / (max(times) - min(times))


def test_three_times_the_rate_of_celery(start, start_redis, monkeypatch):
    server = start_redis("--appendonly", "yes", "--appendfsync", "always")
    store = redis.Redis.from_url(server.url)
    with monkeypatch.context() as patch:
        patch.setenv("REDIS", server.url)
        app = (tasks := load())["app"]
        ids = [app.send_task(tasks["noop"].name, [PAYLOAD]).id for _ in range(TASKS)]
        quiet = "--without-gossip", "--without-mingle", "--without-heartbeat", "-l", "ERROR"
        worker = start(
            sys.executable,
            "-m",
            "celery",
            "-q",
            "-A",
            "small_tasks",
            "worker",
            "-c",
            2,
            *quiet,
            C_FORCE_ROOT="1",
        )
        keys = [app.backend.get_key_for_task(i) for i in ids]
        while not store.exists(keys[-1]) or store.exists(*keys) < TASKS:
            assert worker.poll() is None
            time.sleep(0.1)
        celery = rate([app.backend.decode(doc)["result"] for doc in store.mget(keys)])
    for process in (worker, server):
        process.terminate()
        process.wait()

    with Node() as node:
        app = (tasks := load())["app"]
        app.configure(addresses=node.address)
        jobs = app.client.submit_many(tasks["noop"], [PAYLOAD] * TASKS)
        worker = start(
            sys.executable,
            "-m",
            "fanfold",
            "worker",
            "small_tasks",
            "-c",
            2,
            FANFOLD_ADDR=node.address,
        )
        jobs[-1].get(300)
        fanfold = rate([job.get(300) for job in jobs])
        began = time.monotonic()
        header = (tasks["noop"].s(PAYLOAD) for _ in range(10_000))
        assert chord(header, tasks["count"].s()).delay().get(300) == 10_000
        seconds = time.monotonic() - began
        worker.terminate()
        worker.wait()
    print(f"\nCelery {celery:.0f}/s, Fanfold {fanfold:.0f}/s; chord of 10,000: {seconds:.1f} s")
    assert fanfold >= 3 * celery
