"""Runs one workload on one system."""

import contextlib
import datetime
import json
import os
import resource
import signal
import statistics
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any

from .servers import DELAYED_WORKLOAD, Servers, kill_group
from .systems import System

TIMEOUT_SECONDS = 240

# What a client program prints, with the conditions of the measurement.
Result = dict[str, Any]


def fdatasync_ms(directory: Path) -> float:
    """Returns the median time of a small synced append, which bounds every system's latency."""
    times = []
    with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
        for _ in range(60):
            file.write(b"x" * 300)
            start = time.perf_counter()
            os.fdatasync(file.fileno())
            times.append(time.perf_counter() - start)
    return round(statistics.median(times) * 1000, 3)


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(system: System, setting: str, workload: str, pin: bool, count_fsyncs: bool) -> Result:
    with contextlib.closing(Servers(count_fsyncs, delayed=workload == DELAYED_WORKLOAD)) as servers:
        env = system.start(servers, setting, workload)
        result: Result = {
            "date": datetime.datetime.now().isoformat(timespec="seconds"),
            "pinned": pin,
            "load": round(os.getloadavg()[0], 2),
            "fdatasync_ms": fdatasync_ms(servers.dir),
        }
        fsyncs, server_cpu = servers.fsyncs(), servers.cpu_seconds()
        start, client_cpu = time.monotonic(), children_cpu_seconds()
        client = subprocess.Popen(
            [*(["taskset", "-c", "0"] if pin else []), *system.client(), workload],
            cwd=servers.dir,
            env=os.environ | env,
            stdout=subprocess.PIPE,
            start_new_session=True,
        )
        try:
            printed = client.communicate(timeout=TIMEOUT_SECONDS)[0].splitlines()
            lines = [line for line in printed if line.startswith(b"{")]
            result |= (
                json.loads(lines[-1]) if lines else {"error": f"exit code {client.returncode}"}
            )
        except subprocess.TimeoutExpired:
            result["error"] = f"stopped after {TIMEOUT_SECONDS} s"
        finally:
            kill_group(client, signal.SIGKILL)  # with the workers that it has started
            client.wait()
        result["wall_s"] = round(time.monotonic() - start, 2)
        result["server_cpu_s"] = round(servers.cpu_seconds() - server_cpu, 2)
        result["client_cpu_s"] = round(children_cpu_seconds() - client_cpu, 2)
        if count_fsyncs:
            result["fsyncs"] = servers.fsyncs() - fsyncs
        return result
