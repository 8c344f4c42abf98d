"""Runs tasks that were written for release 0.3, in a worker process."""

from pathlib import Path

import pytest

from fanfold import JobFailed

PROGRAM = Path(__file__).with_name("release_0_3.py")


@pytest.mark.parametrize("pool", ["processes", "threads"])
def test_a_worker_rejects_changed_values(start_worker, fanfold_client, pool):
    start_worker("-c", "1", "-P", pool, module=PROGRAM.stem)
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
