"""Connects a running task's Context to the cluster."""

from __future__ import annotations

import base64
import itertools
import time
from collections.abc import Callable
from typing import Any, TypeVar

from ._attempt import place_of
from ._client import Client
from ._context import CALL_HEADER, Context, StopSignal
from ._errors import Error, OverBudget, Unavailable, has_subcode
from ._expiry import visible
from ._outcome import PROCESS_DIED
from ._values import base

# Passes ("progress", done, total, note) or ("log", level, text) to the worker's stream.
Emit = Callable[[tuple[Any, ...]], None]

_HISTORY_TIMEOUT = 5.0
_ROUTE_PAUSE = 0.2

T = TypeVar("T")


def routed(call: Callable[[], T], timeout: float) -> T:
    """Makes a call for a leased task, and treats a proxy's 404 like any other outage.

    The task has arrived from the same address, so the proxy has only lost its route for now.
    """
    give_up = time.monotonic() + timeout
    while True:
        try:
            return call()
        except Error as e:
            if not e._unrouted:
                raise
            if time.monotonic() > give_up:
                raise Unavailable(str(e)) from e
        time.sleep(_ROUTE_PAUSE)


def context_of(
    client: Client,
    message: dict[str, Any],
    session: str,
    stop: StopSignal,
    emit: Emit,
    crashes: int = 0,
) -> Context:
    m = message
    return Context(
        m.get("job", ""),
        m.get("workflow", ""),
        m.get("step", ""),
        m.get("kind", ""),
        int(m["task"].get("shard", 0)),
        int(m.get("attempt", 1)) + crashes,
        {k: v for k, v in visible(m.get("headers", {})).items() if k != CALL_HEADER},
        _ClusterHost(client, m, session, emit, stop),
        stop,
        int(m.get("undone", 0)),
        m.get("outcome", {}),
        crashes,
        int(m.get("maxAttempts", 0)),
        CALL_HEADER in m.get("headers", ()),
    )


def process_deaths(client: Client, message: dict[str, Any]) -> int:
    """How many of a task's crashes were deaths of its own process rather than of a whole worker.

    They count in Context.attempt, so that a task can avoid what has killed its first attempt. Only
    the attempt history tells the two apart. If that cannot be read, every crash counts.
    """
    if not (crashes := int(message.get("crashes", 0))):
        return 0
    ask = {
        "namespace": client.namespace,
        "id": message["job"],
        "step": message["step"],
        "shard": message["task"].get("shard", 0),
    }
    try:
        history = client.nodes.call("ListAttempts", ask, _HISTORY_TIMEOUT, changes=False)
    except Error:
        return crashes
    attempts = history.get("attempts", [])
    latest = max((a.get("round", 0) for a in attempts), default=0)
    lost = [a for a in attempts if (a.get("state"), a.get("round", 0)) == ("WORKER_LOST", latest)]
    return min(crashes, [a.get("errorType") for a in lost].count(PROCESS_DIED))


class _ClusterHost:
    def __init__(
        self, client: Client, message: dict[str, Any], session: str, emit: Emit, stop: StopSignal
    ) -> None:
        self._client, self._message, self._session, self._emit = client, message, session, emit
        self._stop = stop
        self._saves = itertools.count(1)
        self.stored: bool = message.get("saved", False)  # the cluster may have a checkpoint

    def progress(self, done: int, total: int, note: str) -> None:
        self._emit(("progress", done, total, note))

    def log(self, level: int, text: str) -> None:
        self._emit(("log", level, text))

    def set_attributes(self, texts: dict[str, str]) -> None:
        self._call("TellJob", fence=self._message["fence"], attributes=texts)

    def publish(self, view: str, doc: bytes) -> None:
        self._call("TellJob", fence=self._message["fence"], show=view, value=base(doc))

    def save(self, doc: bytes) -> None:
        fence, self.stored = self._message["fence"], True
        index, pos = fence.get("index", 0), fence.get("pos", 0)
        self._call(
            "SaveTask", fence_index=index, fence_pos=pos, seq=next(self._saves), data=base(doc)
        )

    def load(self) -> bytes | None:
        if not self.stored:
            return None
        m = self._message
        ask = {"id": m["job"], "step": m["step"], "shard": m["task"].get("shard", 0)}
        saved = self._persist(lambda: self._client._read("ListSaved", ask)).get("saved", [])
        return next((base64.b64decode(s["data"]) for s in saved if not s.get("slot")), None)

    def _call(self, method: str, **fields: Any) -> None:
        request = {"session": self._session, **place_of(self._message), **fields}
        try:
            self._persist(lambda: self._client.call(method, request))
        except Error as e:
            # The task of a revoked job is meant to finish, although the job stores nothing more.
            if e.code != "CANCELED" or not has_subcode(e, "LET_FINISH"):
                raise

    def _persist(self, call: Callable[[], dict[str, Any]]) -> dict[str, Any]:
        """Repeats a call for as long as an outage lasts, which would otherwise fail the task."""
        while True:
            try:
                return routed(call, self._client.timeout)
            except OverBudget:
                raise
            except Unavailable as e:
                if self._stop.cause:
                    raise self._stop.error() from e
