"""Sends the pieces of a worker's uploads, each in a thread and on a connection of its own."""

from __future__ import annotations

import json
import logging
import math
import random
import threading
import time
from urllib.parse import urlencode

from ._attempt import job_of
from ._client import Client
from ._errors import Error
from ._session import Message, Session
from ._uploads import UPLOADS_VERSION, Piece
from ._wire import TRY_TIMEOUT, Refused

_log = logging.getLogger("fanfold")

_REJECTION_PAUSE = 2.0
_WARN_AFTER, _WARN_EVERY = 5.0, 60.0  # the first outlasts a failover


class UploadSender:
    def __init__(self, session: Session, client: Client) -> None:
        self._session, self._client = session, client
        self._uploads = session.outbox.uploads
        self._warning_due = -math.inf

    def start(self, piece: Piece) -> bool:
        if self._session.closed:
            return False
        try:
            threading.Thread(
                target=self._send, args=(piece,), name="fanfold-upload", daemon=True
            ).start()
        except RuntimeError:  # the system has no thread left; the next heartbeat tries again
            return False
        return True

    def _send(self, piece: Piece) -> None:
        node = self._client.nodes.pick()
        try:
            self._deliver(node, piece)
        except Exception as e:  # also if something other than a node has answered
            time.sleep(self._recover(node, piece, e))
        with self._session.lock:
            self._uploads.end(piece)

    def _deliver(self, node: str, piece: Piece) -> None:
        session, nodes, upload = self._session, self._client.nodes, piece.upload
        timeout = TRY_TIMEOUT
        if nodes.routes.proxied.get(node):  # a proxy may keep choosing a frozen node
            timeout = nodes.try_timeout(upload.failures + 1)
        sent = time.monotonic()
        try:
            response = self._post(node, piece, timeout)
        except Refused as e:
            if not e.error._unrouted or session.cluster_version >= UPLOADS_VERSION:
                raise
            value = self._client.upload(upload.doc)  # a node of release 0.9 lacks the path
            with session.lock:
                self._uploads.acknowledge(upload, 0, value)
                session.lock.notify_all()
            return
        took = time.monotonic() - sent
        offset, blob = int(response["offset"]), response.get("blob")
        if not blob and not 0 <= offset < len(upload.doc):
            raise ValueError("the response to an upload has an invalid offset")
        with session.lock:
            session.polled([], sent)
            self._uploads.window.adjust(piece, took, min(timeout / 2, session.ttl / 5))
            self._uploads.acknowledge(upload, offset, blob and {"blob": blob})
            if blob:
                session.lock.notify_all()

    def _post(self, node: str, piece: Piece, timeout: float) -> Message:
        upload = piece.upload
        query = {
            "session": self._session.id,
            "namespace": self._client.namespace,
            "id": upload.id,
            "size": len(upload.doc),
            "offset": upload.offset,
        }
        path = f"/v1/worker/upload?{urlencode(query)}"
        data = upload.doc[upload.offset : upload.offset + piece.size]
        response: Message = json.loads(
            self._client.nodes.post(node, path, data, timeout, "octet-stream")
        )
        return response

    def _recover(self, node: str, piece: Piece, failure: Exception) -> float:
        """Learns from a failed request, and returns the pause before the next one.

        Even a final rejection is repeated, because the work is done and a proxy may be repaired.
        The leader ends that wait.
        """
        uploads, now = self._uploads, time.monotonic()
        error = failure.error if isinstance(failure, Refused) else None
        is_passing = isinstance(failure, Refused) and failure.passing
        is_final = isinstance(failure, (Refused, Error)) and not is_passing
        with self._session.lock:
            piece.upload.failures += 1
            if error and error._proxy_status == 413:
                is_final = not uploads.window.lower_max_piece(piece)
            elif not error or error._proxy_status:
                uploads.window.shrink(piece)
            elif not is_final:
                uploads.told_to_wait = now
            if is_final:  # a proxy may reject only this result
                uploads.release(piece)
            if now >= max(uploads.advanced + _WARN_AFTER, self._warning_due):
                self._warning_due = now + _WARN_EVERY
                _log.warning(
                    "the upload of the result of job %s keeps failing, and is retried: %s",
                    job_of(piece.upload.place),
                    failure,
                )
        if not error or error.code not in ("OVERLOADED", "TOO_LARGE"):
            self._client.nodes.leave(node)
        if is_final:
            return _REJECTION_PAUSE
        pause = random.uniform(0.001, 0.025 * 2 ** min(piece.upload.failures, 4))
        return pause + (error.retry_after if error else 0.0)
