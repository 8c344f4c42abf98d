"""Client.schedules: periodic jobs."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Literal

from ._job import Job
from ._submission import Unit, graph_field, graph_or_name, input_of, job_options
from ._values import Span, base, document, instant, millis, moment, new_id

if TYPE_CHECKING:
    from ._client import Client


@dataclass(frozen=True)
class ScheduleStatus:
    """A schedule at the time of the request."""

    name: str
    workflow: str
    cron: str
    every: timedelta | None
    zone: str
    paused: bool
    next_run: datetime | None
    fired: int  # runs that created a job


def _status(status: dict[str, Any]) -> ScheduleStatus:
    s = status["schedule"]
    return ScheduleStatus(
        s["name"],
        status.get("workflow", ""),
        s.get("cron", ""),
        timedelta(milliseconds=int(s["everyMs"])) if "everyMs" in s else None,
        s.get("zone", ""),
        s.get("paused", False),
        moment(status.get("nextTickMs")),
        int(status.get("fired", 0)),
    )


class Schedules:
    """The schedules of a client's namespace."""

    def __init__(self, client: Client) -> None:
        self._client = client

    def set(
        self,
        name: str,
        unit: Unit,
        value: Any = None,
        *,
        cron: str = "",
        every: Span = 0,
        zone: str = "",
        overlap: Literal["skip", "allow", "queue-one", "cancel-old"] = "skip",
        missed: Literal["fire-once", "fire-all", "skip"] = "fire-once",
        start: datetime | None = None,
        end: datetime | None = None,
        jitter: Span = 0,
        retain: Span = 0,
        **options: Any,
    ) -> None:
        """Creates or updates a schedule. Pass either `cron`, with a `zone` unless UTC, or `every`.

        `unit`, `value` and the remaining options are those of Client.submit.
        """
        schedule = {
            "name": name,
            **graph_field(graph_or_name(unit)),
            "input": {"inline": base(document(input_of(unit, value), "the input"))},
            "cron": cron,
            "every_ms": millis(every, "every"),
            "zone": zone,
            "overlap": overlap.upper().replace("-", "_"),
            "missed": missed.upper().replace("-", "_"),
            "start_ms": instant(start, "start") if start else 0,
            "end_ms": instant(end, "end") if end else 0,
            "jitter_ms": millis(jitter, "jitter"),
            "retain_ms": millis(retain, "retain"),
            "options": job_options(options),
        }
        self._client.call("SetSchedule", {"schedule": schedule})

    def get(self, name: str) -> ScheduleStatus:
        return _status(self._client._read("GetSchedule", {"name": name})["schedule"])

    def list(self) -> Iterator[ScheduleStatus]:
        return map(_status, self._client._pages("ListSchedules", {}, "schedules"))

    def pause(self, name: str, note: str = "") -> None:
        self._client.call("PauseSchedule", {"name": name, "note": note})

    def resume(self, name: str) -> None:
        self._client.call("ResumeSchedule", {"name": name})

    def trigger(self, name: str) -> Job[Any]:
        """Starts the schedule's job now."""
        return Job(
            self._client, self._client.call("TriggerSchedule", {"name": name, "id": new_id()})["id"]
        )

    def delete(self, name: str) -> None:
        self._client.call("DeleteSchedule", {"name": name})
