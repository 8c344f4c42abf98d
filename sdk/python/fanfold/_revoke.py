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

REVOKED = "revoked without terminate"  # workers of other releases compare it, so it must not change

_log = logging.getLogger("fanfold")
_WATCH_INTERVAL = 1.0
_CHECK_TIMEOUT = 2.0  # a failure's report waits for the check


def revoke(client: Client, job_id: str, terminate: bool) -> None:
    job = client._read("GetJob", {"id": job_id})["job"]
    if job["state"] in FINAL_STATES:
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
    """Covers what no worker reports as a failure, such as a crash or a shutdown."""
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

    def cancel_if_revoked(self, job_id: str) -> None:
        """After an error the job stays paused, which also prevents the retry."""
        if self._forbidden:
            return
        nodes = self._client.nodes
        ask = {"id": job_id, "namespace": self._client.namespace}
        try:
            job = nodes.call("GetJob", ask, _CHECK_TIMEOUT, changes=False)["job"]
        except Error as e:
            self._forbidden = e.code == "FORBIDDEN"
            return
        if job.get("pause", {}).get("reason") == REVOKED:
            with contextlib.suppress(Error):
                nodes.call("CancelJob", ask | {"reason": REVOKED}, _CHECK_TIMEOUT)
