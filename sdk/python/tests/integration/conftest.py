"""These tests need pytest and the fanfold binary (FANFOLD_BIN). .ci/python runs them."""

import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from fanfold import App
from fanfold._app import apps

pytest_plugins = ["fanfold.pytest_plugin"]

HERE = Path(__file__).parent


@pytest.fixture
def fanfold_app():
    import sample

    return sample.app


@pytest.fixture
def new_app(fanfold_client):
    before = list(apps)

    def make():
        app = App()
        app._client = fanfold_client
        return app

    yield make
    apps[:] = before


@pytest.fixture
def eventually():
    def wait(condition):
        give_up = time.monotonic() + 60
        while not (value := condition()):
            assert time.monotonic() < give_up, "the condition never held"
            time.sleep(0.02)
        return value

    return wait


@pytest.fixture
def start_worker(fanfold_node, fanfold_client, tmp_path):
    """Starts `python -m fanfold worker`. The process's `log` is the path of its output."""
    started = []

    def start(*flags, module="sample", cwd=HERE, **environment):
        command = [sys.executable, "-m", "fanfold", "worker", module, *flags]
        command += ["--address", fanfold_node.address, "--namespace", fanfold_client.namespace]
        log = tmp_path / f"worker{len(started)}.log"
        with log.open("w") as output:
            process = subprocess.Popen(
                command, cwd=cwd, stdout=output, stderr=output, env=os.environ | environment
            )
        process.log = log
        started.append(process)
        return process

    yield start
    for process in started:
        process.kill()
        process.wait()
        print(process.log.read_text())
