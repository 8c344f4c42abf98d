import asyncio
from datetime import datetime, timedelta, timezone
from decimal import Decimal

import pytest
from sample import (
    add,
    after_file,
    age,
    events,
    fail,
    insists,
    inverse,
    mul,
    note_error,
    note_id,
    price,
    record,
    same_price,
    spread,
    total,
)

from fanfold import (
    AsyncJob,
    BadArguments,
    Invalid,
    JobCanceled,
    JobFailed,
    Workflow,
    chain,
    chord,
    group,
)
from fanfold._values import base

pytestmark = pytest.mark.usefixtures("fanfold_worker")


def test_shapes():
    for canvas, result in (
        (add.s(1, 1) | add.si(5, 5) | mul.s(y=3), 30),
        (group(mul.s(3, 4), add.s(3, 4), add.s(1, 1) | mul.s(9)), [12, 7, 18]),
        (add.s(1, 1) | group(add.s(i) for i in range(3)) | total.s(), 9),
        (add.s(1, 1) | group(add.si(i, i) for i in range(3)), [0, 2, 4]),
        (group(group(add.s(1, 1), add.s(2, 2)), mul.s(3, 3)), [2, 4, 9]),
        (group(add.s(1, 1)), [2]),
        (add.s(1, 1) | spread.s(*range(11)), [2, *range(11)]),
        (group([]), []),
        (chord([], total.s()), 0),
        (
            group(add.s(1, 1).set(countdown=0.01, queue="mail"), chord([add.s(1, 2)], total.s())),
            [2, 3],
        ),
    ):
        assert canvas.delay().get(60) == canvas.apply().get() == result
    assert add.s(1).delay(y=2).get(60) == add.s(1)(y=2) == 3
    assert group(add.s(1), mul.s(2)).delay(y=5).get(60) == [6, 10]
    assert group(total.s(), total.s()).delay(iter([1, 2])).get(60) == [3, 3]
    assert chain(add.s(1), mul.s(2)).delay(4).get(60) == 10
    assert chord(add.s(i, i) for i in range(4))(total.s()).get(60) == 12
    with pytest.raises(BadArguments):
        chain(add.s(1, 1), add.s(1, 1)).delay()


def test_a_mixed_group_may_exceed_the_size_of_a_race():
    calls = [(add if i % 2 else mul).s(i, 2) for i in range(1002)]
    assert group(calls).delay().get(120) == [call() for call in calls]


def test_error_callbacks_run_once_for_their_part(fanfold_client, tmp_path, eventually):
    def errback(name):
        return note_error.s(str(tmp_path / name))

    header = [fail.s(1).on_error(errback("member")), add.s(1, 1).on_error(errback("other"))]
    canvas = chord(header, total.s().on_error(errback("body")))
    job = canvas.apply_async(link_error=errback("all"))
    with pytest.raises(JobFailed, match="broken"):
        job.get(60)
    (callbacks,) = eventually(lambda: list(fanfold_client.jobs(workflow="fanfold.on_error")))
    fanfold_client.result(callbacks.id, 60)
    line = f"{job.id} sample.fail ValueError True\n"
    assert {p.name: p.read_text() for p in tmp_path.iterdir()} == dict.fromkeys(
        ("member", "body", "all"), line
    )
    assert add.apply_async((1, 2), link_error=errback("fine")).get(60) == 3
    assert [b.callbacks for b in fanfold_client.batches.list("SUCCESS")] == [{}]


def test_fold_settled_and_numeric_conditions(fanfold_client):
    flow = Workflow("w")
    folded = flow.fold(total, flow.map(add, flow.input["items"]), fan_in=4)
    hit = flow.step(add, {"x": folded, "y": 1}, when=[flow.input["one"].is_(1)])
    flow.returns({"sum": hit, "error": flow.step(fail, settled=True)["error"]["type"]})
    job = fanfold_client.submit(flow, {"items": list(range(50)), "one": 1.0})
    assert job.get(60) == {"sum": 1726, "error": "ValueError"}


def test_a_step_is_no_value():
    flow, other = Workflow("a"), Workflow("b")
    value, foreign = flow.input, other.step(add, 1)
    for misuse, verb in (
        (lambda: 1 if value else 2, "when="),
        (lambda: value["kind"] == "vip", "when="),
        (lambda: value in ("a", "b"), "when="),
        (lambda: not value.is_(1), "when="),
        (lambda: f"/reports/{value}", "step"),
        (lambda: "/".join([str(value)]), "step"),
        (lambda: value + 1, "step"),
        (lambda: value[:2], "chunks"),
        (lambda: value[-1], "step"),
        (lambda: list(value), "map"),
        (lambda: flow.step(add, {"x": foreign}), "job"),
        (lambda: flow.step(add, 1, after=[foreign]), "job"),
        (lambda: flow.step(add, 1, when=[foreign.is_(1)]), "job"),
        (lambda: flow.returns(other.input["config"]), "job"),
    ):
        with pytest.raises(Invalid, match=verb):
            misuse()


def test_a_failure_stops_the_immutable_steps_after_it(tmp_path):
    never = record.si("ran", tmp_path / "never")
    for run_all in (False, True):
        mixed = [add.si(1, 1), mul.si(2, 2)]
        for canvas in (
            fail.s() | never | group(mixed, run_all=run_all),
            group(fail.s() | never, *mixed, run_all=run_all) | never,
            group(fail.s() | group([never, never]), *mixed, run_all=run_all),
            (fail.s() | never).link(never),
        ):
            error = canvas.delay().get(60, propagate=False)
            error = error[0] if isinstance(error, list) else error
            assert (error.type, error.step) == ("ValueError", "sample.fail")
    assert not (tmp_path / "never").exists()


def outcomes(job):
    results = job.get(60, propagate=False)
    return [r.type if isinstance(r, JobFailed) else r for r in results]


def test_run_all_finishes_every_call_of_one_task(tmp_path):
    numbers = [1, 0, *[5] * 200, 0, 2]
    job = group((inverse.s(n) for n in numbers), run_all=True).delay()
    assert outcomes(job) == [10 // n if n else "ZeroDivisionError" for n in numbers]
    with pytest.raises(JobFailed, match="2 of 204"):
        job.get(0)
    assert chord(group([add.s(1), add.s(2)], run_all=True), total.s()).delay().get(60) == 23


def test_run_all_finishes_every_branch(fanfold_client, tmp_path, eventually):
    gate = tmp_path / "gate"
    slow = after_file.s(gate, 1) | add.s(1) | group(mul.s(2), add.s(3))
    job = group(inverse.s(0), slow, add.s(1) | fail.s(), inverse.s(5), run_all=True).delay()
    eventually(lambda: sum(s.state == "SKIPPED" for s in job.status().steps) >= 2)
    assert job.state == "RUNNING"
    gate.touch()
    assert outcomes(job) == ["ZeroDivisionError", [4, 5], "ValueError", Decimal(2)]
    assert asyncio.run(AsyncJob(job).get(60, propagate=False))[1] == [4, 5]
    assert fanfold_client.job(job.id).get(0, propagate=False).type == "ZeroDivisionError"
    assert chord(group(add.s(1), mul.s(2, 3), run_all=True), total.s()).delay().get(60) == 17


def test_a_retry_of_run_all_runs_only_the_failed_members(fanfold_client, tmp_path):
    missing = tmp_path / "missing" / "log"
    job = group(record.s(1, missing), add.s(1) | record.s(tmp_path / "log"), run_all=True).delay()
    assert outcomes(job) == ["FileNotFoundError", "recorded"]
    missing.parent.mkdir()
    fanfold_client.retry(job.id)
    assert (job.get(60), (tmp_path / "log").read_text()) == (["recorded"] * 2, "11\n")


def test_a_link_gets_the_result_and_does_not_change_it(tmp_path):
    log = tmp_path / "log"
    links = [fail.s() | record.si("never", log), mul.s(2) | record.s(log)]
    assert add.apply_async((1, 2), link=links).get(60) == 3
    assert (add.s(2, 2).link(record.s(log)) | mul.s(5)).delay().get(60) == 20
    assert chord(group(add.s(1), add.s(2)).link(record.s(log)), total.s()).delay().get(60) == 23
    assert (
        fail.apply_async(link=record.si("never", log)).get(60, propagate=False).type == "ValueError"
    )
    members = add.s(1).link(fail.s()), fail.s().link(record.si("never", log))
    assert outcomes(group(members, run_all=True).delay()) == [11, "ValueError"]
    assert log.read_text() == "6\n4\n[11, 12]\n"


def test_error_callbacks_of_other_shapes(fanfold_client, tmp_path, eventually):
    log = tmp_path / "log"
    job = fail.apply_async(link_error=[record.si("x", log), note_id.s()])
    (callbacks,) = eventually(lambda: list(fanfold_client.jobs(workflow="fanfold.on_error")))
    fanfold_client.result(callbacks.id, 60)
    assert (log.read_text(), f"failed {job.id}" in events) == ("x\n", True)
    with pytest.raises(BadArguments):
        fail.apply_async(link_error=note_error.si())
    job = fail.apply_async(link_error=note_error.si(str(log)))
    eventually(lambda: f"{job.id} sample.fail ValueError" in log.read_text())


def test_every_kind_of_step_is_compared_with_the_one_before_it(fanfold_client):
    flow = Workflow("w")
    for build in (
        lambda: (price.s() | mul.s(2)).delay(),
        lambda: (price.s() | spread.s()).delay(),
        lambda: chord([price.s(), price.s()], spread.s()).delay(),
        lambda: chord([add.s(1), price.s()], spread.s()).delay(),
        lambda: price.apply_async(link=spread.s()),
        lambda: flow.step(fail, flow.step(price)),
        lambda: flow.step(fail, {"price": flow.step(price)}),
        lambda: flow.step(fail, {"order": {"price": flow.step(price)}}),
        lambda: flow.map(fail, flow.map(inverse, [1])),
        lambda: flow.step(mul, flow.map(inverse, [1, 2])),
    ):
        with pytest.raises(BadArguments, match=r"Decimal would arrive as str.* hint .*Decimal"):
            build()
    assert list(fanfold_client.jobs()) == []
    assert (price.s() | same_price.s()).delay().get(60) == Decimal("2.50")


def test_a_result_that_the_next_step_would_misread_is_rejected(fanfold_client):
    with pytest.raises(BadArguments, match="timedelta would arrive as Decimal"):
        (age.s() | same_price.s()).delay()
    assert list(fanfold_client.jobs()) == []


def test_a_number_keeps_its_digits_for_a_decimal(fanfold_client):
    digits, flow = "12345678901234567.89", Workflow("w")
    for returns in (flow.step(same_price, flow.input), flow.input):
        flow.returns(returns)
        job = {"graph": base(flow._graph()), "input": {"inline": base(digits.encode())}}
        (created,) = fanfold_client.call("SubmitJobs", {"jobs": [job]})["results"]
        assert same_price.job(created["id"]).get(60) == Decimal(digits)


def test_expires(fanfold_client):
    past = datetime.now(timezone.utc) - timedelta(days=1)
    for options in ({"expires": 0}, {"expires": past}, {"expires": 60, "countdown": 600}):
        for canvas in (add.s(1), group(add.s(1), add.s(2)), add.s(1) | add.s(1)):
            job = canvas.apply_async(**options)
            assert "EXPIRED" in job.get(60, propagate=False).message
            assert not any(s.total and s.succeeded for s in job.status().steps)
    assert insists.apply_async((0.01,), expires=600, headers={"a": "b"}).get(60) == 1
    with pytest.raises(JobCanceled, match=r"(?i)expired"):
        insists.apply_async((1.0,), expires=0.9).get(60)
    assert insists.delay(0).get(60, propagate=False).type == "KeyError"
