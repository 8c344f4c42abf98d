"""Keeps a worker's lease while its heartbeats wait behind large results on the stream.

On a slow link the lease would run out, which stops the tasks that must not overlap. So the worker
sends heartbeats in requests of their own, for as long as the stream delivers messages.
"""

from __future__ import annotations

import contextlib
import json
import threading
import time

from ._errors import Error
from ._session import Message, Session
from ._wire import Lost, Nodes, Refused

_MAX_WAIT = 300.0  # because keep-alive messages do not prove that the upload advances


class SlowUpload:
    """It belongs to one stream. The session's lock guards it."""

    def __init__(self, session: Session, nodes: Nodes, node: str) -> None:
        self._session, self._nodes, self._node = session, nodes, node
        self._since: float | None = None  # of the first heartbeat after the stream's latest answer
        self._beating = False  # one is unanswered

    def outlast(self, message: Message) -> None:
        """Sends a heartbeat if one is due. The message has just arrived on the stream."""
        session, now = self._session, time.monotonic()
        if message.get("heartbeat") or message.get("acks"):
            self._since = None
        # The stream's own heartbeat is late once two fifths of the lease have passed. An empty
        # message hints at a full link sooner, where even a new connection takes seconds.
        due_after = 2 / 5 if message else 1 / 5
        if self._beating or not session.waits_for_upload(now, due_after):
            return
        if self._since is None:
            self._since = now
        waited = now - self._since
        if waited > _MAX_WAIT:
            return
        if waited > session.heartbeat:
            session.warn_of_slow_upload()
        request = session.lone_heartbeat()
        thread = threading.Thread(
            target=self._beat, args=(request,), name="fanfold-heartbeat", daemon=True
        )
        with contextlib.suppress(RuntimeError):  # no thread can start at the interpreter's exit
            thread.start()
            self._beating = True

    def _beat(self, request: Message) -> None:
        """After a failure, the stream's next message causes another heartbeat."""
        session, sent = self._session, time.monotonic()
        body = json.dumps(request).encode()
        with contextlib.suppress(Lost, Refused, Error, ValueError):
            answer = self._nodes.post(self._node, "SendWork", body, 3 * session.heartbeat)
            # The response overtakes the stream's revocations, so it repeats them.
            revokes = json.loads(answer).get("revokes", [])
            with session.lock:
                session.receive({"revokes": revokes})
                session.polled([], sent)
        with session.lock:
            self._beating = False
