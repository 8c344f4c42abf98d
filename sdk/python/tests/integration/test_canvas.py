import pytest
from sample import add, fail, mul, note_error, total

from fanfold import BadArguments, Invalid, JobFailed, Workflow, chain, chord, group

pytestmark = pytest.mark.usefixtures("fanfold_worker")


def test_shapes():
    for canvas, result in (
        (add.s(1, 1) | add.si(5, 5) | mul.s(y=3), 30),
        (group(mul.s(3, 4), add.s(3, 4), add.s(1, 1) | mul.s(9)), [12, 7, 18]),
        (add.s(1, 1) | group(add.s(i) for i in range(3)) | total.s(), 9),
        (add.s(1, 1) | group(add.si(i, i) for i in range(3)), [0, 2, 4]),
        (group(group(add.s(1, 1), add.s(2, 2)), mul.s(3, 3)), [2, 4, 9]),
        (group(add.s(1, 1)), [2]),
        (group([]), []),
        (chord([], total.s()), 0),
        (
            group(add.s(1, 1).set(countdown=0.01, queue="mail"), chord([add.s(1, 2)], total.s())),
            [2, 3],
        ),
    ):
        assert canvas.delay().get(60) == result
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
