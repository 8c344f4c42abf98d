"""Messages between the worker and its own processes. They hold JSON's types, tuples and bytes."""

from __future__ import annotations

import marshal
import socket
import struct
from typing import Any

_HEADER = struct.Struct("I")

# The worker stops a task by writing this record to the process's slot of a shared page, and then
# sending SIGUSR1: the task's sequence number, the index of the cause, and whether to raise.
STOP = struct.Struct("QB?6x")
CAUSES = ("canceled", "timeout", "lost", "draining")


class Pipe:
    def __init__(self, sock: socket.socket) -> None:
        self.sock = sock
        self._buffer = bytearray()

    def send(self, message: tuple[Any, ...]) -> None:
        data = marshal.dumps(message)
        self.sock.sendall(_HEADER.pack(len(data)) + data)

    def receive(self) -> list[tuple[Any, ...]]:
        """Reads once, and returns the messages that are complete. Raises EOFError at the end."""
        try:
            data = self.sock.recv(1 << 16)
        except ConnectionError:
            data = b""
        if not data:
            raise EOFError
        buffer, messages = self._buffer, []
        buffer += data
        while len(buffer) >= _HEADER.size:
            end = _HEADER.size + _HEADER.unpack_from(buffer)[0]
            if len(buffer) < end:
                break
            messages.append(marshal.loads(buffer[_HEADER.size : end]))
            del buffer[:end]
        return messages
