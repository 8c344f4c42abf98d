"""The process that forks pool processes.

Forking a process that has threads is unsafe, and starting a new interpreter would import the
application again, perhaps in a newer version. So the worker forks this server once, before it has
threads. It also kills the pool if the worker dies.
"""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import struct
import traceback
from collections.abc import Callable
from typing import NoReturn

from ._output import flush
from ._signals import handling

_REQUEST = struct.Struct("?i")  # spawn for a slot, or reap a process
_REPLY = struct.Struct("i")

Main = Callable[[socket.socket, int], None]


class ForkServer:
    """Its methods raise OSError if the server has died."""

    def __init__(self, main: Main) -> None:
        self._sock, theirs = socket.socketpair()
        flush()  # or each process would write the buffered output again
        self._pid = os.fork()
        if self._pid == 0:
            self._sock.close()
            _exit_after(lambda: _serve(theirs, main))
        theirs.close()

    def spawn(self, slot: int) -> tuple[int, socket.socket]:
        """Starts main(socket, slot) in a process group of its own."""
        ours, theirs = socket.socketpair()
        with theirs:
            socket.send_fds(self._sock, [_REQUEST.pack(True, slot)], [theirs.fileno()])
        if (pid := self._reply()) < 0:
            raise OSError(-pid, os.strerror(-pid))
        return pid, ours

    def reap(self, pid: int) -> int:
        """Kills a process with its descendants, and returns its exit code or negated signal.

        Until then its ID cannot be reused, so it is safe to signal.
        """
        self._sock.sendall(_REQUEST.pack(False, pid))
        return self._reply()

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._sock.shutdown(socket.SHUT_RDWR)
            os.waitpid(self._pid, 0)
        self._sock.close()

    def _reply(self) -> int:
        data = self._sock.recv(_REPLY.size, socket.MSG_WAITALL)
        if len(data) < _REPLY.size:
            raise OSError("the fork server has exited")
        return int(_REPLY.unpack(data)[0])


def kill_group(pid: int) -> None:
    for target in (-pid, pid):  # a new process may not have its group yet
        with contextlib.suppress(OSError):
            os.kill(target, signal.SIGKILL)


def ignore(*_: object) -> None:
    """A signal handler. Unlike SIG_IGN, it is not inherited by programs that a task runs."""


def _serve(sock: socket.socket, main: Main) -> None:
    os.setsid()  # signals to the worker's process group, such as Ctrl-C, are for the worker
    with open(os.devnull) as null:
        os.dup2(null.fileno(), 0)
    for number in (signal.SIGTERM, signal.SIGCHLD):
        signal.signal(number, signal.SIG_DFL)
    children: set[int] = set()
    try:
        with (
            handling({signal.SIGTERM: ignore, signal.SIGINT: ignore}),
            contextlib.suppress(ConnectionError),
        ):
            while True:
                data, fds, _, _ = socket.recv_fds(sock, _REQUEST.size, 1)
                if not data:
                    return
                spawn, number = _REQUEST.unpack(data)
                if spawn:
                    reply = _spawn(sock, socket.socket(fileno=fds[0]), number, main)
                    children |= {reply} if reply > 0 else set()
                else:
                    kill_group(number)
                    children.remove(number)
                    reply = os.waitstatus_to_exitcode(os.waitpid(number, 0)[1])
                sock.sendall(_REPLY.pack(reply))
    finally:
        for pid in children:
            kill_group(pid)
            os.waitpid(pid, 0)


def _spawn(server: socket.socket, sock: socket.socket, slot: int, main: Main) -> int:
    with sock:
        sock.set_inheritable(False)
        try:
            pid = os.fork()
        except OSError as e:
            return -(e.errno or 1)
        if pid == 0:
            server.close()
            os.setpgid(0, 0)
            _exit_after(lambda: main(sock, slot))
        return pid


def _exit_after(body: Callable[[], None]) -> NoReturn:
    """A forked process must not return into its parent's stack or run its atexit functions."""
    code = 1
    try:
        body()
        code = 0
    except BaseException:
        traceback.print_exc()
    finally:
        flush()
        os._exit(code)
