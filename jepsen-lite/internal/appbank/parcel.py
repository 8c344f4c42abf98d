"""The bank's Python application: parcel.py buggy|correct worker|load|check.

Its bug is an unconditional update, with which a stalled attempt takes a parcel's status back.
"""

import itertools
import os
import sqlite3
import sys
import time
from contextlib import closing

from fanfold import App, Client, Retry, Worker, Workflow

app = App()

PACKED = 1
SHIPPED = 2


def execute(statement: str, *values: int) -> list[tuple[int]]:
    path = os.path.join(os.environ["FANFOLD_CHAOS_DIR"], "parcels.db")
    # A frozen worker may hold the lock.
    with closing(sqlite3.connect(path, timeout=60, isolation_level=None)) as db:
        db.execute("PRAGMA synchronous = OFF")
        return db.execute(statement, values).fetchall()


def advance(order: int, status: int) -> int:
    update = "INSERT INTO parcels VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET status = "
    value = "excluded.status" if sys.argv[1] == "buggy" else "max(status, excluded.status)"
    execute(update + value, order, status)
    return order


@app.task(name="pack", retry=Retry())
def pack(order: int) -> int:
    return advance(order, PACKED)


@app.task(name="ship", retry=Retry())
def ship(order: int) -> int:
    return advance(order, SHIPPED)


def worker() -> None:
    execute("CREATE TABLE IF NOT EXISTS parcels (id INTEGER PRIMARY KEY, status INTEGER)")
    Worker(Client(os.environ["FANFOLD_ADDR"]), [pack, ship]).run()


def load() -> None:
    client = Client(os.environ["FANFOLD_ADDR"])
    flow = Workflow("parcel")
    flow.step(ship, flow.step(pack, flow.input))
    for order in itertools.count(1):
        client.submit(flow, order, key=str(order))
        time.sleep(0.2)


def check() -> None:
    if wrong := execute("SELECT id FROM parcels WHERE status != ?", SHIPPED):
        sys.exit(f"{len(wrong)} orders are wrong; order {wrong[0][0]} is not shipped")


if __name__ == "__main__":
    {"worker": worker, "load": load, "check": check}[sys.argv[2]]()
