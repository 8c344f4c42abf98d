# Celery tasks of the peer benchmark (imported by the worker and by the client).
import os
import time
from typing import Any

from celery import Celery

url = f"redis://{os.environ['PEER_REDIS']}/0"
app = Celery("tasks", broker=url, backend=url)
app.conf.update(
    task_acks_late=False,
    worker_prefetch_multiplier=int(os.environ.get("CELERY_PREFETCH", "32")),
    result_expires=3600,
    task_serializer="json",
    accept_content=["json"],
    broker_pool_limit=80,
    redis_max_connections=300,
    worker_send_task_events=False,
    task_send_sent_event=False,
    worker_hijack_root_logger=False,
)


@app.task
def noop(p: dict[str, Any]) -> dict[str, Any]:
    return {"ok": True, "t": time.time()}


@app.task
def step(prev: list[float] | None) -> list[float]:
    """Adds its time to the list that the chain hands on."""
    return (prev or []) + [time.time()]


@app.task
def mapper(p: dict[str, Any]) -> int:
    return 1


@app.task
def reduce(xs: list[int]) -> int:
    return sum(xs)
