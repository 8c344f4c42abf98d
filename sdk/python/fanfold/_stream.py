"""A stream that goes both ways at once, by HTTP/1.1 (docs/decisions/streams-and-prefetch.md)."""

from __future__ import annotations

import http.client
import io
import json
import math
import selectors
import socket
import ssl
import struct
import threading
import time
from typing import Any, cast
from urllib.parse import urlsplit

from ._errors import is_interruption
from ._wire import SERVICE, TRY_TIMEOUT, Lost, Nodes, envelope, refused_by

_MESSAGE_MAX = 64 << 20
_FIRST_RESPONSE = 1.0  # a proxy that takes longer is assumed to buffer the request
_KEEP_ALIVE_SILENCE = 3.5
_INTERRUPT_CHECK = 0.1


class _Both(io.RawIOBase):
    """A connection that one thread reads and another writes. TLS needs that only one of them is in it at a time."""

    def __init__(self, sock: socket.socket) -> None:
        sock.setblocking(False)
        self._sock = sock
        self._lock = threading.Lock()
        self.silent_for = TRY_TIMEOUT  # how long a read waits
        self.interrupted = False
        self._heard = -math.inf  # when a read last succeeded

    def makefile(self, mode: str) -> io.BufferedReader:  # what http.client asks a socket for
        return io.BufferedReader(self, 64 << 10)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        end = time.monotonic() + self.silent_for
        while True:
            wait = selectors.EVENT_READ
            try:
                with self._lock:
                    size = self._sock.recv_into(buffer)
                self._heard = time.monotonic()
                return size
            except ssl.SSLWantWriteError:
                wait = selectors.EVENT_WRITE
            except (BlockingIOError, ssl.SSLWantReadError):
                pass
            self._wait(wait, end)

    def send(self, data: bytes) -> None:
        end = time.monotonic() + TRY_TIMEOUT
        left = memoryview(data)
        while left:
            wait = selectors.EVENT_WRITE
            try:
                with self._lock:
                    sent = self._sock.send(left)
                left = left[sent:]
                end = time.monotonic() + TRY_TIMEOUT
                continue
            except ssl.SSLWantReadError:
                wait = selectors.EVENT_READ
            except (BlockingIOError, ssl.SSLWantWriteError):
                pass
            try:
                self._wait(wait, end)
            except TimeoutError:
                # On a slow link, a full socket can take longer than that to accept more.
                end = self._heard + TRY_TIMEOUT
                if end < time.monotonic():
                    raise

    def _wait(self, event: int, end: float) -> None:
        with selectors.DefaultSelector() as selector:
            selector.register(self._sock, event)
            while not self.interrupted:
                left = max(0.0, end - time.monotonic())
                if selector.select(min(left, _INTERRUPT_CHECK)):
                    return
                if left <= _INTERRUPT_CHECK:
                    raise TimeoutError("the node stopped responding")
            raise OSError("the stream is no longer used")

    def hang_up(self) -> None:
        """Ends both directions; a read that waits returns."""
        try:
            self._sock.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass

    def close(self) -> None:
        self._sock.close()
        super().close()


class Stream:
    """Messages to and from a node. One thread sends, one receives."""

    def __init__(self, nodes: Nodes, node: str, method: str, proxied: bool = False, resumes: bool = False) -> None:
        """Behind a proxy it asks for keep-alive messages, and expects one within its patience."""
        self._io = _Both(nodes.connection(node, TRY_TIMEOUT).sock)
        headers, url = nodes.headers(node), urlsplit(node)
        if resumes:  # admitted even at the node's limit of streams
            headers["Fanfold-Resume"] = "1"
        if proxied:
            headers["Fanfold-Keep-Alive"] = "1"
            self._io.silent_for = _FIRST_RESPONSE
        self._kept_alive = False
        self._nodes, self._node = nodes, node
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        self._head = (
            f"POST {url.path}{SERVICE}{method} HTTP/1.1\r\nHost: {url.netloc}\r\n"
            f"Content-Type: application/connect+json\r\n{lines}Transfer-Encoding: chunked\r\n\r\n"
        ).encode()
        self._answer: Any = None
        self._response: http.client.HTTPResponse | None = None  # also one that has failed

    def send(self, message: dict[str, Any]) -> None:
        data = envelope(json.dumps(message).encode())
        try:
            self._io.send(self._head + b"%x\r\n" % len(data) + data + b"\r\n")
        except (OSError, ValueError) as e:
            raise Lost(e, True) from e
        self._head = b""

    def end(self) -> None:
        """Says that nothing more comes."""
        try:
            self._io.send(b"0\r\n\r\n")
        except (OSError, ValueError):
            pass

    def receive(self) -> dict[str, Any]:
        """The next message. Refused: the node closed the stream, and says why. Lost: it has ended otherwise."""
        try:
            if self._answer is None:  # it comes with the first message
                answer = self._response = http.client.HTTPResponse(cast(socket.socket, self._io), method="POST")
                answer.begin()
                if answer.status != 200:
                    after = answer.getheader("Retry-After") or ""
                    raise self._nodes.refused(self._node, answer.status, after, answer.read(64 << 10))
                self._answer, self._kept_alive = answer, "Fanfold-Keep-Alive" in answer.headers
            flags, size = struct.unpack(">BI", self._exactly(5))
            if size > _MESSAGE_MAX:
                raise Lost(ValueError(f"a message of {size} bytes"), True)
            message: dict[str, Any] = json.loads(self._exactly(size))
        except (OSError, ValueError, http.client.HTTPException) as e:
            raise Lost(e, True) from e
        if flags & 2:
            if "error" in message and not is_interruption(message["error"]):
                raise refused_by(message["error"])
            raise Lost(EOFError("the node closed the stream"), True)
        return message

    @property
    def answered(self) -> bool:
        """A response has begun."""
        return self._answer is not None

    def _exactly(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            more = self._answer.read(size - len(data))
            if not more:
                raise OSError("the connection was closed")
            data += more
        return data

    def silence(self, seconds: float) -> None:
        """How long the node may say nothing."""
        self._io.silent_for = min(seconds, _KEEP_ALIVE_SILENCE) if self._kept_alive else seconds

    def interrupt(self) -> None:
        self._io.interrupted = True

    def close(self) -> None:
        self._io.hang_up()
        if self._response is not None:  # its finalizer would flush a closed stream, and print a traceback
            self._response.close()
        self._io.close()
