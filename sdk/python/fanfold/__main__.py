"""The command line: python -m fanfold worker MODULE."""

from __future__ import annotations

import argparse
import logging
import os
import re
import sys

from ._discover import discover
from ._errors import Error
from ._worker import Worker


def _size(text: str) -> int:
    match = re.fullmatch(r"(\d+) ?(?:([KMG])I?B?)?", text.upper())
    if not match:
        raise argparse.ArgumentTypeError(f"{text!r} is not a size such as 500MB")
    return int(match[1]) << {"M": 20, "G": 30}.get(
        match[2], 10
    )  # a bare number is KiB, as in Celery


def _queues(text: str) -> list[str] | dict[str, int]:
    parts = [part.strip().partition("=") for part in text.split(",")]
    if not any(equals for _, equals, _ in parts):
        return [queue for queue, _, _ in parts]
    if not all(slots.isdecimal() for _, _, slots in parts):
        raise argparse.ArgumentTypeError("give slots to every queue, as in a=4,b=1, or to none")
    return {queue: int(slots) for queue, _, slots in parts}


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m fanfold")
    worker = parser.add_subparsers(dest="command", required=True).add_parser(
        "worker", help="run tasks"
    )
    add = worker.add_argument
    add("modules", nargs="+", metavar="MODULE", help="module or package with tasks, or MODULE:APP")
    pool = "processes" if hasattr(os, "fork") else "threads"
    add(
        "-P",
        "--pool",
        choices=("processes", "threads", "asyncio"),
        default=pool,
        help=f"default: {pool}",
    )
    add(
        "-c",
        "--concurrency",
        type=int,
        metavar="N",
        help="default: CPUs, 8 threads or 100 coroutines",
    )
    add(
        "-Q",
        "--queues",
        type=_queues,
        help="a,b to share the slots, or a=4,b=1; default: those of all tasks",
    )
    add(
        "--max-tasks-per-child",
        type=int,
        default=0,
        metavar="N",
        help="replace a process after N tasks",
    )
    add(
        "--max-memory-per-child",
        type=_size,
        default=0,
        metavar="SIZE",
        help="replace a process above this, such as 500MB",
    )
    add(
        "--kill-after",
        type=float,
        default=10,
        metavar="SECONDS",
        help="from interrupting a task to killing it; default: 10",
    )
    add("--drain", type=float, default=25, metavar="SECONDS", help="shutdown period; default: 25")
    add("--lease", type=float, default=15, metavar="SECONDS", help="lease duration; default: 15")
    add("--exit-when-stuck", action="store_true", help="exit if no thread obeys its timeout")
    add("--address", help="nodes to connect to; default: the app's, or FANFOLD_ADDR")
    add("--namespace", help="default: the app's")
    add("-n", "--name", default="", help="worker name; default: host and process ID")
    add("--worker-version", default="", metavar="VERSION", help="for jobs that are pinned to it")
    add(
        "-l",
        "--loglevel",
        type=str.upper,
        choices=("DEBUG", "INFO", "WARNING", "ERROR"),
        default="INFO",
    )
    return parser


def main() -> int:
    args = _parser().parse_args()
    try:
        app, tasks = discover(args.modules)
        # After the imports, so that the application's own logging configuration wins.
        logging.basicConfig(
            level=args.loglevel, format="%(asctime)s %(levelname)s %(name)s: %(message)s"
        )
        log = logging.getLogger("fanfold")
        log.disabled = False  # dictConfig disables the loggers that it does not name
        given = {"addresses": args.address, "namespace": args.namespace}
        if overrides := {option: value for option, value in given.items() if value is not None}:
            app.configure(**overrides)
        worker = Worker(
            app.client,
            tasks,
            pool=args.pool,
            slots=args.queues,
            concurrency=args.concurrency,
            hooks=app.hooks,
            max_tasks_per_child=args.max_tasks_per_child,
            max_memory_per_child=args.max_memory_per_child,
            kill_after=args.kill_after,
            exit_when_stuck=args.exit_when_stuck,
            drain=args.drain,
            lease=args.lease,
            worker_name=args.name,
            version=args.worker_version,
        )
        log.info("tasks: %s", ", ".join(sorted({task.name for task in tasks})))
        worker.run()
    except Error as e:
        print(f"fanfold: {e}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
