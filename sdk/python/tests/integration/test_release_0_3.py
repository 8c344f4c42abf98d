"""Runs a program for release 0.3, with its client and its worker in separate processes."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from fanfold import JobFailed

PROGRAM = Path(__file__).with_name("release_0_3.py")
RESULTS = [2, 1, "You owe 9.50", ["a", "b"], "a", ["a", ""], "click", "a"]
SENDER_WARNINGS = [
    "count: results",
    "ship: order",
    "mail: amount",
    "store: uploads.loaded",
    "greet: user.password",
    "admit: ticket.serial",
]


@pytest.mark.parametrize(
    ("flags", "prefix"),
    [([], r".*release_0_3\.py:\d+: ValueWarning: "), (["-W", "error::UserWarning"], "")],
)
def test_values_pass_with_one_warning(start_worker, fanfold_node, fanfold_client, flags, prefix):
    worker = start_worker("-c", "1", module=PROGRAM.stem)
    command = [sys.executable, *flags, PROGRAM, fanfold_node.address, fanfold_client.namespace]
    client = subprocess.run(command, capture_output=True, text=True)
    assert client.returncode == 0, client.stderr
    assert json.loads(client.stdout) == [RESULTS, RESULTS, [0, 1]]
    assert re.findall(rf"(?m)^{prefix}(\w+: [^:]+):", client.stderr) == SENDER_WARNINGS
    assert "exclude=True" not in client.stderr
    places = re.findall(r"ValueWarning: (\w+: [^:]+):", worker.log.read_text())
    assert places == ["fetch: the result.loaded", "track: event"]


@pytest.mark.parametrize("pool", ["processes", "threads"])
def test_a_filter_makes_a_worker_reject_values(start_worker, fanfold_client, pool):
    start_worker("-c", "1", "-P", pool, module=PROGRAM.stem, STRICT="1")
    for _ in range(2):
        with pytest.raises(JobFailed, match="'userId' is not read as the field 'user_id'"):
            fanfold_client.submit("track", {"kind": "click", "userId": 7}).get(60)
        with pytest.raises(JobFailed, match=r"fetch: the result\.loaded"):
            fanfold_client.submit("fetch", "a").get(60)


def test_the_upgrade_guide_restores_old_behavior(start_worker, fanfold_client, tmp_path):
    start_worker("-c", "1", module=PROGRAM.stem)
    assert [fanfold_client.submit("double", n).get(60) for n in (1, 2)] == [2, 4]
    assert fanfold_client.submit("connect").get(60) == 2
    with pytest.raises(JobFailed):
        fanfold_client.submit("charge", str(tmp_path / "charges")).get(60)
    assert (tmp_path / "charges").read_text() == "x"
