"""Stops a task that `revoke` has spared, if its job is then terminated or canceled.

The cluster revokes a lease only once. A second cancellation replaces the job's reason instead,
which every rejected call of the task names. So the worker repeats an empty call, which unlike
GetJob needs only the role work.
"""

from __future__ import annotations

import contextlib
import threading
import time

from ._attempt import Attempt, place_of
from ._client import Client
from ._dispatcher import Dispatcher
from ._errors import Error, has_subcode

_INTERVAL = 1.0


def watch_for_terminate(client: Client, work: Dispatcher, attempt: Attempt) -> None:
    thread = threading.Thread(
        target=_watch, args=(client, work, attempt), name="fanfold-terminate", daemon=True
    )
    with contextlib.suppress(RuntimeError):  # no thread is left; the task then finishes
        thread.start()


def _watch(client: Client, work: Dispatcher, attempt: Attempt) -> None:
    while True:
        time.sleep(_INTERVAL)
        with work.lock:
            if attempt.reported or attempt.fence not in work.attempts:
                return
        if _is_terminated(client, attempt):
            with work.lock:
                work.revoke(attempt.message["fence"], "canceled")
            return


def _is_terminated(client: Client, attempt: Attempt) -> bool:
    message = attempt.message
    request = {"session": attempt.session, "fence": message["fence"], **place_of(message)}
    try:
        client.call("TellJob", request)
    except Error as e:
        return e.code == "CANCELED" and not has_subcode(e, "LET_FINISH")
    return False
