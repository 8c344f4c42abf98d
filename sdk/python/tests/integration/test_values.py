import enum
import json
import threading
from dataclasses import InitVar, dataclass, field
from datetime import date, datetime, time, timedelta, timezone, tzinfo
from decimal import Decimal
from pathlib import Path
from typing import Any, Generic, Literal, NamedTuple, TypedDict, TypeVar
from uuid import UUID

import pydantic
import pytest

from fanfold import BadArguments
from fanfold._convert import convert, converter
from fanfold._handover import change
from fanfold._numbers import exact_value_of
from fanfold._parameters import Parameters
from fanfold._warnings import warn_once

T = TypeVar("T")


class Color(enum.Enum):
    RED = 1


@dataclass
class Tree:
    day: date
    children: "list[Tree]"


@dataclass
class Box(Generic[T]):
    item: T


@dataclass
class Crate:
    item: int


class Point(NamedTuple):
    x: Decimal


class Row(TypedDict):
    id: UUID


class User(pydantic.BaseModel):
    born: date = pydantic.Field(alias="Born")
    password: pydantic.SecretStr | None = None


class Pay(pydantic.BaseModel):
    amount: Decimal = Decimal(0)


class Refund(pydantic.BaseModel):
    amount: Decimal


class LargePay(pydantic.BaseModel):
    amount: Decimal = pydantic.Field(gt=1000)


class TextPay(pydantic.BaseModel):
    amount: str


class Link(pydantic.BaseModel):
    url: pydantic.HttpUrl | None


class Folder(pydantic.BaseModel):
    parent: "Folder | None"
    children: "list[Folder]"
    data: pydantic.JsonValue
    created: date = pydantic.Field(date.min, exclude=True)


class Card(Pay):
    last4: str


class Order(pydantic.BaseModel, extra="forbid"):
    pay: Pay | None = None
    token: str = pydantic.Field("", exclude=True)
    active: bool = True


@dataclass
class Account:
    name: str = ""
    retry_count: int = 0
    seen: list[int] = field(init=False, default_factory=list)
    lock: Any = field(init=False, default_factory=threading.Lock)


@dataclass
class Scaled:
    size: int
    factor: InitVar[int] = 2

    def __post_init__(self, factor):
        self.size *= factor


@dataclass
class Stamped:
    marks: dict[str, list[int]]

    def __post_init__(self):
        self.marks["seen"].append(1)


@dataclass
class Counted:
    retry_count: int = 0


class Dollars(Decimal):
    def __str__(self):
        return "$" + super().__str__()


class Odd(enum.Enum):
    NOTHING = None
    TUPLE = (1,)
    LIST = [1]  # noqa: RUF012


class Cached(pydantic.BaseModel):
    _hits: int = 0


@dataclass
class Cat:
    name: str


@dataclass
class Dog:
    name: str


@dataclass
class Opened:
    kind: Literal["opened"]


@dataclass
class Closed:
    kind: Literal["closed"]


class Size(enum.Enum):
    SMALL = 1
    LARGE = 2


class Seasonal(tzinfo):
    def utcoffset(self, moment):
        return moment and timedelta(hours=1)


DAY, ID = date(2020, 1, 2), UUID(int=1)
NOON = datetime(2020, 1, 2, 12, tzinfo=timezone.utc)


@pytest.mark.parametrize(
    ("hint", "value", "doc"),
    [
        (datetime, NOON, "2020-01-02T12:00:00+00:00"),
        (timedelta, timedelta(seconds=1.5), 1_500_000_000),
        (bytes, b"\xff", "/w=="),
        (set[str], {"b", "a"}, ["a", "b"]),
        (dict[int, Color], {7: Color.RED}, {"7": 1}),
        (dict[Color, Any], {Color.RED: [None]}, {"1": [None]}),
        (tuple[int, Decimal], (1, Decimal("1.10")), [1, "1.10"]),
        (
            Tree,
            Tree(DAY, [Tree(DAY, [])]),
            {"day": str(DAY), "children": [{"day": str(DAY), "children": []}]},
        ),
        (Box[UUID], Box(ID), {"item": str(ID)}),
        (Point, Point(Decimal(1)), {"x": "1"}),
        (Row, {"id": ID}, {"id": str(ID)}),
        (list[User], [User(Born=DAY)], [{"Born": str(DAY), "password": None}]),
        (float | int | None, 1, 1),
        (int | float, 1.0, 1.0),
        (date | Literal["never"], "never", "never"),
    ],
)
def test_values_round_trip_as_plain_json(hint, value, doc):
    assert json.dumps(converter(hint).encode(value)) == json.dumps(doc)
    back = converter(hint).decode(doc)
    assert (back, type(back)) == (value, type(value))


def test_the_forms_that_go_writes_are_read():
    assert converter(datetime).decode("2020-01-02T12:00:00.000001999Z") == NOON.replace(
        microsecond=1
    )
    assert (converter(list[int]).decode(None), converter(dict[int, int]).decode(None)) == ([], {})
    assert converter(bytes).decode(None) == b""
    account = converter(Crate | Account).decode({"Name": "ann", "seen": None})
    assert (account.name, account.seen) == ("ann", [])
    for text in (b"1e23", b"100000000000000000000000"):
        doc = exact_value_of(text)
        assert (converter(float).decode(doc), converter(int).decode(doc)) == (1e23, 10**23)


@pytest.mark.parametrize(
    ("hint", "text"),
    [
        (Counted, b'{"RetryCount": 3}'),
        (Counted, b'{"Retry_Count": "many"}'),
        (Counted, b'{"Retry_Count": 1, "RETRY_COUNT": 2}'),
        (Counted | Cat, b'{"RetryCount": 3}'),
        (Order, b'{"pay": {"Amount": "5"}}'),
        (Pay, b'{"amount": 12345678901234567.89}'),
        (float, b"9007199254740993"),
        (int, b"9007199254740993.5"),
        (Scaled, b'{"size": 2}'),
        (Stamped, b'{"marks": {"seen": []}}'),
    ],
)
def test_json_that_may_be_misread_is_rejected(hint, text):
    with pytest.raises(BadArguments):
        convert("value", converter(hint).decode, exact_value_of(text))


def test_a_union_prefers_the_member_that_loses_nothing():
    assert convert("value", converter(float | Decimal).decode, 2**53 + 1) == 2**53 + 1
    assert convert("value", converter(float | int).encode, 2**53 + 1) == 2**53 + 1
    assert convert("value", converter(Counted | dict).decode, {"retryCount": 1}) == {
        "retryCount": 1
    }


def test_the_error_for_a_missing_field_names_a_similar_member():
    with pytest.raises(BadArguments, match=r"missing 1 required .* the member 'na_me' is not read"):
        convert("value", converter(Cat).decode, {"na_me": "Tom"})


def sent(hint, value):
    return converter(hint).decode(json.loads(json.dumps(converter(hint).encode(value))))


def test_a_private_attribute_is_reported_once(caplog):
    warn_once.cache_clear()
    cached = Cached()
    for logged in (0, 1, 1):
        assert converter(Cached | Crate).encode(cached) == {}
        assert len(caplog.messages) == logged
        cached._hits = 1


def test_a_dataclass_that_needs_an_init_var_can_be_sent_but_not_received():
    @dataclass
    class Salted:
        name: str
        salt: InitVar[str]

    assert converter(Salted).encode(Salted("ann", "x")) == {"name": "ann"}
    with pytest.raises(BadArguments, match="salt"):
        convert("value", converter(Salted).decode, {"name": "ann"})


def test_a_union_consumes_a_generator_once():
    assert sent(list[int] | list[str], iter("abc")) == ["a", "b", "c"]
    assert sent(Box[list[int]] | Box[list[str]], Box(iter("abc"))) == Box(["a", "b", "c"])


@pytest.mark.parametrize(
    ("result", "parameter", "verdict"),
    [
        (bytes, str, "warns"),
        (dict[int, int], Any, "warns"),
        (Decimal | int | None, Any, "warns"),
        (timedelta, int, "warns"),
        (Color, Any, "warns"),
        (set[Decimal], Any, "warns"),
        (dict[int, int], dict[str, int], "warns"),
        (dict[str, Decimal], Cat, "warns"),
        (dict[str, Decimal], dict[int, Any], "warns"),
        (Tree, Any, "warns"),
        (Point, dict, "warns"),
        (Order, dict[str, Any], "warns"),
        (Box[Box[Box[date]]], Any, "warns"),
        (Pay, TextPay, "warns"),
        (Link, Any, "warns"),
        (pydantic.RootModel[list[Decimal]], list[str], "warns"),
        (Point, dict[str, Decimal], "logs"),
        (Folder, Any, "logs"),
        (Box[Crate], dict, "logs"),
        (str, UUID, "logs"),
        (int, timedelta, "logs"),
        (Card, Pay, "logs"),
        (Crate, Any, "logs"),
        (UUID, Any, "logs"),
        (set[int], Any, "logs"),
        (Box[Decimal], Box, "warns"),
        (list[Row], list[dict], "logs"),
        (datetime, str | datetime, "warns"),
        (dict | None, dict, "logs"),
        (Cat, Dog, "logs"),
        (Size, Color, "logs"),
        (Cat | Dog, Dog | Cat, "logs"),
        (Cat, Dog | Cat, "warns"),
        (list[Cat | None], list[Dog | Cat | None], "warns"),
        (Color, Size | Color, "warns"),
        (Pay, Refund | Pay, "warns"),
        (Pay, LargePay | Pay, "logs"),
        (Size, Color | Size, "logs"),
        (set[int], Any | set[str], "logs"),
        (timedelta, Decimal, "warns"),
        (bytes, Path, "warns"),
        (Closed, Opened | Closed, ""),
        (int, float, ""),
        (int | None, int, ""),
        (tuple[int, str], Any, ""),
        (dict[str, list[float]], Any, ""),
        (dict[str, Any], Crate, ""),
        (Any, Decimal, ""),
        (Literal["a"], str, ""),
        (list[Tree], tuple[Tree, ...] | None, ""),
        (Tree, Crate | Tree, ""),
    ],
)
def test_the_hints_of_two_steps_are_compared(result, parameter, verdict):
    found = change(converter(result), converter(parameter))
    assert (("warns" if found.wrong or found.encoded else "logs") if found else "") == verdict


@pytest.mark.parametrize(
    ("hint", "value"),
    [
        (Any, NOON),
        (Any, {1: "a"}),
        (dict[int | str, str], {1: "a", "1": "b"}),
        (date, NOON),
        (int, True),
        (float, float("nan")),
        (list[str], "text"),
        (str | datetime, NOON),
        (Box[int] | Crate, Crate(1)),
        (User, User(Born=DAY, password="secret")),
        (complex, 1j),
        (Order, Order(pay=Card(amount=5, last4="42"))),
        (Order | Cat, Order(token="secret")),
        (float, 2**53 + 1),
        (time, time(1, tzinfo=Seasonal())),
        (Decimal, Dollars(5)),
        (Color | int, 1),
        (Literal[Color.RED, 1], 1),
        (list[int] | set[int], {1}),
        (Odd | None, Odd.NOTHING),
        (Odd, Odd.LIST),
        (Row, {"id": ID, 1: 2}),
    ],
)
def test_a_value_that_would_change_is_rejected(hint, value):
    with pytest.raises(BadArguments):
        convert("value", converter(hint).encode, value)


@pytest.mark.parametrize(
    ("function", "args", "kwargs", "doc"),
    [
        (lambda: (), (), {}, None),
        (lambda x: x, ({"x": 1},), {}, {"x": 1}),
        (lambda x=3: x, (), {}, 3),
        (lambda *, x: x, (), {"x": 1}, 1),
        (lambda x, y=2, z=3: (x, y, z), (1,), {"z": 4}, {"x": 1, "z": 4}),
        (lambda x, /, *r, k=0, **kw: (x, r, k, kw), (1, 2), {"o": 5}, {"x": 1, "r": [2], "o": 5}),
    ],
)
def test_a_call_survives_as_one_input(function, args, kwargs, doc):
    parameters = Parameters("t", function)
    assert parameters.encode(args, kwargs) == doc
    got_args, got_kwargs = parameters.decode(doc)
    assert function(*got_args, **got_kwargs) == function(*args, **kwargs)
