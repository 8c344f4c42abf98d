"""Behavior that needs the cluster's part of release 0.3."""

import pytest
import sample

from fanfold import Invalid, JobFailed


@pytest.fixture(autouse=True)
def recent_node(fanfold_client):
    job = {"options": {"no_defaults": ["timeout_ms"]}}
    try:
        fanfold_client.call("SubmitJobs", {"jobs": [job]})
    except Invalid as e:
        if "unknown field" in str(e):
            pytest.skip("the node predates announced defaults")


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
