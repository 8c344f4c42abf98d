"""Which failures of a Python task count as rejections, and so are not compensated."""

import pytest

from fanfold import JobFailed, Permanent, Worker, Workflow, task
from fanfold.testing import running_worker


@pytest.mark.parametrize("how", ["declined", "listed", "lost", "retried", "unstorable"])
def test_only_a_rejection_is_not_compensated(fanfold_client, new_app, how):
    refunded = []

    @new_app().task(bind=True, max_retries=0, dont_autoretry_for=[KeyError])
    def charge(self):
        if how == "retried":
            self.retry()
        if how == "unstorable":
            return object()
        raise {"declined": Permanent, "listed": KeyError, "lost": ConnectionError}[how](how)

    @task()
    def refund(undo):
        refunded.append(undo["key"])

    flow = Workflow("order")
    flow.step(charge, flow.input, undo=refund, undo_uncertain=True)
    worker = Worker(fanfold_client, [charge.definition, refund])
    with running_worker(worker), pytest.raises(JobFailed):
        fanfold_client.submit(flow, {}).result(60)
    assert len(refunded) == (0 if how in ("declined", "listed") else 1)
