"""What depends on the version of Python. .ci/python also runs this file with the newest one."""

import gc
import subprocess
import sys

import pytest
from plain import task

from fanfold import Worker
from fanfold.testing import running_worker

LATE_HINTS = """
from dataclasses import dataclass
from typing import TYPE_CHECKING

from fanfold import App

if TYPE_CHECKING:
    from fanfold import Task

app = App()

@app.task(bind=True)
def total(self: Task, first: Order, others: list[Order]) -> Order | None:
    return Order(first.cents + sum(order.cents for order in others))

@dataclass
class Order:
    cents: int

assert total.apply((Order(1), [Order(2)])).get() == Order(3)
"""


def test_a_hint_may_name_what_is_not_defined_yet(tmp_path):
    future = "from __future__ import annotations" if sys.version_info < (3, 14) else ""
    module = tmp_path / "orders.py"
    module.write_text(future + LATE_HINTS)
    subprocess.run([sys.executable, "-W", "error", module], check=True)


@pytest.mark.filterwarnings("error::pytest.PytestUnraisableExceptionWarning")
def test_a_stopped_worker_leaves_nothing_to_finalizers(fanfold_client):
    @task("text")
    def text(length):
        return "x" * length

    with running_worker(Worker(fanfold_client, [text])):
        assert len(fanfold_client.submit(text, 300_000).result(60)) == 300_000
    gc.collect()


@pytest.mark.parametrize("pool", ["processes", "threads", "asyncio"])
def test_a_shutdown_prints_no_traceback(pool, start_worker, fanfold_client, tmp_path):
    (tmp_path / "texts.py").write_text(
        "from fanfold import App\n"
        "app = App()\n"
        "@app.task(name='text')\n"
        "async def text(length: int) -> str: return 'x' * length\n"
    )
    worker = start_worker("--pool", pool, "-c", "1", module="texts", cwd=tmp_path)
    assert len(fanfold_client.submit(task("text")(str), 300_000).result(60)) == 300_000
    worker.terminate()
    assert worker.wait(60) == 0
    assert "Traceback" not in worker.log.read_text()
    assert "Exception ignored" not in worker.log.read_text()
