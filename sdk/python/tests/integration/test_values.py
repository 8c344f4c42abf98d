import enum
import json
from dataclasses import dataclass
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Any, Generic, Literal, NamedTuple, TypedDict, TypeVar
from uuid import UUID

import pydantic
import pytest

from fanfold import BadArguments
from fanfold._convert import convert, converter
from fanfold._parameters import Parameters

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
