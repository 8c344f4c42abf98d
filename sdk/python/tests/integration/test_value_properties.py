"""For any type hint, a value arrives unchanged or is rejected. A chain has a few exceptions.

`describe` is the oracle. It shares nothing with the SDK's own
comparison.
"""

import contextlib
import dataclasses
import enum
import itertools
import json
import logging.handlers
import os
from collections import deque
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any, Literal, NamedTuple, TypedDict, Union
from uuid import UUID

import pydantic
from hypothesis import HealthCheck, Phase, event, given, settings
from hypothesis import strategies as st

from fanfold import App, Invalid, Permanent, _app
from fanfold._warnings import warn_once

EXAMPLES = int(os.environ.get("FANFOLD_EXAMPLES", 0))  # random ones; by default, a fixed hundred
thorough = settings(
    max_examples=EXAMPLES or 100,
    derandomize=not EXAMPLES,
    phases=[Phase.generate],  # shrinking generated classes takes many minutes
    database=None,
    deadline=None,
    print_blob=True,
    suppress_health_check=list(HealthCheck),
)
names = (f"T{i}" for i in itertools.count())


class Kind(NamedTuple):
    hint: Any
    values: st.SearchStrategy
    plain: bool  # nothing about it is ambiguous, so no value may be rejected

    def __repr__(self):
        return f"Kind({spell(self.hint)})"


def spell(hint):
    fields = getattr(hint, "__annotations__", None) if isinstance(hint, type) else None
    inner = [spell(a) for a in (fields.values() if fields else getattr(hint, "__args__", ()))]
    name = getattr(hint, "__name__", "") or str(getattr(hint, "_name", hint))
    return f"{name}[{', '.join(inner)}]" if inner else name


class Color(enum.Enum):
    RED = 1
    GREEN = "a"
    NONE = None
    PAIR = (1, (2, 3))


zones = st.none() | st.sampled_from([timezone.utc, timezone(timedelta(hours=-3, minutes=-30))])
# Text that looks like the JSON form of another type.
texts = st.text(st.characters(codec="utf-8"), max_size=4) | st.sampled_from(
    ["a", "1", "null", "2.50", "aGk=", "2020-01-02", "03:04:05", "a//b", str(UUID(int=1))]
)
json_values = st.recursive(
    st.none() | st.booleans() | st.integers() | texts,
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(texts, inner, max_size=2),
    max_leaves=3,
)
SCALARS = [
    Kind(int, st.integers(-(2**53), 2**53), True),
    Kind(float, st.floats(allow_nan=False, allow_infinity=False), True),
    Kind(str, texts, True),
    Kind(bool, st.booleans(), True),
    Kind(bytes, st.binary(max_size=4), False),  # pydantic takes only UTF-8
    Kind(Decimal, st.decimals(allow_nan=False, allow_infinity=False), True),
    Kind(UUID, st.uuids(), True),
    Kind(date, st.dates(), True),
    Kind(datetime, st.datetimes(timezones=zones), True),
    Kind(time, st.times(timezones=zones), True),
    Kind(timedelta, st.timedeltas(timedelta(-9999), timedelta(9999)), True),
    Kind(Path, st.sampled_from([Path("a"), Path("/a/b"), Path("1")]), True),
    Kind(Color, st.sampled_from(Color), False),
    Kind(Literal["a", 1, Color.RED], st.sampled_from(["a", 1, Color.RED]), False),
]
UNUSUAL = [
    Kind(int, st.integers(2**53, 2**70), True),
    Kind(float, st.floats() | st.integers(), False),
    Kind(Any, json_values, True),
    Kind(Any, st.one_of(k.values for k in SCALARS), False),
]
scalars = st.sampled_from(SCALARS)


def list_of(k, make):
    hint = tuple[k.hint, ...] if make is tuple else make[k.hint]
    return Kind(hint, st.lists(k.values, max_size=2).map(make), k.plain)


def set_of(k):
    return Kind(set[k.hint], st.sets(k.values, max_size=2), False)


def dict_of(key, k):
    values = st.dictionaries(key.values, k.values, max_size=2)
    return Kind(dict[key.hint, k.hint], values, k.plain and key.hint in (str, int))


def pair_of(a, b):
    return Kind(tuple[a.hint, b.hint], st.tuples(a.values, b.values), a.plain and b.plain)


def union_of(a, b):
    return Kind(Union[a.hint, b.hint], a.values | b.values, False)  # noqa: UP007


def optional(k):
    return union_of(k, Kind(None, st.none(), True))._replace(plain=k.plain)


def typed_dict(a, b):
    hint = TypedDict(next(names), {"a": a.hint, "b": b.hint})  # noqa: UP013
    return Kind(hint, st.fixed_dictionaries({"a": a.values, "b": b.values}), a.plain and b.plain)


def named_tuple(a, b):
    hint = NamedTuple(next(names), [("a", a.hint), ("b", b.hint)])  # noqa: UP014
    return Kind(hint, st.builds(hint, a.values, b.values), a.plain and b.plain)


def dataclass(a, b, style):
    def count(self):
        self.n += 1

    field = dataclasses.field(default=None, init=style != "derived")
    hint = dataclasses.make_dataclass(
        next(names),
        [("a", a.hint), ("b", b.hint, field), ("n", int, 0)],
        namespace={"__post_init__": count} if style == "counting" else {},
        eq=style != "no eq",
    )
    kind = hint
    if style == "subclass":
        kind = dataclasses.make_dataclass(next(names), [("c", int, 7)], bases=(hint,))

    def make(first, second):
        value = kind(first)
        value.b = second
        return value

    plain = a.plain and b.plain and style in ("plain", "no eq")
    return Kind(hint, st.builds(make, a.values, b.values), plain)


def model(a, b, style):
    options = {
        "excluded": {"default": None, "exclude": True},
        "alias": {"default": None, "alias": "B"},
        "factory": {"default_factory": lambda: None},
    }.get(style, {"default": None})
    fields = {"a": (a.hint, ...), "b": (b.hint | None, pydantic.Field(**options)), "n": (int, 3)}
    config = pydantic.ConfigDict(extra=style if style in ("allow", "forbid") else "ignore")
    hint = kind = pydantic.create_model(next(names), __config__=config, **fields)
    if style == "subclass":
        kind = pydantic.create_model(next(names), __base__=hint, c=(int, 7))
    more = {"B" if style == "alias" else "b": b.values | st.none(), "n": st.sampled_from([3, 4])}
    more |= {"extra": json_values} if style == "allow" else {}
    given = st.fixed_dictionaries({"a": a.values}, optional=more)
    plain = a.plain and b.plain and style not in ("excluded", "subclass")
    return Kind(hint, given.map(lambda values: kind.model_construct(**values)), plain)


def containers(inner):
    return st.one_of(
        st.builds(list_of, inner, st.sampled_from([list, tuple, deque])),
        st.builds(set_of, scalars),
        st.builds(dict_of, scalars, inner),
        st.builds(pair_of, inner, inner),
        st.builds(union_of, inner, inner),
        st.builds(optional, inner),
    )


leaves = st.sampled_from(SCALARS + UNUSUAL)
dataclass_styles = st.sampled_from(["plain", "no eq", "derived", "counting", "subclass"])
model_styles = st.sampled_from(
    ["plain", "excluded", "alias", "factory", "allow", "forbid", "subclass"]
)
in_models = st.recursive(
    leaves,
    lambda inner: (
        containers(inner)
        | st.builds(model, inner, inner.map(optional), model_styles)
        | st.builds(dataclass, inner, inner, st.sampled_from(["plain", "counting", "subclass"]))
    ),
    max_leaves=3,
)
kinds = st.recursive(
    leaves | st.builds(model, in_models, in_models.map(optional), model_styles),
    lambda inner: (
        containers(inner)
        | st.builds(typed_dict, inner, inner)
        | st.builds(named_tuple, inner, inner)
        | st.builds(dataclass, inner, inner, dataclass_styles)
    ),
    max_leaves=4,
)


def describe(value):
    """Everything that a task can observe, except what the manual says may be converted."""
    kind = type(value)
    if isinstance(value, pydantic.BaseModel):
        return kind, describe(dict(value))
    if dataclasses.is_dataclass(value):
        return kind, [describe(getattr(value, f.name)) for f in dataclasses.fields(value)]
    if isinstance(value, (list, tuple, deque)):
        return list if kind is tuple else kind, [describe(item) for item in value]
    if isinstance(value, set):
        return kind, sorted(map(str, map(describe, value)))
    if isinstance(value, dict):
        return kind, [(describe(k), describe(v)) for k, v in value.items()]
    if isinstance(value, (datetime, time)):
        return kind, value.isoformat()
    if kind is float and value.is_integer():
        return int, str(int(value))
    return kind, str(value)


def tasks(*functions):
    app = App()
    _app.apps.remove(app)
    return [app.task(name=f"t{i}")(function) for i, function in enumerate(functions)]


@contextlib.contextmanager
def warnings():
    warn_once.cache_clear()
    handler, log = logging.handlers.BufferingHandler(1000), logging.getLogger("fanfold")
    log.addHandler(handler)
    try:
        yield handler.buffer
    finally:
        log.removeHandler(handler)


def receiver(hint, seen):
    def receive(value):
        seen.append(value)

    receive.__annotations__ = {"value": hint}
    return receive


def sender(hint, value):
    def send():
        return value

    send.__annotations__ = {"return": hint}
    return send


@thorough
@given(st.data(), kinds)
def test_an_argument_arrives_unchanged_or_is_rejected(data, kind):
    value, seen = data.draw(kind.values), []
    (task,) = tasks(receiver(kind.hint, seen))
    try:
        with warnings() as warned:
            done = task.apply((value,))
    except Invalid:
        event("rejected")
        assert not kind.plain
        return
    if done.failed():  # only the receiver runs the constructor
        assert "constructor changes the value" in str(done.result)
        assert not kind.plain and not seen
        return
    assert not warned
    sent, arrived = describe([value]), describe(seen)
    assert sent == arrived or (not kind.plain and only_gains_decimals(sent, arrived))


def only_gains_decimals(sent, arrived, in_model=False):
    """Compares descriptions. For Decimal | Any, pydantic reads a number as an equal Decimal."""
    if sent == arrived:
        return True
    if not (isinstance(sent, (list, tuple)) and type(sent) is type(arrived)):
        return False
    if sent[:1] in ((int,), (float,)) and arrived[:1] == (Decimal,):
        return in_model and sent[0](sent[1]) == Decimal(arrived[1])
    if len(sent) != len(arrived):
        return False
    if isinstance(sent[0], type) and issubclass(sent[0], pydantic.BaseModel):
        in_model = True
    return all(only_gains_decimals(a, b, in_model) for a, b in zip(sent, arrived, strict=True))


def similar(kind, other):
    """Pairs of hints that are often compatible."""
    return st.sampled_from(
        [
            (kind, other),
            (kind, kind),
            (kind, Kind(Any, None, True)),
            (kind, Kind(str, texts, True)),
            (optional(kind), kind),
            (named_tuple(kind, other), Kind(dict, None, True)),
            (named_tuple(kind, other), named_tuple(other, other)),
            (kind, union_of(other, kind)),
            (kind, union_of(kind, other)),
            (union_of(kind, other), kind),
            (union_of(kind, other), union_of(other, kind)),
            (list_of(kind, list), list_of(other, list)),
            (dict_of(SCALARS[0], kind), dict_of(SCALARS[2], kind)),
            (typed_dict(kind, other), typed_dict(other, other)),
        ]
    )


def is_conversion(sent, arrived):
    """Whether a container or an integer has only taken the parameter's hinted type."""
    if type(sent) is int and type(arrived) is Decimal:
        return sent == arrived
    sequences = (list, tuple, set, deque)
    if type(sent) in sequences and type(arrived) in sequences:
        if set in (type(sent), type(arrived)):
            return all(any(is_conversion(a, b) for b in arrived) for a in sent)
        return len(sent) == len(arrived) and all(map(is_conversion, sent, arrived))
    if type(sent) is type(arrived) is dict:
        return is_conversion(list(sent.items()), list(arrived.items()))
    return only_gains_decimals(describe(sent), describe(arrived))


def test_the_oracle_allows_only_an_equal_decimal_and_only_in_a_model():
    outer = dataclasses.make_dataclass("Outer", ["a"])
    inner = pydantic.create_model("Inner", b=(Any, None))
    assert is_conversion(outer(inner(b=5)), outer(inner(b=Decimal(5))))
    assert not is_conversion(outer(inner(b=5)), outer(inner(b=Decimal(6))))
    assert not is_conversion(outer(5), outer(Decimal(5)))


def fields_of(value):
    if isinstance(value, pydantic.BaseModel):
        fields = type(value).model_fields
        names = {n: f.alias or n for n, f in fields.items() if not f.exclude}
        return {names.get(n, n): v for n, v in value if n in names or n not in fields}
    if dataclasses.is_dataclass(value):
        return {f.name: getattr(value, f.name) for f in dataclasses.fields(value) if f.init}
    return value._asdict() if hasattr(value, "_asdict") else value


def is_allowed(sent, arrived):
    """Whether the differences are only those for which the manual promises a warning."""
    if is_conversion(sent, arrived):
        return True
    if sent is None and arrived in ([], (), set(), deque(), {}, b""):  # X | None as X
        return True
    if isinstance(sent, (UUID, Path)) and arrived == str(sent):
        return True
    a, b = fields_of(sent), fields_of(arrived)
    if type(a) is type(b) is dict:
        if type(sent) is not type(arrived) and hasattr(arrived, "__post_init__"):
            b["n"] -= 1  # the other class's constructor has counted
        if b is not arrived:  # a record ignores unknown members
            return all(is_allowed(a[name], b[name]) for name in a.keys() & b.keys())
        return len(a) == len(b) and all(map(is_allowed, a.items(), b.items()))
    if isinstance(a, (list, tuple, set, deque)) and isinstance(b, (list, tuple, set, deque)):
        if set in (type(a), type(b)):
            return all(any(is_allowed(x, y) for y in b) for x in a)
        return len(a) == len(b) and all(map(is_allowed, a, b))
    if type(sent) in (bool, int, float, str, Decimal) and type(arrived) in (bool, int, float):
        # The hint asks for a number: that of a key, or of a field in another model.
        return float(sent) == float(arrived)
    # JSON's own types are what an encoded value looks like. Only a hint can ask for any other.
    return type(arrived) not in (type(None), bool, int, float, str, list, dict)


@thorough
@given(st.data(), kinds, kinds)
def test_a_result_reaches_the_next_step_unchanged_or_is_rejected(data, kind, other):
    sent, wanted = data.draw(similar(kind, other))
    if "Any" in spell(sent.hint) and sent is not wanted:
        return  # plain JSON is read as the parameter's type
    value, seen = data.draw(sent.values), []
    first, second = tasks(sender(sent.hint, value), receiver(wanted.hint, seen))
    try:
        with warnings() as warned:
            (first.s() | second.s()).apply().get()
    except (Invalid, Permanent):
        event("rejected")
        assert not (sent is wanted and sent.plain)
        return
    if warned:
        event("warned")
        assert sent is not wanted
    check = is_allowed if warned else is_conversion
    assert check(value, seen[0]), json.dumps([repr(value), repr(seen[0])])
