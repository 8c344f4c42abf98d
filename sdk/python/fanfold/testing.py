"""The test kit: a context for calling tasks directly, and a throwaway node."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from ._client import Client
from ._context import Context, StopSignal, running
from ._errors import Error, Unavailable
from ._values import new_id
from ._worker import Worker

__all__ = ["Node", "Recording", "running_worker", "task_context"]


@dataclass
class Recording:
    """What a task has reported through current()."""

    logs: list[str] = field(default_factory=list)
    progress: list[tuple[int, int, str]] = field(default_factory=list)
    attributes: dict[str, str] = field(default_factory=dict)
    views: dict[str, Any] = field(default_factory=dict)
    checkpoint: Any = None  # as plain JSON
    _stop: StopSignal = field(default_factory=StopSignal, repr=False)

    def stop(self, cause: str = "canceled") -> None:
        """Asks the task to stop: canceled, timeout, lost or draining."""
        self._stop.set(cause)


class _Recorder:
    stored = False

    def __init__(self, recording: Recording) -> None:
        self._to = recording

    def progress(self, done: int, total: int, note: str) -> None:
        self._to.progress.append((done, total, note))

    def log(self, level: int, text: str) -> None:
        self._to.logs.append(text)

    def set_attributes(self, texts: dict[str, str]) -> None:
        self._to.attributes = {k: v for k, v in (self._to.attributes | texts).items() if v}

    def publish(self, view: str, doc: bytes) -> None:
        self._to.views[view] = json.loads(doc)

    def save(self, doc: bytes) -> None:
        self._to.checkpoint = json.loads(doc)

    def load(self) -> bytes | None:
        return None if self._to.checkpoint is None else json.dumps(self._to.checkpoint).encode()


@contextlib.contextmanager
def task_context(
    *,
    attempt: int = 1,
    job: str = "",
    headers: Mapping[str, str] | None = None,
    checkpoint: Any = None,
    last_attempt: bool = False,
) -> Iterator[Recording]:
    """Lets tasks that are called in the block use current() and self.request, without a cluster."""
    recording = Recording(checkpoint=checkpoint)
    host = _Recorder(recording)
    token = running.set(
        Context(
            job or new_id(),
            "test",
            "test",
            "test",
            0,
            attempt,
            headers or {},
            host,
            recording._stop,
            _max_attempts=attempt if last_attempt else attempt + 1,
        )
    )
    try:
        yield recording
    finally:
        running.reset(token)


@contextlib.contextmanager
def running_worker(worker: Worker) -> Iterator[Worker]:
    """Runs a worker in a thread during the block, and raises its error afterwards."""
    errors: list[Exception] = []

    def run() -> None:
        try:
            worker.run()
        except Exception as e:
            errors.append(e)

    thread = threading.Thread(target=run, name="fanfold-test-worker", daemon=True)
    thread.start()
    try:
        yield worker
    finally:
        worker.stop()
        thread.join()
        if errors:
            raise errors[0]


class Node:
    """A single-node cluster on free loopback ports, with its data in a temporary directory.

    Use it in a `with` block. The binary is `binary`, FANFOLD_BIN, or `fanfold` on the PATH.
    """

    def __init__(self, binary: str = "") -> None:
        found = shutil.which(binary or os.environ.get("FANFOLD_BIN") or "fanfold")
        if found is None:
            raise Error("the fanfold binary was not found: add it to PATH, or set FANFOLD_BIN")
        self._binary = found
        self._directory = Path(tempfile.mkdtemp(prefix="fanfold-"))
        self._process: subprocess.Popen[bytes] | None = None
        with (
            socket.create_server(("127.0.0.1", 0)) as api,
            socket.create_server(("127.0.0.1", 0)) as raft,
        ):
            self.address, self._raft = (f"127.0.0.1:{s.getsockname()[1]}" for s in (api, raft))

    def __enter__(self) -> Node:
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
        shutil.rmtree(self._directory, ignore_errors=True)

    def client(self, **options: Any) -> Client:
        """A client that ignores the tokens and certificates of the environment."""
        blank: dict[str, Any] = {"token": "", "worker_token": "", "certificates": ""}
        return Client(self.address, **(blank | options))

    def start(self) -> None:
        """Starts the node, or restarts it with its data, and waits until it serves."""
        log = self._directory / "log"
        command = [self._binary, "server", "--id", "test", "--data", str(self._directory / "data")]
        command += ["--api", self.address, "--raft", self._raft]
        environment = {k: v for k, v in os.environ.items() if not k.startswith("FANFOLD_")}
        with log.open("ab") as output:
            self._process = subprocess.Popen(command, stdout=output, stderr=output, env=environment)
        give_up = time.monotonic() + 60
        with self.client(timeout=0.5) as client:
            while self._process.poll() is None and time.monotonic() < give_up:
                with contextlib.suppress(Unavailable):
                    client.queues.list()
                    return
        raise Error(f"the test node did not start:\n{log.read_text(errors='replace')[-2000:]}")

    def kill(self) -> None:
        """Stops the node abruptly, as a crash would."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()
