"""Behavior that the cluster and the SDK provide together."""

import pytest
import sample

from fanfold import JobFailed


def test_declared_options_apply_to_a_job_submitted_by_name(fanfold_worker, fanfold_client):
    assert sample.add.delay(1).get(60) == 11  # the worker has connected
    with pytest.raises(JobFailed, match="timeout"):
        fanfold_client.submit("sample.never").get(60)


def test_a_task_that_kills_a_threaded_worker_dies_alone(start_worker, eventually):
    poison = sample.crash.delay("exit")
    healthy = [sample.later.delay(i, 0.5) for i in range(7)]
    workers = [start_worker("-P", "threads")]

    def supervised():
        if workers[-1].poll() is not None:
            workers.append(start_worker("-P", "threads"))
        return all(job.ready() for job in [poison, *healthy])

    eventually(supervised)
    assert (poison.state, [job.get(0) for job in healthy]) == ("FAILURE", list(range(7)))
