"""The tasks that the tests run."""

import asyncio
import contextlib
import ctypes
import multiprocessing
import os
import resource
import signal
import subprocess
import sys
import threading
import time
from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal
from pathlib import Path

from fanfold import App, Permanent, Retry, SoftTimeLimitExceeded, Stopped, current

app = App("sample")
events = []
leaked = []
library = {"__name__": "driver"}


@app.hooks.process_start
def started():
    events.append(f"start {os.getpid()}")


@app.hooks.process_stop
def stopping():
    if directory := os.environ.get("STOP_DIRECTORY"):
        Path(directory, f"stopped-{os.getpid()}").touch()


@app.hooks.around_task
def around(context):
    events.append("before")
    try:
        yield
    finally:
        events.append("after")


@dataclass
class Order:
    placed: datetime
    prices: dict[int, Decimal]


@app.task
def add(x: int, y: int = 10) -> int:
    return x + y


@app.task
def mul(x, y):
    return x * y


@app.task
def total(numbers: list[int]) -> int:
    return sum(numbers)


@app.task
def doubled(order: Order) -> Order:
    return Order(order.placed, {k: 2 * v for k, v in order.prices.items()})


@app.task
def where() -> tuple[int, int, list[str]]:
    return os.getpid(), threading.get_native_id(), events


@app.task
def fail(value=None):
    try:
        {}["cause"]
    except KeyError as e:
        raise ValueError("broken\x1b[2J") from e


@app.task(at_most_once=True)
def wire(value=None):
    raise ConnectionResetError


@app.task
def note_error(request, exc, traceback, path: str):
    with open(path, "a") as f:
        print(request.id, request.task, exc.type, "KeyError" in traceback, file=f)


@app.task(bind=True, max_retries=2)
def flaky(self, succeed_at: int) -> int:
    if self.request.retries < succeed_at:
        raise self.retry(exc=OSError(f"try {self.request.retries}"), countdown=0.01)
    return self.request.retries


@app.task(autoretry_for=(OSError,), default_retry_delay=0.01)
def resumes() -> list[Decimal]:
    done = current().saved(list[Decimal]) or []
    current().save([*done, Decimal(current().attempt)], list[Decimal])
    if len(done) < 2:
        raise FileNotFoundError
    return current().saved(list[Decimal])


@app.task
async def later(x: int, seconds: float = 0) -> int:
    current().log("waiting")
    await asyncio.sleep(seconds)
    return x


@app.task(soft_time_limit=0.2)
async def never():
    await asyncio.Event().wait()


@app.task(retry=Retry(first=0.01, crash_limit=2))
def crash(how: str):
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    if how == "segfault":
        ctypes.string_at(0)
    if how == "kill":
        os.kill(os.getpid(), signal.SIGKILL)
    os._exit(3)


@app.task
def crash_without_retries(how: str):
    crash(how)


@app.task(retry=Retry(attempts=2, first=0.01))
def crash_with_one_retry(how: str):
    crash(how)


@app.task
def hold_gil(seconds: int) -> int:
    ctypes.PyDLL(None).sleep(seconds)
    return current().attempt


@app.task(soft_time_limit=2)
def soft() -> str:
    try:
        time.sleep(600)
    except SoftTimeLimitExceeded as e:
        return e.cause
    return "slept"


@app.task(soft_time_limit=0.3, time_limit=0.6)
def hard():
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    time.sleep(600)


@app.task
def stubborn(path: Path):
    child = subprocess.Popen(["sleep", "600"])
    while True:
        try:
            path.write_text(f"{os.getpid()} {child.pid}")  # the test may cancel right after this
            time.sleep(600)
        except Stopped:
            path.with_suffix(".interrupted").touch()


@app.task
def gated(path: Path) -> int:
    with path.open("a") as f:
        f.write("x")
    while not path.with_suffix(".go").exists():
        time.sleep(0.01)
    return len(path.read_text())


@app.task
def objects(path: Path):
    path.touch()
    try:
        current().sleep(600)
    except Stopped:
        raise Permanent("half done") from None


@app.task
def leak(megabytes: int) -> int:
    leaked.append(b"x" * (megabytes << 20))
    return os.getpid()


@app.task
def forks() -> list[int]:
    with multiprocessing.Pool(2) as pool:
        values = pool.map(total, [[1], [1, 2]])
        pool.apply_async(time.sleep, (600,))
    process = multiprocessing.Process(target=time.sleep, args=(600,))
    process.start()
    process.terminate()
    process.join()
    return [*values, process.exitcode, subprocess.run(["sh", "-c", "kill $$"]).returncode]


@app.task(queue="mail", max_retries=0, priority=1)
def mail(to: str) -> str:
    return to


@app.task
def dies_once() -> int:
    if current().attempt == 1:
        os.kill(os.getpid(), signal.SIGKILL)
    return current().attempt


@app.task(bind=True, max_retries=2, default_retry_delay=0.01)
def dies_on_its_last_attempt(self, path: Path) -> int:
    if self.request.retries < 2:
        raise self.retry()
    if not path.exists():
        path.touch()
        os.kill(os.getpid(), signal.SIGKILL)
    return self.request.retries


@app.task(bind=True, max_retries=1, default_retry_delay=0.01, autoretry_for=(ValueError,))
def dies_before_its_retry(self, explicit: bool) -> tuple[int, int]:
    if current().attempt == 1:
        os.kill(os.getpid(), signal.SIGKILL)
    if current().attempt == 2:
        raise self.retry() if explicit else ValueError
    return current().attempt, self.request.retries


@app.task
def outlives_its_worker(path: Path) -> int:
    if not path.exists():
        path.touch()
        time.sleep(600)
    return current().attempt


@app.task(soft_time_limit=600)
def report(path: Path, catches: str) -> str:
    path.touch()
    try:
        time.sleep(600)
    except {"stopped": Stopped, "limit": SoftTimeLimitExceeded, "all": Exception}[catches]:
        return "timed out"
    return "complete"


@app.task
async def swallows(path: Path) -> str:
    path.touch()
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.sleep(600)
    return "complete"


@app.task
def prints(path: Path):
    print("a line")
    while not path.exists():
        time.sleep(0.01)
    print("no newline", end="")


@app.task
async def exits(how: str):
    async def parse():
        sys.exit(2)

    if how == "stop":
        asyncio.get_running_loop().stop()
        await asyncio.sleep(0.01)
    if how == "forgotten":
        leaked.append(asyncio.create_task(parse()))
        await asyncio.sleep(600)
    await (asyncio.gather(parse()) if how == "gather" else parse())


@app.task
async def leaves(path: Path, how: str) -> int:
    async def leftover():
        while True:
            try:
                await asyncio.sleep(600)
            except asyncio.CancelledError:
                path.write_text(current().job)
                if how != "stubborn":
                    raise

    async def fails():
        raise ValueError

    leaked.append(asyncio.create_task(leftover()))
    library["timer"] = asyncio.get_running_loop().call_later(600, path.unlink)
    await (asyncio.gather(fails()) if how == "fail" else asyncio.sleep(0))
    return os.getpid()


@app.task
async def shares() -> bool:
    """Whether a coroutine that a library started during an earlier job still runs."""
    assert "timer" not in library or library["timer"].cancelled()
    if not library.get("reader"):
        source = "import asyncio; reader = asyncio.create_task(asyncio.sleep(600))"
        exec(compile(source, "/lib/site-packages/driver.py", "exec"), library)
    return not library["reader"].done()


@app.task
def record(value, path: Path) -> str:
    with path.open("a") as f:
        print(value, file=f)
    return "recorded"


@app.task
def after_file(path: Path, value: int) -> int:
    while not path.exists():
        time.sleep(0.01)
    return value


@app.task
def inverse(x: int) -> Decimal:
    return Decimal(10 // x)


@app.task
def price() -> Decimal:
    return Decimal("2.50")


@app.task
def age() -> timedelta:
    return timedelta(seconds=1)


@app.task
def same_price(p: Decimal) -> Decimal:
    return p


@app.task
def spread(*args):
    return args


@app.task
def note_id(job_id):
    events.append(f"failed {job_id}")


@app.task(bind=True, dont_autoretry_for=(KeyError,), autoretry_for=(LookupError,))
def insists(self, countdown: float) -> int:
    if self.request.retries == 0:
        raise self.retry(exc=KeyError(), countdown=countdown)
    if countdown == 0:
        raise KeyError
    return len(self.request.headers)


@app.task
def submits(size: int) -> int:
    current().save(size)
    current().publish("size", size)
    return len(mul.delay("x", current().saved()).get(60))
