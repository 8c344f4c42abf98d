"""Prints what converting 3,000 rows costs, beside a round trip through the json module."""

import dataclasses
import json
import time
import timeit
from typing import Any

import pydantic
import pytest

from fanfold._convert import convert, converter

ROWS = [
    {"id": i, "name": f"customer {i}", "price": i / 4, "tags": ["a", "bc"]} for i in range(3000)
]


@dataclasses.dataclass
class Record:
    id: int
    name: str
    price: float
    tags: list[str]


class Model(pydantic.BaseModel):
    id: int
    name: str
    price: float
    tags: list[str]


def cpu_ms(run):
    return 1000 * min(timeit.repeat(run, timer=time.process_time, number=1, repeat=5))


@pytest.mark.parametrize("kind", [Any, dict, Record, Model])
def test_conversion_of_rows(kind):
    rows = [kind(**row) for row in ROWS] if kind in (Record, Model) else ROWS
    c = converter(list[kind])
    assert convert("rows", c.encode, rows) == ROWS
    assert convert("rows", c.decode, ROWS) == rows
    encode = cpu_ms(lambda: convert("rows", c.encode, rows))
    decode = cpu_ms(lambda: convert("rows", c.decode, ROWS))
    floor = cpu_ms(lambda: json.loads(json.dumps(ROWS)))
    print(f"\n{c.hint}: encode {encode:.0f} ms, decode {decode:.0f} ms; json {floor:.0f} ms")
