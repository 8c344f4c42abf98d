"""Finds out which members of a run_all group have failed, and what the others returned."""

from __future__ import annotations

import functools
from collections.abc import Callable, Collection, Sequence
from typing import TYPE_CHECKING, Any

from ._errors import JobFailed, NotEnded
from ._numbers import exact_value_of

if TYPE_CHECKING:
    from ._client import Client

# The beginnings of step names.
VERDICT = "group.run-all"  # fails once all members have finished, if one of them has failed
LINK = "link."  # a callback, whose failure does not concern the job


def is_verdict(error: dict[str, Any]) -> bool:
    """Whether a job's error only says that members of a group have failed."""
    return error.get("type") == "fanfold.TooFew" and error.get("step", "").startswith(VERDICT)


def causes(job: dict[str, Any]) -> list[JobFailed]:
    """The errors of a failed job: its own, or those of the members that it has waited for."""
    error = job.get("error", {})
    members = [
        step["error"] | {"step": step["name"]}
        for step in (job.get("steps", []) if is_verdict(error) else ())
        if step["state"] == "SKIPPED" and "error" in step and step["kind"] != "some"
        if not step["name"].startswith(LINK)
    ]
    return [JobFailed(job["id"], e) for e in members or [error]]


class Remains:
    """What a failed job has stored. Its methods raise NotEnded if a member has not finished."""

    def __init__(self, client: Client, job: str) -> None:
        self._client, self._job = client, job

    @functools.cached_property
    def _causes(self) -> dict[str, JobFailed]:
        return {e.step: e for e in causes(self._client._read("GetJob", {"id": self._job})["job"])}

    def member(
        self, steps: Collection[str], value: dict[str, Any], decode: Callable[[Any], Any]
    ) -> Any:
        """The first error among the steps, or else the value of the expression."""
        failed = next((self._causes[name] for name in steps if name in self._causes), None)
        return failed or decode(self._evaluate(value))

    def items(self, step: str, decoders: Sequence[Callable[[Any], Any]]) -> list[Any]:
        """The result or error of each item of a map."""
        ask = {"id": self._job, "step": step, "state": "DEAD"}
        errors = {
            int(task.get("shard", 0)): JobFailed(self._job, task.get("error", {}))
            for task in self._client._pages("ListTasks", ask, "tasks")
        }
        docs = self._read(step, partial=True) if errors else []
        if len(errors) + len(docs) != len(decoders):
            raise NotEnded(f"step {step} has not run all of its items")
        results = iter(docs)
        return [errors.get(i) or decode(next(results)) for i, decode in enumerate(decoders)]

    def _evaluate(self, value: dict[str, Any]) -> Any:
        if value["op"] == "step":
            return self._read(value["step"])
        doc = self._evaluate(value["of"])
        if value["op"] == "flatten":
            return [item for part in doc for item in part]
        for key in value["at"].split("/")[1:]:
            doc = doc[int(key) if isinstance(doc, list) else key]
        return doc

    def _read(self, step: str, partial: bool = False) -> Any:
        client = self._client
        ask = {"id": self._job, "namespace": client.namespace, "step": step, "partial": partial}
        return exact_value_of(client.nodes.read(ask, client.timeout))
