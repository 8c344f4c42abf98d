"""Which failures of a Python task count as rejections, and so are not compensated."""

import json

import pytest
from plain import task

from fanfold import Invalid, JobFailed, NoEffect, Permanent, Worker, Workflow, current
from fanfold.testing import running_worker

FAILURES = [
    "declined",
    "undecoded",
    "saved",
    "permanent",
    "listed",
    "lost",
    "retried",
    "unstorable",
]


@pytest.mark.parametrize("how", FAILURES)
def test_only_a_rejection_is_not_compensated(fanfold_client, new_app, how):
    refunded = []

    @new_app().task(bind=True, max_retries=0, dont_autoretry_for=[KeyError])
    def charge(self):
        if how == "retried":
            self.retry()
        if how == "unstorable":
            return object()
        if how == "saved":
            current().save("reserved")
        errors = {"permanent": Permanent, "listed": KeyError, "lost": ConnectionError}
        raise errors.get(how, NoEffect)(how)

    @task()
    def refund(undo):
        refunded.append(undo["key"])

    flow = Workflow("order")
    flow.step(charge, flow.input, undo=refund)
    worker = Worker(fanfold_client, [charge.definition, refund])
    with running_worker(worker), pytest.raises(JobFailed) as failed:
        fanfold_client.submit(flow, {"unknown": 1} if how == "undecoded" else {}).result(60)
    assert len(refunded) == (0 if how in ("declined", "undecoded") else 1)
    assert how != "declined" or failed.value.type == "fanfold._context.Permanent"


@pytest.mark.parametrize(
    ("kind", "option"),
    [("step", "settled"), ("map", "settled"), ("map", "tolerate"), ("map", "need")],
)
def test_a_job_that_continues_without_a_task_needs_a_choice(kind, option):
    flow = Workflow("order")
    add = getattr(flow, kind)
    with pytest.raises(Invalid, match="undo_uncertain"):
        add("charge", flow.input, undo="refund", **{option: 1})
    add("charge", flow.input, undo="refund", undo_uncertain=True, **{option: 1})
    add("charge", flow.input, undo="refund", undo_uncertain=False, **{option: 1})
    add("charge", flow.input, **{option: 1})
    steps = json.loads(flow._graph())["steps"]
    assert ["undo_uncertain" in step["options"] for step in steps] == [True, False, False]
