# Celery peer on Redis (broker and result backend): delay(), group, chain, chord.
# The worker is a separate process pool (prefork, one process per core, prefetch 32 each
# = 64 outstanding); the client is this process.
import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from itertools import pairwise
from typing import Any

from celery import chain, chord, group
from tasks import app, mapper, noop, reduce, step

HERE = os.path.dirname(os.path.abspath(__file__))
STEPS = 10
POOL, CONC = (
    os.environ.get("CELERY_POOL", "prefork"),
    int(os.environ.get("CELERY_CONC", str(os.cpu_count() or 2))),
)


def r3(x: float) -> float:
    return round(x, 3)


def pct(a: list[float], q: float) -> float:
    a = sorted(a)
    return r3(a[min(len(a) - 1, int(q * len(a)))]) if a else -1


def payload(**t: Any) -> dict[str, Any]:
    t["ts"] = time.time()
    n = 200 - len(json.dumps(t)) - 10
    return dict(t, pad="x" * max(n, 0))


def worker() -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        [
            sys.executable,
            "-m",
            "celery",
            "-A",
            "tasks",
            "worker",
            "-P",
            POOL,
            "-c",
            str(CONC),
            "--without-gossip",
            "--without-mingle",
            "--without-heartbeat",
            "-l",
            "ERROR",
        ],
        cwd=HERE,
        stdout=sys.stderr,
        stderr=sys.stderr,
        env=dict(os.environ, PYTHONDONTWRITEBYTECODE="1", C_FORCE_ROOT="1"),
    )


def ready() -> None:
    noop.delay(payload(kind="warm")).get(timeout=30)


def stop(p: subprocess.Popen[bytes]) -> None:
    p.send_signal(signal.SIGTERM)
    try:
        p.wait(8)
    except subprocess.TimeoutExpired:
        p.send_signal(signal.SIGQUIT)
        try:
            p.wait(5)
        except subprocess.TimeoutExpired:
            p.kill()


def pool(c: int, n: int, limit: float, f: Callable[[int], object]) -> tuple[int, int, float]:
    lock, st = threading.Lock(), {"i": 0, "ok": 0, "bad": 0}
    t0 = time.time()

    def go() -> None:
        while time.time() - t0 < limit:
            with lock:
                i = st["i"]
                st["i"] += 1
            if i >= n:
                return
            try:
                f(i)
                with lock:
                    st["ok"] += 1
            except Exception as e:
                st["bad"] += 1
                if st["bad"] < 4:
                    print(repr(e), file=sys.stderr)

    ts = [threading.Thread(target=go) for _ in range(c)]
    for t in ts:
        t.start()
    for t in ts:
        t.join()
    return st["ok"], st["bad"], time.time() - t0


def W1() -> dict[str, Any]:
    def f(i: int) -> None:
        noop.apply_async((payload(id=i, kind="noop"),))

    pool(64, 200, 2, f)
    ok, bad, s = pool(64, 10**9, 10, f)
    # one thread is often faster under the interpreter lock
    ok1, _, s1 = pool(1, 10**9, 6, f)
    t0, n = time.time(), 0
    while time.time() - t0 < 8:
        group([noop.s(payload(id=i, kind="noop")) for i in range(1000)]).apply_async()
        n += 1000
    return dict(
        enqueue_per_s=r3(ok / s),
        errors=bad,
        enqueue_1_thread_per_s=r3(ok1 / s1),
        bulk_per_s=r3(n / (time.time() - t0)),
        bulk="group of 1000",
    )


def W2() -> dict[str, Any]:
    n, _, pre = pool(
        8, 20000, 60, lambda i: noop.apply_async((payload(id=i, kind="noop"),), task_id=f"d{i}")
    )
    r = app.backend.client
    t0 = time.time()
    w = worker()
    first = None
    while time.time() - t0 < 80:
        k = r.dbsize()
        if first is None and k > 4:
            first = time.time()
        if k >= n and r.exists(f"celery-task-meta-d{n - 1}") and r.llen("celery") == 0:
            break
        time.sleep(0.02)
    s = time.time() - (first or t0)
    k = len(r.keys("celery-task-meta-*"))
    stop(w)
    return dict(
        n=n,
        completed=k,
        drain_s=r3(s),
        drain_per_s=r3(k / s),
        start_s=r3((first or t0) - t0),
        preload_s=r3(pre),
        note="from the first result (start of the worker processes left out)",
    )


def W3() -> dict[str, Any]:
    w = worker()
    ready()
    obs, sig, end = [], [], time.time() + 25
    for i in range(500):
        if time.time() > end:
            break
        t0 = time.time()
        x = noop.apply_async((payload(id=i, kind="noop"),)).get(timeout=30)
        obs.append((time.time() - t0) * 1000)
        sig.append((x["t"] - t0) * 1000)
    n, rate, res = 2400, 200, []
    t0 = time.time()
    for i in range(n):
        d = t0 + i / rate - time.time()
        if d > 0:
            time.sleep(d)
        t = time.time()
        res.append((t, noop.apply_async((payload(id=i, kind="noop"),))))
    took = time.time() - t0
    latencies = []
    for t, a in res:
        try:
            latencies.append((a.get(timeout=10)["t"] - t) * 1000)
        except Exception as e:
            print(repr(e), file=sys.stderr)
            break
    stop(w)
    return dict(
        closed_n=len(obs),
        closed_p50_ms=pct(obs, 0.5),
        closed_p99_ms=pct(obs, 0.99),
        handler_p50_ms=pct(sig, 0.5),
        handler_p99_ms=pct(sig, 0.99),
        open200_n=len(latencies),
        open200_p50_ms=pct(latencies, 0.5),
        open200_p99_ms=pct(latencies, 0.99),
        open200_took_s=r3(took),
        observe="AsyncResult.get (Redis pub/sub)",
    )


def W4() -> dict[str, Any]:
    w = worker()
    ready()

    def mk() -> Any:
        return chain(step.s(None), *[step.s() for _ in range(STEPS - 1)])

    mk().apply_async().get(timeout=30)
    t0 = time.time()
    rs = [mk().apply_async() for _ in range(200)]
    done, g = 0, []
    for a in rs:
        try:
            at = a.get(timeout=max(1, 70 - (time.time() - t0)))
            done += 1
            g += [(y - x) * 1000 for x, y in pairwise(at)]
        except Exception as e:
            print(repr(e), file=sys.stderr)
    s = time.time() - t0
    one = []
    for _ in range(20):
        t = time.time()
        mk().apply_async().get(timeout=30)
        one.append((time.time() - t) * 1000 / STEPS)
    stop(w)
    return dict(
        chains=done,
        total_s=r3(s),
        steps_per_s=r3(done * STEPS / s),
        step_p50_ms=pct(g, 0.5),
        step_p99_ms=pct(g, 0.99),
        single_ms_per_step=pct(one, 0.5),
        single_n=len(one),
        how="chain()",
    )


def W5() -> dict[str, Any]:
    w = worker()
    ready()

    def one(n: int, limit: float) -> tuple[float, bool]:
        t0 = time.time()
        x = (
            chord((mapper.s(payload(kind="map", step=i)) for i in range(n)), reduce.s())
            .apply_async()
            .get(timeout=limit)
        )
        return time.time() - t0, x == n

    rs, big, ok, err = [], -1, False, None
    for _ in range(5):
        s, good = one(1000, 30)
        if good:
            rs.append(s)
    try:
        big, ok = one(10000, 80)
    except Exception as e:
        err = repr(e)
    stop(w)
    return dict(
        rounds=len(rs),
        round1000_s_p50=pct(rs, 0.5),
        round1000_s_best=pct(rs, 0),
        round10000_s=r3(big),
        round10000_ok=ok,
        error=err,
        how="chord()",
    )


w = sys.argv[1]
m = {"W1": W1, "W2": W2, "W3": W3, "W4": W4, "W5": W5}[w]()
concurrency = f"{POOL}, {CONC} processes, prefetch {app.conf.worker_prefetch_multiplier} each"
print(json.dumps(dict(workload=w, concurrency=concurrency, **m)), flush=True)
os._exit(0)
