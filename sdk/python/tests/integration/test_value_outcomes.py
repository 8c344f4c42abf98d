"""The exact outcome, through a node and a worker, for values that could change silently."""

import threading
from collections import deque
from dataclasses import dataclass, field
from datetime import datetime
from decimal import Decimal
from pathlib import Path
from typing import Any, Literal, TypedDict
from uuid import UUID

import pydantic
import pytest

from fanfold import App, BadArguments, JobFailed, Workflow, _app
from fanfold._values import base
from fanfold._warnings import warn_once
from fanfold.testing import running_worker


class Pay(pydantic.BaseModel):
    amount: int


class Card(Pay):
    last4: str


class Order(pydantic.BaseModel):
    pay: Pay


class Login(pydantic.BaseModel, arbitrary_types_allowed=True):
    token: str = pydantic.Field("", exclude=True)
    done: threading.Event = pydantic.Field(default_factory=threading.Event, exclude=True)


class Visit(pydantic.BaseModel):
    login: Login


class Votes(pydantic.BaseModel):
    cast: deque[Any | Literal[0, 1]]


class Ballot(pydantic.BaseModel):
    count: int = 0
    vote: Any | Literal[0, 1] = None
    valid: bool = True
    marks: frozenset[int] = frozenset()
    _seen: int = 0


def ballot(**assigned):
    """Assignment skips the validation that would convert the values."""
    value = Ballot()
    for name, field_value in assigned.items():
        setattr(value, name, field_value)
    return value


class Patch(pydantic.BaseModel):
    name: str | None = None
    email: str | None = None


@dataclass
class Basket:
    items: list[int] = field(init=False, default_factory=list)
    note: str = field(init=False, default="", compare=False)
    _label: str = field(init=False, default="")


@dataclass
class Square:
    side: int
    area: int = field(init=False, compare=False)

    def __post_init__(self):
        self.area = self.side**2


@dataclass
class User:
    name: str = ""
    retries: int = 0


@dataclass
class Bill:
    total: Decimal


def basket(**fields):
    value = Basket()
    vars(value).update(fields)
    return value


class Tasks:
    """Makes tasks with given hints. `seen` lists the arguments that have arrived."""

    def __init__(self, client):
        self.app, self.client, self.seen = App(), client, []
        _app.apps.remove(self.app)
        self.app._client = client
        warn_once.cache_clear()

    def sender(self, hint, value):
        def send():
            return value

        send.__annotations__ = {"return": hint}
        return self.app.task(name="send")(send)

    def receiver(self, *hint):
        def receive(x):
            self.seen.append(x)

        receive.__annotations__ = dict(zip("x", hint, strict=False))
        return self.app.task(name="receive")(receive)

    def finish(self, job):
        with running_worker(self.app.worker(drain=2)):
            job.get(60)
        (value,) = self.seen
        return value

    def submit_json(self, task, text):
        flow = Workflow("w")
        flow.returns(flow.step(task, flow.input))
        job = {"graph": base(flow._graph()), "input": {"inline": base(text)}}
        (created,) = self.client.call("SubmitJobs", {"jobs": [job]})["results"]
        return task.job(created["id"])


@pytest.fixture
def tasks(fanfold_client):
    return Tasks(fanfold_client)


@pytest.mark.parametrize(
    ("hint", "value", "parameter", "how", "advice"),
    [
        (Decimal, Decimal("2.50"), (), "Decimal would arrive as str", "Decimal"),
        (Decimal | None, Decimal(1), (Any,), "Decimal would arrive as str", "Decimal | None"),
        (bytes, b"hi", (str,), "bytes would arrive as str", "bytes"),
        (dict[int, int], {1: 2}, (), "a key of type int would arrive as str", "dict[int, int]"),
        (
            list[Bill],
            [Bill(Decimal(1))],
            (),
            "Decimal would arrive as str in 'total'",
            "list[Bill]",
        ),
    ],
)
def test_a_chain_names_the_hint_that_it_needs(tasks, hint, value, parameter, how, advice):
    send = tasks.sender(hint, value)
    with pytest.raises(BadArguments) as e:
        (send.s() | tasks.receiver(*parameter).s()).delay()
    assert str(e.value) == (
        f"receive: x: in the result of the step before it, {how}: "
        f"give the parameter the type hint {advice}"
    )
    assert list(tasks.client.jobs()) == []
    fixed = Tasks(tasks.client)
    chain = fixed.sender(hint, value).s() | fixed.receiver(hint).s()
    assert repr(fixed.finish(chain.delay())) == repr(value)


def test_a_result_that_is_spread_over_parameters_is_compared(tasks):
    @tasks.app.task
    def charge(total, times=1):
        return total * times

    flow = Workflow("w")
    with pytest.raises(BadArguments, match=r"total: .* type hint Decimal$"):
        flow.step(charge, flow.step(tasks.sender(Bill, None)))


@pytest.mark.parametrize(
    ("hint", "value", "parameter", "arrives", "warnings"),
    [
        (User, User("ann", 3), (), {"name": "ann", "retries": 3}, 1),
        (Pay, Pay(amount=5), (dict,), {"amount": 5}, 1),
        (UUID, UUID(int=1), (str,), str(UUID(int=1)), 1),
        (Path, Path("a/b"), (), "a/b", 1),
        (Decimal | None, Decimal("2.50"), (Decimal,), Decimal("2.50"), 0),
    ],
)
def test_chains_that_lose_nothing_work(tasks, caplog, hint, value, parameter, arrives, warnings):
    chain = tasks.sender(hint, value).s() | tasks.receiver(*parameter).s()
    assert tasks.finish(chain.delay()) == arrives
    assert caplog.text.count("would arrive as") == warnings


@pytest.mark.parametrize(
    ("value", "message"),
    [
        (Order(pay=Card(amount=5, last4="4242")), r"\.pay: this Card would arrive as Pay"),
        (Login(token="secret"), r"\.token: an excluded field is not sent"),
        (Visit(login=Login(token="secret")), r"\.login\.token: an excluded field is not sent"),
        (basket(items=[7]), r"\.items: a field with init=False is not sent"),
    ],
)
def test_a_value_that_would_lose_a_field_is_rejected(tasks, value, message):
    with pytest.raises(BadArguments, match=message):
        tasks.receiver(type(value)).delay(value)
    assert list(tasks.client.jobs()) == []
    with pytest.raises(JobFailed, match=message):
        tasks.finish(tasks.sender(type(value), value).delay())


@pytest.mark.parametrize("vote", [True, False])
def test_a_bool_that_pydantic_reads_as_a_number_is_rejected(tasks, vote):
    with pytest.raises(BadArguments, match="swaps a bool and an equal number"):
        tasks.receiver(Votes).delay(Votes.model_construct(cast=deque([vote])))
    assert list(tasks.client.jobs()) == []


@pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")
@pytest.mark.parametrize(
    "assigned",
    [
        {"vote": True, "valid": 1},
        {"vote": True, "_seen": 5},
        {"count": True},
        {"marks": frozenset([True, 7])},
    ],
    ids=["opposite swaps", "beside a private attribute", "in an int field", "in a set"],
)
def test_every_swap_of_a_bool_is_rejected(tasks, assigned):
    with pytest.raises(BadArguments, match="swaps a bool and an equal number"):
        tasks.receiver(Ballot).delay(ballot(**assigned))


def test_a_changed_order_is_not_taken_for_a_swapped_bool(tasks):
    class Sorted(pydantic.BaseModel):
        members: dict[str, Any]

        @pydantic.field_serializer("members")
        def in_order(self, members):
            return dict(sorted(members.items()))

    with pytest.raises(BadArguments, match="changes in JSON"):
        tasks.receiver(Sorted).delay(Sorted(members={"ok": True, "n": 5}))


@pytest.mark.filterwarnings("error::DeprecationWarning")
def test_a_deprecated_field_is_sent_without_a_warning(tasks):
    class Account(pydantic.BaseModel):
        fax: list[str] = pydantic.Field([], deprecated=True)

    tasks.receiver(Account).delay(Account())
    assert len(list(tasks.client.jobs())) == 1


def test_a_number_beside_a_text_that_reads_like_a_bool_is_accepted(tasks):
    votes = Votes(cast=deque([1, 0, "true"]))
    assert repr(tasks.finish(tasks.receiver(Votes).delay(votes))) == repr(votes)


@pytest.mark.parametrize("value", [Login(), Basket(), Square(3)])
def test_a_field_that_the_receiver_recomputes_is_accepted(tasks, caplog, value):
    arrives = tasks.finish(tasks.receiver(type(value)).delay(value))
    assert vars(arrives) | {"done": None} == vars(value) | {"done": None}
    assert "not sent" not in caplog.text


@pytest.mark.parametrize("hint", [Basket, Basket | User])
@pytest.mark.parametrize("name", ["note", "_label"])
def test_a_scratch_field_is_reset_with_a_warning(tasks, caplog, hint, name):
    assert vars(tasks.finish(tasks.receiver(hint).delay(basket(**{name: "a"})))) == vars(Basket())
    assert caplog.text.count(f"Basket.{name} has init=False") == 1


def test_every_field_of_a_model_counts_as_set_when_it_arrives(tasks):
    arrives = tasks.finish(tasks.receiver(Patch).delay(Patch(name="Ann")))
    assert arrives.model_dump(exclude_unset=True) == {"name": "Ann", "email": None}


@pytest.mark.parametrize(
    ("hint", "text", "arrives"),
    [
        (User, b'{"Name":"ann","Retries":3}', User("ann", 3)),
        (User, b'{"_name":"other","retries":3}', User("", 3)),
        (Patch, b'{"_email":"other","name":"Ann"}', Patch(name="Ann")),
        (Decimal, b"12345678901234567.89", Decimal("12345678901234567.89")),
    ],
)
def test_json_from_another_language_arrives_whole(tasks, hint, text, arrives):
    assert tasks.finish(tasks.submit_json(tasks.receiver(hint), text)) == arrives


def test_a_generator_reaches_a_union_whole(tasks):
    job = tasks.receiver(list[int] | list[str]).delay(letter for letter in "abc")
    assert tasks.finish(job) == ["a", "b", "c"]


def test_a_number_without_a_hint_is_an_ordinary_float(tasks):
    job = tasks.submit_json(tasks.receiver(), b'{"a":[0.10000000000000001]}')
    assert type(tasks.finish(job)["a"][0]) is float


def test_a_datetime_keeps_its_digits_whatever_its_subclass_prints(tasks):
    class Stamp(datetime):
        def isoformat(self, sep="T", timespec="seconds"):
            return super().isoformat(sep, timespec)

    sent = Stamp(2020, 1, 2, 3, 4, 5, 6)
    assert tasks.finish(tasks.receiver(datetime).delay(sent)) == sent


def test_a_list_result_is_spread_over_variadic_parameters(tasks):
    @tasks.app.task
    def receive(*numbers: int):
        tasks.seen.append(numbers)

    @tasks.app.task
    def untyped(*values):
        pass

    @tasks.app.task
    def prices() -> list[Decimal]:
        return []

    flow = Workflow("w")
    flow.step(receive, flow.step(tasks.sender(list[int], [1, 2])))
    assert tasks.finish(tasks.client.submit(flow)) == (1, 2)
    with pytest.raises(BadArguments, match="Decimal would arrive as str"):
        flow.step(untyped, flow.step(prices))


def test_a_job_without_an_input_gets_the_default_of_a_typed_dict(tasks):
    class Options(TypedDict, total=False):
        size: int

    default = Options(size=3)

    @tasks.app.task
    def receive(options: Options = default):
        tasks.seen.append(options)

    assert tasks.finish(tasks.submit_json(receive, b"null")) == default
