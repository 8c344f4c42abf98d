"""Client: submits and manages jobs."""

from __future__ import annotations

import base64
import copy
import hashlib
import os
import secrets
import ssl
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any, overload

from ._answers import Steps, answered, forced
from ._batches import Batches
from ._bulk import rejection, submit_all
from ._certs import target
from ._dead import DeadLetters
from ._errors import Conflict, Invalid, OutcomeUnknown, name_job
from ._graph import Workflow
from ._job import Job, JobStatus, status_of
from ._namespace import in_namespace
from ._queues import Limits, Queues
from ._registered import Registered
from ._results import wait_for_result
from ._schedules import Schedules
from ._submission import (
    Decoder,
    Graph,
    Unit,
    decoder_of,
    graph_or_name,
    input_of,
    job_message,
    key_of,
)
from ._task import HasTask, In, Out, Task
from ._values import INLINE_MAX, Span, base, document, instant, millis, name, new_id, value_of
from ._warnings import warn_once
from ._wire import Nodes


class Client:
    """A connection to a cluster. It is safe to share between threads and across fork.

    addresses: host:port of one or more nodes; defaults to FANFOLD_ADDR, then 127.0.0.1:7400
    timeout: of a call, including its retries
    certificates: a directory made by `fanfold tls init`; defaults to FANFOLD_TLS
    tls: your own context instead, for addresses that start with https://
    token: the application's API token, which its tasks use too; defaults to FANFOLD_TOKEN
    worker_token: the token of this client's workers; defaults to FANFOLD_WORKER_TOKEN.
        If only one of the two is set, it serves for both.
    """

    def __init__(
        self,
        addresses: str | Sequence[str] | None = None,
        *,
        namespace: str = "",
        timeout: Span = 30.0,
        tls: ssl.SSLContext | None = None,
        certificates: str | None = None,
        token: str | None = None,
        worker_token: str | None = None,
    ) -> None:
        self.namespace = name(namespace, "namespace") if namespace else ""
        self.timeout = millis(timeout, "timeout") / 1000
        addresses, certificates, token = target(addresses, certificates, token)
        if worker_token is None:
            worker_token = os.environ.get("FANFOLD_WORKER_TOKEN", "")
        self.nodes = self._worker_nodes = Nodes(addresses, tls, certificates, token or worker_token)
        if token and worker_token:
            self._worker_nodes = Nodes(addresses, tls, certificates, worker_token)
        for nodes in (self.nodes, self._worker_nodes):  # PutChunk has no field for the namespace
            nodes.shown["X-Fanfold-Namespace"] = self.namespace or "default"
        self.schedules = Schedules(self)
        self.batches = Batches(self)
        self.queues = Queues(self)
        self.limits = Limits(self)
        self.dead = DeadLetters(self)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.nodes.close()
        self._worker_nodes.close()

    def call(self, method: str, message: dict[str, Any] | None = None) -> dict[str, Any]:
        """Calls any method of sdk/api/v1/fanfold.proto. The request must be safe to repeat.

        It applies to the client's namespace, unless the message names one.
        """
        request = in_namespace(name(method, "method"), message or {}, self.namespace)
        return self.nodes.call(method, request, self.timeout)

    @overload
    def submit(self, unit: Task[In, Out], value: In, **options: Any) -> Job[Out]: ...
    @overload
    def submit(
        self, unit: str | Workflow | Registered | HasTask, value: Any = None, **options: Any
    ) -> Job[Any]: ...
    def submit(self, unit: Unit, value: Any = None, **options: Any) -> Job[Any]:
        """Submits a task, a task's name or a workflow. It returns once the job is durable.

        id: a ULID from new_id(); submitting the same ID again returns the same job
        key: an idempotency key, which lasts 24 hours or until the job finishes
        delay, at: when the job starts, as a duration or an aware datetime
        start_within, start_by: the job is canceled unless a task has started by then
        timeout: of the whole job
        priority: 0 goes first, 9 last
        partition: the fairness key
        headers: up to 32 strings for the job's tasks
        attributes: search attributes
        retain: how long the finished job is kept
        unique: a Unique, Throttle, Debounce or KeepLatest
        batch: the ID of a batch to add the job to
        version: the worker version to pin the job to
        signal: a (name, value) pair for this job, or for the job that holds its unique key
        """
        return self._submit(graph_or_name(unit), input_of(unit, value), options, decoder_of(unit))

    def submit_many(self, unit: Unit, values: Iterable[Any], **options: Any) -> list[Job[Any]]:
        """Submits a job for each value. If it fails, the error's `bulk` lists the created jobs."""
        for option in ("id", "key"):
            if option in options:
                raise Invalid(f"{option} applies only to a single job: submit each job separately")
        graph, decode = graph_or_name(unit), decoder_of(unit)
        jobs = (self._job(graph, input_of(unit, value), options) for value in values)
        return [
            Job(self, r["id"], r.get("existing", False), decode)
            for r in submit_all(jobs, self._send)
        ]

    def workflows(self) -> list[Registered]:
        """What workers have registered, by name."""
        return [
            Registered(w["name"], w.get("task", False), w.get("workers", 0))
            for w in self._read("ListWorkflows", {}).get("workflows", [])
        ]

    def job(self, job_id: str) -> Job[Any]:
        """A handle for an existing job. An unknown ID raises NotFound when the handle is used."""
        return Job(self, job_id)

    def jobs(
        self,
        *,
        state: str = "",
        workflow: str = "",
        where: Mapping[str, str] | None = None,
        text: str = "",
        queue: str = "",
        task: str = "",
        partition: str = "",
        since: datetime | None = None,
        until: datetime | None = None,
    ) -> Iterator[JobStatus]:
        """Lists jobs, newest first.

        `state` is a job state or an Activity.state. `where` matches search attributes, `text`
        anything, `partition` the fairness key, and `since` and `until` the time of creation.
        """
        ask = {"state": state, "workflow": workflow, "where": dict(where or {}), "text": text}
        times = {"since": since, "until": until}
        created = {f"{what}_ms": instant(at, what) for what, at in times.items() if at is not None}
        narrower = {"queue": queue, "task": task, "partition": partition, "time": created}
        ask.update({key: value for key, value in narrower.items() if value})
        return map(status_of, self._job_pages(ask))

    def _job_pages(self, ask: dict[str, Any]) -> Iterator[dict[str, Any]]:
        """Asks for partial pages, so that a long search does not time out."""
        token = ""
        while True:
            page = self._read("ListJobs", {**ask, "allow_partial": True, "page_token": token})
            yield from page.get("jobs", [])
            if not (token := page.get("nextPageToken", "")):
                return

    def get(self, job_id: str) -> JobStatus:
        """A job's status."""
        return status_of(self._read("GetJob", {"id": job_id})["job"])

    def result(self, job_id: str, timeout: Span | None = None) -> Any:
        """Waits for a job's result as plain JSON: indefinitely for None, and not at all for 0."""
        return wait_for_result(self, job_id, timeout)

    def cancel(self, job_id: str, reason: str = "", *, force: bool = False) -> None:
        """Cancels a job and stops its running tasks.

        It needs `force` to stop a compensation, or if a parent may then compensate other jobs.
        """
        self.call("CancelJob", {"id": job_id, "reason": reason, **forced(force)})

    def signal(
        self,
        name: str,
        value: Any = None,
        *,
        job: str = "",
        job_key: str = "",
        about: str | int | None = None,
        key: str | None = None,
        by: str = "",
    ) -> str | None:
        """Sends a signal to a job by its ID or key, or to whichever job waits for a subject.

        Returns the receiving job's ID, or None if the signal is buffered, which lasts a week.
        `key` is an idempotency key, and `by` names the sender.
        """
        message = {
            "name": name,
            "id": job,
            "job_key": job_key,
            "subject": "" if about is None else str(about),
            "value": base(document(value, "the signal's value")),
            "key": key_of(key, "the idempotency key") or "~" + secrets.token_hex(16),
            "by": by,
        }
        return self.call("SendSignal", message).get("id") or None

    def retry(
        self, job_id: str, *, no_effect: Steps = (), same_key: Steps = (), repeat: Steps = ()
    ) -> None:
        """Runs the failed and canceled steps of a finished job again.

        If that could repeat or skip an effect, it raises Conflict, which names the steps and their
        keys. Look those up, and name each step in an answer: it had `no_effect`, runs under the
        `same_key`, or is to `repeat` its work. In the last two, "*" stands for all steps.
        """
        answers = answered(no_effect=no_effect, same_key=same_key, repeat=repeat)
        self.call("RetryJob", {"id": job_id, **answers})

    def bulk(
        self,
        action: str,
        *,
        all: bool = False,
        per_second: int = 5000,
        reason: str = "",
        top_level: bool = False,
        force: bool = False,
        no_effect: Steps = (),
        same_key: Steps = (),
        repeat: Steps = (),
        **match: Any,
    ) -> int:
        """Applies an action of `fanfold bulk`, such as "retry", and returns to how many jobs.

        `match` has the fields of ListJobsRequest, such as workflow, queue, state and error. The
        call waits until the operation has reached all jobs. If it has skipped any, as for a
        missing answer, it raises Conflict.
        """
        for field, value in match.items():
            if not value:  # an unset variable would select more jobs
                raise Invalid(f"{field} is empty: give a value, or leave it out")
        operation = {"action": action.upper().replace("-", "_"), "filter": match, "all": all}
        operation |= answered(no_effect=no_effect, same_key=same_key, repeat=repeat) | forced(force)
        if top_level:
            operation["top_level"] = True
        message = {"id": new_id(), "operation": operation, "reason": reason}
        started = self.call("StartBulk", {**message, "jobs": per_second, "period_ms": 1000})["id"]
        while True:
            listed = self._read("ListBulks", {}).get("bulks", [])
            status = next((s for s in listed if s["id"] == started), {"state": "no longer listed"})
            if status["state"] != "RUNNING":
                break
            time.sleep(0.25)
        if status["state"] != "DONE":
            raise Conflict(f"bulk operation {started} is {status['state']}")
        if "rejected" in status:
            raise Conflict(
                f"bulk operation {started} changed {status.get('done', 0)} jobs, and rejected "
                f"{status['rejected']}; the last: {status.get('lastRejection', '')}"
            )
        return int(status.get("done", 0))

    def pause(self, job_id: str, *, before: str = "", reason: str = "") -> None:
        """Stops a job from starting tasks, now or before a step. Running tasks finish."""
        self.call("PauseJob", {"id": job_id, "before": before, "reason": reason})

    def resume(self, job_id: str) -> None:
        """Resumes a paused job."""
        self.call("ResumeJob", {"id": job_id})

    def change_input(
        self,
        job_id: str,
        value: Any,
        *,
        step: str = "",
        no_effect: Steps = (),
        same_key: Steps = (),
        repeat: Steps = (),
    ) -> None:
        """Replaces the input of an unfinished job, or of one of its waiting steps.

        A step that was tried needs an answer, as in retry.
        """
        doc = self.upload(document(value, "the input"))
        answers = answered(no_effect=no_effect, same_key=same_key, repeat=repeat)
        self.call("ChangeInput", {"id": job_id, "step": step, "input": doc, **answers})

    def fork(
        self,
        job_id: str,
        from_step: str = "",
        *,
        results: Mapping[str, Any] | None = None,
        no_effect: Steps = (),
        repeat: Steps = (),
        force: bool = False,
        **given: Any,
    ) -> Job[Any]:
        """Starts a new job from a step of another one, and reuses the earlier results.

        `input` replaces the job's input, and `results` those of earlier steps. A step that may
        have had its effect needs an answer, as in retry. The fork replaces a failed original, which
        needs `force` for an attached child job.
        """
        message: dict[str, Any] = {"id": job_id, "from": from_step, "new_id": new_id()}
        message |= answered(no_effect=no_effect, repeat=repeat) | forced(force)
        if "input" in given:
            message["input"] = {"inline": base(document(given.pop("input"), "the input"))}
        if given:
            raise Invalid(f"fork has no option {', '.join(sorted(given))}")
        message["results"] = {
            step: base(document(value, f"the result of {step}"))
            for step, value in (results or {}).items()
        }
        return Job(self, self.call("ForkJob", message)["id"])

    def views(self, job_id: str) -> dict[str, Any]:
        """The views that a job has published, by name."""
        shown = self._read("ListShown", {"id": job_id}).get("shown", [])
        return {s["name"]: value_of(base64.b64decode(s["value"])) for s in shown}

    def upload(self, doc: bytes) -> dict[str, Any]:
        """The API's Value for a JSON document. A large one is uploaded in chunks first."""
        if len(doc) <= INLINE_MAX:
            return {"inline": base(doc)}
        blob = secrets.token_bytes(16)
        sums = hashlib.sha256()
        for i in range(0, len(doc), INLINE_MAX):
            chunk = doc[i : i + INLINE_MAX]
            self.call(
                "PutChunk", {"blob": base(blob), "index": i // INLINE_MAX, "data": base(chunk)}
            )
            sums.update(hashlib.sha256(chunk).digest())
        return {"blob": {"id": base(blob), "size": str(len(doc)), "sha256": base(sums.digest())}}

    def _for_workers(self) -> Client:
        """This client with the workers' token."""
        if self._worker_nodes is self.nodes:
            return self
        other = copy.copy(self)
        other.nodes = self._worker_nodes
        return other

    def _read(self, method: str, message: dict[str, Any]) -> dict[str, Any]:
        request = in_namespace(method, message, self.namespace)
        return self.nodes.call(method, request, self.timeout, changes=False)

    def _pages(self, method: str, message: dict[str, Any], field: str) -> Iterator[dict[str, Any]]:
        token = ""
        while True:
            page = self._read(method, {**message, "page_token": token})
            yield from page.get(field, [])
            if not (token := page.get("nextPageToken", "")):
                return

    def _submit(
        self, graph: Graph, doc: Any, options: Mapping[str, Any], decode: Decoder | None
    ) -> Job[Any]:
        job, _ = self._job(graph, doc, options)
        try:
            (result,) = self._send([job])
            if "error" in result:
                raise rejection(result)
        except OutcomeUnknown as e:
            name_job(e, job)
            raise
        return Job(self, result["id"], result.get("existing", False), decode)

    def _job(
        self, graph: Graph, doc: Any, options: Mapping[str, Any]
    ) -> tuple[dict[str, Any], int]:
        """A Job message and its size."""
        job = job_message(graph, options)
        size = len(document(job, "an option"))
        job["input"] = self.upload(document(doc, "the input"))
        return job, size + len(job["input"].get("inline", ""))

    def _send(self, jobs: list[dict[str, Any]]) -> list[dict[str, Any]]:
        results: list[dict[str, Any]] = self.call("SubmitJobs", {"jobs": jobs})["results"]
        for result in results:
            for note in result.get("notes", ()):  # why no worker can run the job yet
                warn_once(note)
        return results
