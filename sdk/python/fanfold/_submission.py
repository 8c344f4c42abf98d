"""Translates a submission and its options into the API's Job message."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Literal

from ._celery_names import equivalent
from ._convert import convert
from ._errors import Invalid
from ._graph import Workflow, graph_of
from ._registered import Registered
from ._task import AnyTask, as_task
from ._values import Span, base, count, document, instant, millis, new_id, text

Unit = AnyTask | Workflow | Registered
Graph = bytes | Registered
_UNTYPED = (str, Workflow, Registered)
Decoder = Callable[[Any], Any]


def key_of(key: str | None, what: str) -> str:
    """An optional key in the API's form. An empty one is a missing value that would not protect."""
    if key == "":
        raise Invalid(f"{what} is empty")
    return "" if key is None else key


@dataclass(frozen=True)
class Unique:
    """Allows one unfinished job per key. Without a key, it is derived from the input.

    With on_conflict="wait", the jobs of a key run one at a time, in order of submission.
    """

    key: str | None = None
    on_conflict: Literal["existing", "replace", "reject", "wait"] = "existing"
    scope: Literal["until-done", "until-start"] = "until-done"
    ttl: Span | None = None  # releases the key even if the job is still running
    shared_scope: str = ""  # with wait or reject: workflows with the same one share their keys

    def _json(self) -> dict[str, Any]:
        ttl = 0 if self.ttl is None else millis(self.ttl, "ttl")
        return {
            "key": key_of(self.key, "the unique key"),
            "on_conflict": self.on_conflict,
            "scope": self.scope,
            "period_ms": ttl,
            **({"shared_scope": self.shared_scope} if self.shared_scope else {}),
        }


@dataclass(frozen=True)
class Throttle:
    """Creates at most one job per key and period. The key None is derived from the input."""

    key: str | None
    period: Span

    def _json(self) -> dict[str, Any]:
        return {
            "mode": "throttle",
            "key": key_of(self.key, "the unique key"),
            "period_ms": millis(self.period, "period"),
        }


@dataclass(frozen=True)
class Debounce:
    """Starts one job with the latest input, `delay` after the last submission."""

    key: str
    delay: Span
    max_delay: Span = 0  # after the first submission; 0: unlimited

    def _json(self) -> dict[str, Any]:
        delay, longest = millis(self.delay, "delay"), millis(self.max_delay, "max_delay")
        return {
            "mode": "debounce",
            "key": key_of(self.key, "the unique key"),
            "period_ms": delay,
            "max_ms": longest,
        }


@dataclass(frozen=True)
class KeepLatest:
    """Runs one job per key while one more waits. A newer submission replaces the waiting job."""

    key: str

    def _json(self) -> dict[str, Any]:
        return {"mode": "keep-latest", "key": key_of(self.key, "the unique key")}


def input_of(unit: Unit, value: Any) -> Any:
    """Checks and converts the input of an @app.task. Any other input is JSON as it is."""
    parameters = None if isinstance(unit, _UNTYPED) else as_task(unit)._parameters
    return parameters.encode_value(value) if parameters else value


def decoder_of(unit: Unit) -> Decoder | None:
    parameters = None if isinstance(unit, _UNTYPED) else as_task(unit)._parameters
    if parameters is None:
        return None
    ignored = not isinstance(unit, _UNTYPED) and as_task(unit)._ignores_result
    what = f"{parameters._task}: the result"
    return lambda doc: (
        None if ignored and doc is None else convert(what, parameters.result.decode, doc)
    )


def graph_or_name(unit: Unit) -> Graph:
    return unit if isinstance(unit, Registered) else graph_of(unit)


def graph_field(graph: Graph) -> dict[str, Any]:
    """The field of a Job or a Schedule that says what it runs."""
    return {"workflow": graph.name} if isinstance(graph, Registered) else {"graph": base(graph)}


def job_message(graph: Graph, options: Mapping[str, Any]) -> dict[str, Any]:
    """A Job without its namespace and input. Client.submit describes the options."""
    given = dict(options)
    for option in ("id", "key", "partition", "batch"):
        text(given.get(option) or "", option)
    job = {
        "id": key_of(given.pop("id", None), "the job's ID") or new_id(),
        "key": key_of(given.pop("key", None), "the idempotency key"),
        **graph_field(graph),
    }
    if (retain := given.pop("retain", None)) is not None:
        job["retain_ms"] = str(millis(retain, "retain"))
    if signal := given.pop("signal", None):
        job["signal"] = {
            "name": signal[0],
            "value": base(document(signal[1], "the signal's value")),
        }
    at = given.pop("at", None)
    if more := job_options(given):
        job["options"] = more
    if at is not None:
        job["not_before_ms"] = str(instant(at, "at"))
    return job


def job_options(given: dict[str, Any]) -> dict[str, Any]:
    """The JobOptions message. It consumes `given`, and rejects what is left."""
    options: dict[str, Any] = {}
    for option, to in (
        ("start_within", "start_within_ms"),
        ("timeout", "timeout_ms"),
        ("delay", "start_in_ms"),
    ):
        if (span := given.pop(option, None)) is not None:
            options[to] = str(millis(span, option))
    if (start_by := given.pop("start_by", None)) is not None:
        options["start_by_ms"] = str(instant(start_by, "start_by"))
    if (priority := given.pop("priority", None)) is not None:
        options["priority"] = count(priority, 0, 9, "priority") + 1
    for option in ("partition", "headers", "unique", "batch", "attributes", "version"):
        if value := given.pop(option, None):
            options[option] = value
    if given:
        raise Invalid(
            f"submit has no option {', '.join(sorted(given))}; pass task options to @app.task"
            f" ({min(given)}: {equivalent(min(given))})"
        )
    if isinstance(options.get("unique"), (Unique, Throttle, Debounce, KeepLatest)):
        options["unique"] = options["unique"]._json()
    headers = options.get("headers", {})
    if not isinstance(headers, Mapping):
        raise Invalid(f"headers {headers!r} must be a dict of strings")
    for header, value in headers.items():
        text(header, "the name of a header")
        text(value, f"header {header}")
    return options
