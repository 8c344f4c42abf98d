"""The results that go ahead of their reports, in pieces. It does no I/O: see _upload_sender.

A large result in a report would hold up the heartbeats behind it, and start over after each
timeout. The leader is told that the function has finished, and then waits for as long as pieces
arrive (docs/internals/sessions.md).
"""

from __future__ import annotations

import dataclasses
import itertools
import math
import secrets
import time
from collections.abc import Callable
from typing import Any

from ._attempt import Fence

# A result of up to SMALL bytes always travels in its report, and one above LARGE never does. Those
# in between do if they fit into the window.
SMALL, LARGE = 1 << 10, 32 << 10
UPLOADS_VERSION = 12  # the cluster version from which every node knows the protocol
STALL_TTLS = 4  # for how long uploads may stand still; the leader has the same limit
_FINISHED_AFTER = 0.1  # a quicker upload costs no log entry
_MAX_FINISHED = 1000  # in one message
_MAX_PIECE = 768 << 10
_MAX_PIECES = 8  # in flight; each needs a thread and a connection
_MIN_WINDOW, _MAX_WINDOW = 4 << 10, 8 << 20
_WINDOW_TIME = 1.0


class Window:
    """Limits the unacknowledged bytes to what the link delivers in about a second.

    So a request meets its usual timeout on any link, and heartbeats do not wait for long.
    """

    def __init__(self) -> None:
        self.size = LARGE
        self.max_piece = _MAX_PIECE  # what a proxy's body limit admits

    def adjust(self, piece: Piece, took: float, limit: float) -> None:
        """At most doubles in a round trip. A mostly unused window says nothing of a larger one."""
        speed = min(_WINDOW_TIME, limit) / max(took, 1e-9)  # 1 is as quick as necessary
        if speed < 0.5:
            self.size = max(int(speed * self.size), _MIN_WINDOW)
        elif speed > 1 and 2 * piece.load >= self.size:
            self.size = min(self.size + int(min(speed - 1, 1) * piece.size), _MAX_WINDOW)

    def shrink(self, piece: Piece) -> None:
        """Handles a piece that no node has answered."""
        self.size = max(min(self.size, piece.size // 2), _MIN_WINDOW)

    def lower_max_piece(self, piece: Piece) -> bool:
        """Handles a proxy's status 413, and returns whether the next piece will be smaller."""
        self.max_piece = max(min(self.max_piece, piece.size // 2), _MIN_WINDOW)
        return self.max_piece < piece.size


@dataclasses.dataclass(eq=False)
class Upload:
    place: dict[str, Any]  # the attempt's fence and task
    doc: bytes
    deliver: Callable[[dict[str, Any]], None]  # gets the Value that stands for doc
    id: str = dataclasses.field(default_factory=lambda: secrets.token_hex(16))
    offset: int = 0  # how much the leader has
    in_flight: bool = False
    failures: int = 0  # in a row


@dataclasses.dataclass(eq=False)
class Piece:
    upload: Upload
    size: int
    load: int  # the unacknowledged bytes when it was sent, with its own


class Uploads:
    """The worker's lock guards it."""

    def __init__(self) -> None:
        # Starts a request that ends with a call of `end`, and returns whether it could.
        self.send: Callable[[Piece], bool] = lambda piece: False
        self.window = Window()
        self.all: dict[Fence, Upload] = {}  # until their reports are answered
        self.advanced = 0.0  # when the leader last took a piece, or the queue began to fill
        self.told_to_wait = -math.inf  # when a node last said that it has no leader or no room
        self._queue: dict[Upload, None] = {}  # the incomplete ones, oldest first
        self._finished_due: dict[Upload, float] = {}  # when to tell the leader, earliest first
        self._pieces: set[Piece] = set()
        self._inline: dict[Fence, int] = {}  # sizes above SMALL in unanswered reports
        self._inline_bytes = 0

    def admit(self, fence: Fence, size: int) -> bool:
        """Whether a result may travel in its report. It then counts until `forget`."""
        if size <= SMALL:
            return True
        if size > LARGE or self._inline_bytes + size > self.window.size:
            return False
        self._inline[fence] = size
        self._inline_bytes += size
        return True

    def start(self, fence: Fence, upload: Upload) -> None:
        self.forget(fence)
        now = time.monotonic()
        if not self._queue:
            self.advanced = now
        self.all[fence] = upload
        self._queue[upload] = None
        self._finished_due[upload] = now + _FINISHED_AFTER
        self.send_pieces()

    def forget(self, fence: Fence) -> None:
        self._inline_bytes -= self._inline.pop(fence, 0)
        if upload := self.all.pop(fence, None):
            self._dequeue(upload)

    def _dequeue(self, upload: Upload) -> None:
        self._queue.pop(upload, None)
        self._finished_due.pop(upload, None)

    def is_uploading(self, fence: Fence) -> bool:
        return self.all.get(fence) in self._queue

    def resend(self) -> None:
        """For a new channel, whose leader or proxy may be another."""
        self.window.max_piece = _MAX_PIECE
        self._finished_due = dict.fromkeys(self._queue, 0.0)

    def next_due(self) -> float:
        return next(iter(self._finished_due.values()), math.inf)

    def take_finished(self, now: float) -> list[dict[str, Any]]:
        """The Finished messages that are due."""
        oldest = itertools.islice(self._finished_due.items(), _MAX_FINISHED)
        due = [upload for upload, at in oldest if at <= now]
        for upload in due:
            del self._finished_due[upload]
        return [upload.place for upload in due]

    def send_pieces(self) -> None:
        """Fills the window. The oldest upload comes first: side by side, all would finish late."""
        window = self.window
        for upload in self._queue:
            if upload.in_flight:
                continue
            size = min(len(upload.doc) - upload.offset, window.size, window.max_piece)
            sending = size + sum(piece.size for piece in self._pieces)
            if sending > window.size or len(self._pieces) == _MAX_PIECES:
                return
            piece = Piece(upload, size, sending + self._inline_bytes)
            if not self.send(piece):
                return
            upload.in_flight = True
            self._pieces.add(piece)

    def acknowledge(self, upload: Upload, offset: int, value: dict[str, Any] | None) -> None:
        """Handles the leader's response to a piece. The last one has the value."""
        upload.failures = 0
        upload.offset = offset
        self.advanced = time.monotonic()
        if value and upload in self._queue:
            self._dequeue(upload)
            upload.deliver(value)

    def release(self, piece: Piece) -> None:
        """Gives a piece's part of the window to the next ones."""
        self._pieces.discard(piece)
        self.send_pieces()

    def end(self, piece: Piece) -> None:
        piece.upload.in_flight = False
        self.release(piece)
