"""The command line."""

import argparse
import itertools
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

from .install import PEERS, apt, go_build
from .measure import Result, measure
from .report import WORKLOADS, report
from .servers import DELAYED_WORKLOAD
from .systems import SYSTEMS, System

# The workloads that not every system's client has.
ONLY_FOR = {
    "W6": {"fanfold", "dbos", "restate"},
    "W7": {"fanfold", "bullmq", "sidekiq", "river", "temporal"},
    "W8": {"fanfold", "bullmq", "sidekiq", "river"},
    "W9": {"fanfold", "asynq", "river"},
    "W10": {"fanfold", "dbos", "restate", "temporal"},
    "W11": {"fanfold", "dbos", "restate", "temporal"},
    "W12": {"fanfold", "dbos", "restate", "temporal"},
    "W13": {"fanfold", "dbos", "restate", "temporal"},
}
FAILURES = (OSError, RuntimeError, subprocess.SubprocessError)


def parser() -> argparse.ArgumentParser:
    p = argparse.ArgumentParser(
        description="Installs other task systems, measures them beside Fanfold and prints a table."
    )
    p.add_argument(
        "names",
        nargs="*",
        metavar="SYSTEM[:SETTING] | WORKLOAD",
        help="default: all systems, and the workloads W1 to W13; Fanfold always runs",
    )
    p.add_argument("--runs", type=int, default=2, help="runs of each workload (default: 2)")
    p.add_argument("--out", type=Path, help="append every result to this JSON Lines file")
    p.add_argument(
        "--report", type=Path, metavar="FILE", help="only print the table of such a file"
    )
    p.add_argument("--list", action="store_true", help="only list the systems and their settings")
    p.add_argument("--install", action="store_true", help="only install and build")
    p.add_argument("--pin", action="store_true", help="keep each client program on the first CPU")
    p.add_argument("--fsync", action="store_true", help="count fsyncs with strace; spoils timings")
    return p


def select(names: list[str]) -> list[tuple[System, str]]:
    names = names or list(SYSTEMS)
    if not any(name.partition(":")[0] == "fanfold" for name in names):
        names = ["fanfold", *names]
    selected = []
    for name in names:
        system_name, _, setting = name.partition(":")
        system = SYSTEMS.get(system_name)
        if system is None or (setting and setting not in system.all_settings):
            sys.exit(f"unknown system, setting or workload {name!r}: see --list")
        selected += [(system, s) for s in ([setting] if setting else system.settings)]
    return selected


def main() -> int:
    args = parser().parse_intermixed_args()
    if args.list:
        for system in SYSTEMS.values():
            for setting, description in system.all_settings.items():
                note = "" if setting in system.settings else " (only on request)"
                print(f"{system.name + ':' + setting:20} {description}{note}")
        return 0
    if args.report:
        print(report([json.loads(line) for line in args.report.read_text().splitlines()]))
        return 0
    workloads = [name for name in args.names if name in WORKLOADS] or WORKLOADS
    selected = select([name for name in args.names if name not in WORKLOADS])
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers are stopped
    # Some servers link cloud SDKs or report usage. They must talk to nobody but the client.
    os.environ.update(CGO_ENABLED="0", AWS_EC2_METADATA_DISABLED="true", DO_NOT_TRACK="1")
    os.environ.update(TEMPORAL_VERSION_CHECK_DISABLED="1")
    if args.fsync:
        apt("strace")
    if DELAYED_WORKLOAD in workloads:
        go_build(PEERS / "relay", "relay")

    failed = False
    versions = {}
    for system in dict.fromkeys(system for system, _ in selected):
        try:
            versions[system] = system.install()
        except FAILURES as error:
            print(f"cannot install {system.name}: {error}", file=sys.stderr)
            failed = True
    if args.install:
        return int(failed)

    results = []
    # The systems take turns, so that a change in the machine's speed affects them alike.
    for workload, run, (system, setting) in itertools.product(
        workloads, range(args.runs), selected
    ):
        if system not in versions or system.name not in ONLY_FOR.get(workload, SYSTEMS):
            continue
        result: Result = {"system": system.name, "setting": setting, "workload": workload}
        try:
            result |= measure(system, setting, workload, args.pin, args.fsync)
        except FAILURES as error:
            result["error"] = str(error)
        result |= {"run": run + 1, "description": system.all_settings[setting]}
        result["versions"] = versions[system]
        failed = failed or bool(result.get("error"))
        results.append(result)
        print(json.dumps(result), file=sys.stderr, flush=True)
        if args.out:
            with args.out.open("a") as out:
                print(json.dumps(result), file=out)
    print(report(results))
    return int(failed)
