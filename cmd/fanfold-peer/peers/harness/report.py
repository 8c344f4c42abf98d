"""Formats results as a Markdown table."""

import os
import statistics
from collections.abc import Callable
from typing import NamedTuple

from .measure import Result

WORKLOADS = [f"W{n}" for n in range(1, 14)]


class Column(NamedTuple):
    heading: str
    workload: str
    metric: str
    # Whether the run finished its work. The time of one that gave up would flatter the system.
    complete: Callable[[Result], bool] = lambda _: True


def sustains_pace(result: Result) -> bool:
    """Near its maximum rate, a system's latency mostly shows the wait in its queues."""
    return bool(result["workflows_per_s"] >= 2 * result["paced_per_s"])


def workflow_columns(name: str, workload: str, rate: float) -> list[Column]:
    return [
        Column(f"{name}, workflows/s", workload, "workflows_per_s"),
        Column(f"at {rate}/s, p50 ms", workload, "paced_p50_ms", sustains_pace),
    ]


COLUMNS = [
    Column("single submissions/s", "W1", "enqueue_per_s"),
    Column("bulk submissions/s", "W1", "bulk_per_s"),
    Column("tasks drained/s", "W2", "drain_per_s"),
    Column("one task, p50 ms", "W3", "closed_p50_ms"),
    Column("at 200/s, p50 ms", "W3", "open200_p50_ms"),
    Column("chain, ms/step", "W4", "single_ms_per_step"),
    Column("200 chains, s", "W4", "total_s", lambda r: r.get("chains") == 200),
    Column("map-reduce of 1,000, s", "W5", "round1000_s_p50"),
    Column("map-reduce of 10,000, s", "W5", "round10000_s", lambda r: bool(r.get("round10000_ok"))),
    Column("recorded steps/s", "W6", "recorded_steps_per_s", lambda r: r.get("failed") == 0),
    Column("recorded step, ms", "W6", "recorded_step_ms"),
    Column("sustained tasks/s", "W7", "sustained_per_s", lambda r: r["completed"] == r["n"]),
    Column("one shared client, jobs/s", "W8", "steady_per_s"),
    Column("fleet, jobs/s", "W9", "fleet_per_s"),
    *workflow_columns("5 steps", "W10", rate=20),
    *workflow_columns("5 calls", "W11", rate=5),
    *workflow_columns("fan-out to 100", "W12", rate=0.5),
    Column("5 calls with 1 ms between machines, at 5/s, p50 ms", "W13", "paced_p50_ms"),
    *(Column(f"{w} fsyncs", w, "fsyncs") for w in WORKLOADS),
]


def cell(column: Column, results: list[Result]) -> str:
    runs = [r for r in results if r["workload"] == column.workload]
    values = [
        r[column.metric] for r in runs if r.get(column.metric, -1) >= 0 and column.complete(r)
    ]
    if not values and column.complete is sustains_pace and any(column.metric in r for r in runs):
        return "overloaded"
    if not values:
        return "failed" if any(r.get("error") or column.metric in r for r in runs) else "n/a"
    median = statistics.median(values)
    text = f"{median:,.0f}" if median >= 100 else f"{median:.3g}"
    return text if len(values) == len(runs) else f"{text} ({len(values)} of {len(runs)} runs)"


def report(results: list[Result]) -> str:
    rows: dict[str, list[Result]] = {}
    for result in results:
        rows.setdefault(f"{result['system']}:{result['setting']}", []).append(result)
    columns = [
        c for c in COLUMNS if any(r["workload"] == c.workload and c.metric in r for r in results)
    ]
    lines = [
        "| | " + " | ".join(c.heading for c in columns) + " |",
        "|---" * (len(columns) + 1) + "|",
    ]
    for name, runs in rows.items():
        lines.append(f"| {name} | " + " | ".join(cell(c, runs) for c in columns) + " |")
    lines += ["", f"Medians of the runs, on {os.cpu_count()} CPUs."]
    if syncs := [r["fdatasync_ms"] for r in results if "fdatasync_ms" in r]:
        lines[-1] += f" fdatasync took {min(syncs)} to {max(syncs)} ms."
    lines.append("")
    lines += [
        f"- {name}: {runs[0]['description']} ({runs[0]['versions']})" for name, runs in rows.items()
    ]
    return "\n".join(lines)
