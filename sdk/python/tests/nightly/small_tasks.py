"""The same tasks for Celery, if REDIS is set, and for Fanfold."""

import os
import time

if url := os.environ.get("REDIS"):
    from celery import Celery

    app = Celery("small_tasks", broker=url, backend=url)
    app.conf.worker_prefetch_multiplier = 32
else:
    from fanfold import App

    app = App("small_tasks")


@app.task
def noop(payload):
    return time.time()


@app.task
def count(results):
    return len(results)
