"""Long runs with other programs. `.ci/python nightly` runs them."""

import contextlib
import os
import socket
import subprocess
import time
from pathlib import Path

import pytest
import redis


@pytest.fixture
def ports():
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(7)]
        return [s.getsockname()[1] for s in sockets]


@pytest.fixture
def start(tmp_path):
    started = []
    path = os.pathsep.join([str(Path(__file__).parent), os.environ.get("PYTHONPATH", "")])

    def run(*command, **environment):
        environment = os.environ | {"PYTHONPATH": path} | environment
        started.append(subprocess.Popen([str(c) for c in command], cwd=tmp_path, env=environment))
        return started[-1]

    yield run
    for process in reversed(started):
        process.terminate()
        try:
            process.wait(30)
        except subprocess.TimeoutExpired:
            process.kill()


@pytest.fixture
def start_redis(start, ports):
    """Starts a Redis server. The process's `url` is its address."""

    def run(*flags):
        address = "--bind", "127.0.0.1", "--port", ports[0]
        server = start("redis-server", *address, "--save", "", "--loglevel", "warning", *flags)
        server.url = f"redis://127.0.0.1:{ports[0]}/0"
        for _ in range(600):
            with contextlib.suppress(redis.ConnectionError):
                redis.Redis.from_url(server.url).ping()
                return server
            time.sleep(0.1)
        pytest.fail("Redis does not start")

    return run
