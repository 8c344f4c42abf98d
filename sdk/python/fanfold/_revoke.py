"""Celery's `revoke`: running tasks finish, and no further task or attempt starts.

A plain cancellation would interrupt the running tasks. So its reason is REVOKED, which tells Python
workers to let them finish.

A canceled job has no result, although Celery keeps that of a task which was revoked too late. So a
job whose last tasks are running is only paused. If they succeed, so does the job. If one needs
another attempt, the pause holds that back until its worker or the revoking process cancels the job.
"""

from __future__ import annotations

import contextlib
import logging
import threading
import time
from typing import TYPE_CHECKING, Any

from ._errors import Conflict, Error, NotFound, Unavailable
from ._results import FINAL_STATES
from ._warnings import warn_once

if TYPE_CHECKING:
    from ._client import Client

REVOKED = "revoked without terminate"  # nodes and workers compare it, so it must not change

_log = logging.getLogger("fanfold")
_WATCH_INTERVAL = 1.0
_SHUTDOWN_WAIT = 2.0
_MAX_CHECKS = 10_000


def revoke(client: Client, job_id: str, terminate: bool) -> None:
    job = client._read("GetJob", {"id": job_id})["job"]
    if terminate and job["state"] == "CANCELED" and job.get("cancelReason") == REVOKED:
        client.cancel(job_id, "revoked")
    elif job["state"] in FINAL_STATES:
        _log.warning("revoke has no effect: job %s has finished as %s", job_id, job["state"])
    elif terminate:
        client.cancel(job_id, "revoked")
    elif _runs_last_tasks(job) and _pause(client, job_id):
        watcher = threading.Thread(
            target=_watch, args=(client, job_id), name="fanfold-revoke", daemon=True
        )
        watcher.start()
    else:
        client.cancel(job_id, REVOKED)


def _runs_last_tasks(job: dict[str, Any]) -> bool:
    """Whether the job can succeed without starting anything else."""
    left = [step for step in job.get("steps", []) if step["state"] != "SUCCESS"]
    return bool(left) and all(map(_is_fully_started, left))


def _is_fully_started(step: dict[str, Any]) -> bool:
    started, succeeded, total = (int(step.get(key, 0)) for key in ("started", "succeeded", "total"))
    return step["kind"] in ("task", "map") and started > 0 and started + succeeded == total


def _pause(client: Client, job_id: str) -> bool:
    try:
        client.pause(job_id, reason=REVOKED)
    except Conflict:  # it has finished meanwhile
        return False
    except Error as e:
        if e.code != "FORBIDDEN":
            raise
        warn_once("without the role operate, revoke drops the result of a task that is running")
        return False
    return True


def _watch(client: Client, job_id: str) -> None:
    """Covers a worker that is lost, or that cannot cancel the job."""
    while True:
        try:
            job = client._read("GetJob", {"id": job_id})["job"]
            if job["state"] != "PAUSED":
                return
            if not _runs_last_tasks(job):
                client.cancel(job_id, REVOKED)
                return
        except Unavailable:
            pass
        except NotFound:
            return
        except Error as e:
            _log.warning("job %s is revoked, and may stay paused: %s", job_id, e)
            return
        time.sleep(_WATCH_INTERVAL)


class RevokedRetries:
    """A worker's part. It needs the application's client: the role work cannot read a job."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._forbidden = False
        self._lock = threading.Lock()  # guards the following
        self._jobs: dict[str, None] = {}  # to check, the latest first
        self._thread: threading.Thread | None = None

    def check(self, job_id: str) -> None:
        """Cancels the job in the background, if it is revoked. Until then, its pause holds it."""
        with self._lock:
            if self._forbidden or len(self._jobs) >= _MAX_CHECKS:
                return
            self._jobs[job_id] = None
            if self._thread is None:
                thread = threading.Thread(target=self._run, name="fanfold-revoked", daemon=True)
                with contextlib.suppress(RuntimeError):  # no thread is left; the next call retries
                    thread.start()
                    self._thread = thread

    def finish(self) -> None:
        """Gives the checks for a shutdown's released tasks a moment, and drops the rest."""
        if thread := self._thread:
            thread.join(_SHUTDOWN_WAIT)
        with self._lock:
            self._jobs.clear()

    def _run(self) -> None:
        while True:
            with self._lock:
                if self._forbidden or not self._jobs:
                    self._thread = None
                    return
                job_id, _ = self._jobs.popitem()
            try:
                self._cancel_if_revoked(job_id)
            except Exception as e:  # the job stays paused, which also prevents the retry
                self._forbidden = isinstance(e, Error) and e.code == "FORBIDDEN"
                _log.debug("cannot check whether job %s is revoked: %r", job_id, e)

    def _cancel_if_revoked(self, job_id: str) -> None:
        job = self._client._read("GetJob", {"id": job_id})["job"]
        if job.get("pause", {}).get("reason") == REVOKED:
            self._client.cancel(job_id, REVOKED)
