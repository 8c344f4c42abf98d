"""Tasks that were written for release 0.3."""

import asyncio
import os
import signal
import time
from dataclasses import dataclass, field

import fanfold
from fanfold import App, Retry, current

app = App("old")


def task(**options):
    return lambda function: app.task(name=function.__name__, **options)(function)


@dataclass
class Upload:
    name: str
    loaded: float = field(init=False, default_factory=time.time)


@dataclass
class Event:
    kind: str
    user_id: int = 0


@task()
def fetch(name: str) -> Upload:
    return Upload(name)


@task()
def track(event: Event):
    return event.kind


# The rest has the edits that keep the behavior of 0.3.

inbox, shared = asyncio.Queue(), []


async def doubler():
    while True:
        n, answer = await inbox.get()
        answer.set_result(n * 2)


@app.hooks.around_task
async def start_doubler(context):
    if not shared:
        shared.append(asyncio.create_task(doubler()))
    yield


@task()
async def double(n: int):
    answer = asyncio.get_running_loop().create_future()
    await inbox.put((n, answer))
    return await answer


@task(retry=Retry(attempts=1, crash_limit=1))
def charge(path: str):
    with open(path, "a") as charges:
        charges.write("x")
    os.kill(os.getpid(), signal.SIGKILL)


@task(retry=Retry(attempts=2, first=0.01, permanent_on=[OSError]))
def connect():
    try:
        if current().attempt == 1:
            raise ConnectionError
    except ConnectionError as e:
        raise fanfold.RetryAfter(0.01, "no connection") from e
    return current().attempt
