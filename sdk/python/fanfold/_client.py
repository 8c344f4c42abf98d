"""Submits jobs, and asks for them."""

from __future__ import annotations

import base64
import hashlib
import json
import secrets
import ssl
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timezone
from types import TracebackType
from typing import Any, Generic, Optional, TypeVar, Union, overload

from ._errors import Error, Invalid, JobCanceled, JobError, JobFailed, NotEnded, WaitOver, refusal
from ._graph import In, Out, Task, Workflow, graph_of
from ._values import INLINE_MAX, Span, base, count, document, instant, millis, name, new_id, text
from ._wire import TRY_TIMEOUT, Nodes

T = TypeVar("T")

_WAIT = 20.0  # of one question for a job's end
_MESSAGE_JOBS = 1000
_MESSAGE_BYTES = 4 << 20
_ENDED = ("SUCCESS", "FAILURE", "CANCELED")


@dataclass(frozen=True)
class StepStatus:
    """A step of a job. total is how many tasks it has in all, which for a map is one for each item."""

    name: str
    state: str
    total: int
    succeeded: int
    failed: int
    running: int
    progress: tuple[int, int, str]  # done, total, note: what the task has said last


@dataclass(frozen=True)
class JobStatus:
    """A job as it stood when the cluster was asked."""

    id: str
    workflow: str
    state: str  # RUNNING, PAUSED, SUCCESS, FAILURE, CANCELED
    created: Optional[datetime]
    starts: Optional[datetime]  # set while it waits for its start time
    finished: Optional[datetime]
    error: str
    headers: Mapping[str, str]
    steps: Sequence[StepStatus]

    @property
    def ended(self) -> bool:
        return self.state in _ENDED


class Job(Generic[T]):
    """A job that was submitted."""

    def __init__(self, client: Client, job_id: str, existing: bool = False) -> None:
        self.id = job_id
        self.existing = existing  # it was there before, with the same id or key
        self._client = client

    def __repr__(self) -> str:
        return f"<Job {self.id}>"

    def result(self, timeout: Optional[Span] = None) -> T:
        """Waits for the job's end, and returns its result. A job that ended without one raises JobFailed or JobCanceled."""
        value: T = self._client.result(self.id, timeout)
        return value

    def status(self) -> JobStatus:
        return self._client.get(self.id)

    def cancel(self, reason: str = "") -> None:
        self._client.cancel(self.id, reason)

    def signal(self, name: str, value: Any = None, **options: Any) -> None:
        """Sends a signal to the job. options: key and by, as in Client.signal."""
        self._client.signal(name, value, job=self.id, **options)


class Client:
    """Talks to a cluster. Safe for use by many threads.

    addresses: host:port of one node or more, with commas between; by default FANFOLD_ADDR, then 127.0.0.1:7400.
    timeout: of a call, with all its tries. certificates: a folder with ca.crt, tls.crt and tls.key, as `fanfold tls init` makes them; by
    default FANFOLD_TLS. token: of a cluster that asks for one; by default FANFOLD_TOKEN. tls: a context of your own in its place, for addresses that begin with https://.
    """

    def __init__(
        self,
        addresses: Union[str, Sequence[str], None] = None,
        *,
        namespace: str = "",
        timeout: Span = 30.0,
        tls: Optional[ssl.SSLContext] = None,
        certificates: Optional[str] = None,
        token: Optional[str] = None,
    ) -> None:
        self.namespace = name(namespace, "namespace") if namespace else ""
        self.timeout = millis(timeout, "timeout") / 1000
        self.nodes = Nodes(addresses, tls, certificates, token)
        self.nodes.shown["X-Fanfold-Namespace"] = self.namespace or "default"  # an upload has no field for it
        self._recent = False

    def __enter__(self) -> Client:
        return self

    def __exit__(self, kind: Optional[type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]) -> None:
        self.close()

    def close(self) -> None:
        self.nodes.close()

    def call(self, method: str, message: Optional[dict[str, Any]] = None) -> dict[str, Any]:
        """Any call of the API (sdk/api/v1/fanfold.proto), such as call("PauseQueue", {"name": {"queue": "mail"}}). It has to be safe to repeat."""
        return self.nodes.call(name(method, "method"), message or {}, self.timeout)

    @overload
    def submit(self, unit: Task[In, Out], value: In, **options: Any) -> Job[Out]: ...
    @overload
    def submit(self, unit: Union[str, Workflow], value: Any = None, **options: Any) -> Job[Any]: ...
    def submit(self, unit: Union[str, Task[Any, Any], Workflow], value: Any = None, **options: Any) -> Job[Any]:
        """Submits a task, by itself or by its name, or a workflow. When it returns, a majority of the nodes has the job.

        id: a ULID (new_id()); the same id again is the same job
        key: a second submission with it within 24 h, or while the job runs, is the first job
        delay: how long the job waits before it starts; at: when it starts, a datetime with its time zone
        partition: queues are fair between partitions, limits may count each
        priority: 0 goes first, 9 last
        headers: texts for the functions, at most 32
        start_within: it is canceled if nothing of it has begun so long after its time
        timeout: of the whole job
        retain: how long it is kept after its end
        unique: a dict as Unique in sdk/api/v1/batches.proto, such as {"mode": "debounce", "key": "k", "period_ms": 5000}
        batch: id of the batch that it is in
        attributes: texts by name that it is found by
        version: only workers of this version get its tasks
        signal: (name, value) that is sent to it along with it, or to the job that has its unique key
        """
        return self._send([self._job(graph_of(unit), value, options)[0]])[0]

    def submit_many(self, unit: Union[str, Task[Any, Any], Workflow], values: Iterable[Any], **options: Any) -> list[Job[Any]]:
        """Submits a job for each value, many in a message. Each is all or nothing; the first refusal is raised, and those before it are there."""
        for one in ("id", "key"):
            if one in options:
                raise Invalid(f"{one} applies only to a single job: submit each job separately")
        graph = graph_of(unit)
        done: list[Job[Any]] = []
        some: list[dict[str, Any]] = []
        size = 0
        for value in values:
            job, of_job = self._job(graph, value, dict(options))
            if some and (len(some) >= _MESSAGE_JOBS or size + of_job > _MESSAGE_BYTES):
                done += self._send(some)
                some, size = [], 0
            some.append(job)
            size += of_job
        return done + (self._send(some) if some else [])

    def job(self, job_id: str) -> Job[Any]:
        """A job that was submitted before, maybe by another program. It asks nothing: an unknown id shows at the first call."""
        return Job(self, job_id)

    def get(self, job_id: str) -> JobStatus:
        """A job as it stands."""
        return _status(self._read("GetJob", {"id": job_id})["job"])

    def result(self, job_id: str, timeout: Optional[Span] = None) -> Any:
        """Waits for a job's end, and returns its result. timeout: None waits as long as it takes, 0 not at all."""
        end = None if timeout is None else time.monotonic() + millis(timeout, "timeout") / 1000
        result = self._ended(job_id, end, timeout == 0)["result"]
        try:
            return self._result(job_id, result)
        except JobError as e:
            e.undo = self._undone(job_id, result.get("undo", {}), end)
            raise

    def _undone(self, job_id: str, undo: dict[str, Any], end: Optional[float]) -> str:
        """Waits for the compensation of a job and returns its outcome. One compensation job can follow another."""
        while undo.get("state") == "UNDOING":
            try:
                by = self._ended(undo["id"], end, False)
            except Error:
                break
            if by["job"]["state"] != "SUCCESS":
                return "STUCK"
            try:
                following = self._read("GetJob", {"id": job_id})["job"].get("undo")
            except Error:  # it was purged meanwhile
                following = None
            if not following or following.get("id") == undo["id"]:
                return "UNDONE"
            undo = following
        return str(undo.get("state", ""))

    def _ended(self, job_id: str, end: Optional[float], at_once: bool) -> dict[str, Any]:
        """A job with its result, once it has ended."""
        while True:
            wait = _WAIT if end is None else min(_WAIT, max(0.0, end - time.monotonic()))
            ask = {"id": job_id, "namespace": self.namespace, "with_result": True, "wait_ms": int(wait * 1000)}
            patience = self.timeout if end is None else min(self.timeout, TRY_TIMEOUT)
            answer = self.nodes.call("GetJob", ask, wait + patience, wait=wait, changes=False)
            if answer["job"].get("state") in _ENDED:
                return answer
            if at_once:
                raise NotEnded(f"job {job_id} has not finished")
            if end is not None and time.monotonic() >= end:
                raise WaitOver(f"job {job_id} did not finish within the timeout; it is still running")

    def cancel(self, job_id: str, reason: str = "") -> None:
        """Ends a job: nothing of it starts any more, and what runs is told."""
        self.call("CancelJob", {"id": job_id, "namespace": self.namespace, "reason": reason})

    def signal(
        self,
        name: str,
        value: Any = None,
        *,
        job: str = "",
        job_key: str = "",
        about: Union[str, int, None] = None,
        key: str = "",
        by: str = "",
    ) -> Optional[str]:
        """Sends a signal to a job that waits for it: by the job's id or key, or to whichever waits for one about an order, a customer, ...

        Returns the id of the job that has it; None: nobody waits for it yet, and it is kept for a week.
        key: a second signal with it, to the same, changes nothing for a week; a call that is repeated is safe without. by: who sends it, for people.
        """
        message = {
            "name": name, "namespace": self.namespace, "id": job, "job_key": job_key, "subject": "" if about is None else str(about),
            "value": base(document(value, "the signal's value")), "key": key or "~" + secrets.token_hex(16), "by": by,
        }
        return self.call("SendSignal", message).get("id") or None

    def retry(self, job_id: str) -> None:
        """Runs the failed and canceled steps of an ended job again."""
        self.call("RetryJob", {"id": job_id, "namespace": self.namespace})

    def pause(self, job_id: str, *, before: str = "", reason: str = "") -> None:
        """Has nothing of a job begin any more, at once or from a step on; what runs ends. resume lets it go on."""
        self.call("PauseJob", {"id": job_id, "namespace": self.namespace, "before": before, "reason": reason})

    def resume(self, job_id: str) -> None:
        """Lets a paused job go on."""
        self.call("ResumeJob", {"id": job_id, "namespace": self.namespace})

    def change_input(self, job_id: str, value: Any, *, step: str = "") -> None:
        """Gives a job that has not ended another input, for what begins from now on, or one of its tasks that waits."""
        message = {"id": job_id, "namespace": self.namespace, "step": step, "input": self.upload(document(value, "the input"))}
        self.call("ChangeInput", message)

    def fork(self, job_id: str, from_step: str = "", *, results: Optional[Mapping[str, Any]] = None, **given: Any) -> Job[Any]:
        """Begins a job that goes on from a step of another, with what had succeeded before it. input=...: with another input. results: of steps before, in place of theirs."""
        message: dict[str, Any] = {"id": job_id, "namespace": self.namespace, "from": from_step, "new_id": new_id()}
        if "input" in given:
            message["input"] = {"inline": base(document(given.pop("input"), "the input"))}
        if given:
            raise Invalid(f"fork has no option {', '.join(sorted(given))}")
        message["results"] = {step: base(document(value, f"the result of {step}")) for step, value in (results or {}).items()}
        return Job(self, self.call("ForkJob", message)["id"])

    def views(self, job_id: str) -> dict[str, Any]:
        """What a job shows to those who follow it, by name."""
        return {s["name"]: value_of(base64.b64decode(s["value"])) for s in self._read("ListShown", {"id": job_id}).get("shown", [])}

    def upload(self, doc: bytes) -> dict[str, Any]:
        """A document as a message has it: within, or sent before when it is large."""
        if len(doc) <= INLINE_MAX:
            return {"inline": base(doc)}
        blob = secrets.token_bytes(16)
        sums = hashlib.sha256()
        for i in range(0, len(doc), INLINE_MAX):
            chunk = doc[i : i + INLINE_MAX]
            self.call("PutChunk", {"blob": base(blob), "index": i // INLINE_MAX, "data": base(chunk)})
            sums.update(hashlib.sha256(chunk).digest())
        return {"blob": {"id": base(blob), "size": str(len(doc)), "sha256": base(sums.digest())}}

    def _read(self, method: str, message: dict[str, Any]) -> dict[str, Any]:
        return self.nodes.call(method, {**message, "namespace": self.namespace}, self.timeout, changes=False)

    def _result(self, job_id: str, result: dict[str, Any]) -> Any:
        if result.get("state") == "FAILURE":
            raise JobFailed(job_id, result.get("error", {}))
        if result.get("state") == "CANCELED":
            raise JobCanceled(job_id, result.get("error", {}))
        if result.get("large"):
            return value_of(self.nodes.read({"id": job_id, "namespace": self.namespace, "result": True}, self.timeout))
        return value_of(base64.b64decode(result.get("result", "")))

    def _job(self, graph: bytes, value: Any, given: dict[str, Any]) -> tuple[dict[str, Any], int]:
        """A job as a message has it, and how large it is there."""
        for option in ("id", "key", "partition", "batch"):
            text(given.get(option) or "", option)
        headers = given.get("headers") or {}
        if not isinstance(headers, Mapping):
            raise Invalid(f"headers {headers!r} must be a dict of strings")
        for header, said in headers.items():
            text(header, "the name of a header"), text(said, f"header {header}")
        job: dict[str, Any] = {"id": given.pop("id", "") or new_id(), "namespace": self.namespace, "graph": base(graph)}
        options: dict[str, Any] = {}
        for option, to in (("start_within", "start_within_ms"), ("timeout", "timeout_ms"), ("delay", "start_in_ms")):
            if given.get(option) is not None:
                options[to] = str(millis(given[option], option))
            given.pop(option, None)
        if given.get("priority") is not None:
            options["priority"] = count(given["priority"], 0, 9, "priority") + 1
        if given.get("at") is not None:
            job["not_before_ms"] = str(instant(given["at"], "at"))
        elif "start_in_ms" in options:  # for clusters that do not know that yet
            job["not_before_ms"] = str(int(time.time() * 1000) + int(options["start_in_ms"]))
        if given.get("retain") is not None:
            job["retain_ms"] = str(millis(given["retain"], "retain"))
        for option in ("priority", "at", "retain"):
            given.pop(option, None)
        job["key"] = given.pop("key", "") or ""
        if given.get("signal"):
            signal, said = given["signal"]
            job["signal"] = {"name": signal, "value": base(document(said, "the signal's value"))}
        given.pop("signal", None)
        for option in ("partition", "headers", "unique", "batch", "attributes", "version"):
            if given.get(option):
                options[option] = given[option]
            given.pop(option, None)
        if given:
            raise Invalid(f"submit has no option {', '.join(sorted(given))}; pass task options to Task or @task")
        if options:
            job["options"] = options
        for option in ("signal", "attributes", "version"):
            if option in job or option in options:
                self._need(option)
        size = len(document(job, "an option"))  # says now what cannot be sent
        job["input"] = self.upload(document(value, "the input"))
        return job, size + len(job["input"].get("inline", ""))

    def _need(self, option: str) -> None:
        """Refuses an option that a node of before version 3 would pass over in silence."""
        if self._recent:
            return
        try:
            self._recent = self.nodes.call("ClusterStatus", {"brief": True}, self.timeout, changes=False).get("newestVersion", 0) >= 3
        except Error as e:
            if e.code != "FORBIDDEN":
                raise
            self._recent = True  # not for this token: the job may be
        if not self._recent:
            raise refusal("CONFLICT", f"the node runs an older version that does not support {option}=: upgrade the nodes first")

    def _send(self, jobs: list[dict[str, Any]]) -> list[Job[Any]]:
        results = self.call("SubmitJobs", {"jobs": jobs})["results"]
        for r in results:
            if "error" in r:
                e = r["error"]
                raise refusal(e.get("code", ""), e.get("message", ""), int(e.get("retryAfterMs", 0)) / 1000)
        return [Job(self, r["id"], r.get("existing", False)) for r in results]


def value_of(doc: bytes) -> Any:
    """A document's value."""
    try:
        return json.loads(doc or b"null")
    except (ValueError, RecursionError) as e:  # Python has bounds of its own, such as for the digits of a number
        raise Invalid(f"the value is more than Python reads: {e}") from e


def _time(ms: Any) -> Optional[datetime]:
    return datetime.fromtimestamp(int(ms) / 1000, timezone.utc) if ms else None


def _status(job: dict[str, Any]) -> JobStatus:
    steps = []
    for s in job.get("steps", []):
        p = s.get("progress", {})
        said = (int(p.get("done", 0)), int(p.get("total", 0)), str(p.get("note", "")))
        total, succeeded, dead, started = (int(s.get(key, 0)) for key in ("total", "succeeded", "dead", "started"))
        steps.append(StepStatus(s["name"], s["state"], total, succeeded, dead, started, said))
    return JobStatus(
        job["id"], job.get("workflow", ""), job["state"], _time(job.get("createdMs")), _time(job.get("startsMs")), _time(job.get("finishedMs")),
        job.get("error", {}).get("message", ""), job.get("headers", {}), steps,
    )
