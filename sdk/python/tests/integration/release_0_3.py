"""A program that was written for release 0.3. It prints the outcome of each case as JSON."""

import asyncio
import itertools
import json
import os
import signal
import sys
import time
import warnings
from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal

import pydantic

import fanfold
from fanfold import App, Retry, chain, chord, current

if os.environ.get("STRICT"):
    warnings.simplefilter("error", fanfold.ValueWarning)

app = App("old")
serials, constructed = itertools.count(), []


def task(**options):
    return lambda function: app.task(name=function.__name__, **options)(function)


@dataclass
class Order:
    id: int
    placed: date


@dataclass
class Upload:
    name: str
    loaded: float = field(init=False, default_factory=time.time)


@dataclass
class Ticket:
    name: str
    serial: int = field(init=False, default_factory=lambda: next(serials))

    def __post_init__(self):
        constructed.append(self.serial)


class User(pydantic.BaseModel):
    name: str
    password: str = pydantic.Field(default="", exclude=True)


@dataclass
class Event:
    kind: str
    user_id: int = 0


@task()
def place(n: int) -> Order:
    return Order(n, date(2026, 1, 2))


@task()
def price() -> Decimal:
    return Decimal("9.50")


@task()
def mail(amount: str):
    return f"You owe {amount}"


@task()
def ship(order: dict):
    return order["id"]


@task()
def count(results):
    return len(results)


@task()
def store(uploads: list[Upload]):
    return [upload.name for upload in uploads]


@task()
def fetch(name: str) -> Upload:
    return Upload(name)


@task()
def greet(user: User):
    return [user.name, user.password]


@task()
def track(event: Event):
    with warnings.catch_warnings():  # as libraries do
        return event.kind


@task()
def admit(ticket: Ticket):
    return ticket.name


def values():
    return [
        chord([place.s(1), place.s(2)], count.s()).delay().get(60),
        chain(place.s(1), ship.s()).delay().get(60),
        chain(price.s(), mail.s()).delay().get(60),
        store.delay([Upload("a"), Upload("b")]).get(60),
        fetch.delay("a").get(60).name,
        greet.delay(User(name="a", password="hunter2")).get(60),
        app.client.submit("track", {"kind": "click", "userId": "ext-7"}).get(60),
        admit.delay(Ticket("a")).get(60),
    ]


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


if __name__ == "__main__":
    app.configure(addresses=sys.argv[1], namespace=sys.argv[2])
    print(json.dumps([values(), values(), constructed]))
