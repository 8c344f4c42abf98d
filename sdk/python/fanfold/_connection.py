"""Keeps a session connected to the leader, over any transport that implements Channel."""

from __future__ import annotations

import logging
import random
import threading
import time
from typing import Protocol

from ._errors import Error
from ._polling import Polling
from ._session import Message, Session
from ._stream import Stream
from ._wire import Lost, Nodes, Refused

_log = logging.getLogger("fanfold")
_DIRECT_WAIT = 0.25  # for the test of the leader's own address, before a proxy or follower is used
_RETEST_AFTER = 300.0  # whether a proxy passes streams


class Channel(Protocol):
    """Carries WorkRequests to one node and WorkResponses back.

    One thread sends and another receives. Both raise Lost, or Refused with the node's error.
    """

    def send(self, message: Message) -> None: ...
    def receive(self) -> Message: ...

    def silence(self, seconds: float) -> None:
        """Sets how long receive waits."""

    def end(self) -> None:
        """Tells the node that no more messages follow."""

    def hang_up(self) -> None:
        """Makes a blocked send or receive fail. Any thread may call it."""

    def close(self) -> None: ...


class Connection(threading.Thread):
    """Runs until the session is closed, or sets `error` if the cluster rejects the worker."""

    def __init__(self, session: Session, nodes: Nodes, warn_after: float) -> None:
        super().__init__(name="fanfold-connection", daemon=True)
        self.error: Error | None = None
        self._session, self._nodes, self._warn_after = session, nodes, warn_after
        self._channel: Channel | None = None
        self._tries = 0
        self._alone_since: float | None = None

    def run(self) -> None:
        while not self._session.closed:
            node, pause, leader = self._nodes.pick(), 0.0, ""
            try:
                node, proxied = self._nodes.survey(node, _DIRECT_WAIT)
                self._connect(node, proxied)
            except Refused as e:
                # STALE: the session expired, and the next hello opens a new one.
                if not self._session.closed and not e.passing and e.error.code != "STALE":
                    self.error = e.error
                    return
                pause, leader = e.error.retry_after, e.leader
                self._warn(e)
            except Error as e:  # the client is closed, or does not trust the node
                self.error = e
                return
            except Exception as e:  # Lost, or something other than a node answered
                self._warn(e)
            self._nodes.leave(node)
            redirected = leader and self._nodes.follow(leader) and self._tries < 3
            self._tries = min(self._tries + 1, 4)
            if not redirected and not self._session.closed:
                time.sleep(pause + random.uniform(0.001, 0.025 * 2**self._tries))

    def _warn(self, why: Exception) -> None:
        name = self._session.name
        _log.debug("worker %s lost its stream or could not open one: %r", name, why)
        if self._alone_since is None:
            self._alone_since = time.monotonic()
        elif time.monotonic() - self._alone_since > self._warn_after and not self._session.closed:
            _log.warning("worker %s cannot reach a leader; still retrying: %s", name, why)
            self._alone_since = float("inf")  # once per outage

    def _connect(self, node: str, proxied: bool) -> None:
        nodes, now = self._nodes, time.monotonic()
        if proxied and now - nodes.routes.buffered.get(node, -_RETEST_AFTER) < _RETEST_AFTER:
            self._serve(Polling(nodes, node, self._session), basic=False)
            return
        stream = Stream(nodes, node, "Work", proxied)
        try:
            self._serve(stream, basic=False)
        except Lost:
            if proxied and not stream.answered:
                nodes.routes.buffered[node] = now
            raise
        except Refused as e:
            if proxied and e.error.code == "HTTP":  # such as 411, for a request without a length
                nodes.routes.buffered[node] = now
                return
            # In JSON, an older node rejects the fields that it does not know.
            if e.error.code != "INVALID" or "unknown field" not in str(e):
                raise
            self._serve(Stream(nodes, node, "Work", proxied), basic=True)

    def _serve(self, channel: Channel, basic: bool) -> None:
        session = self._session
        sender = threading.Thread(
            target=self._send, args=(channel,), name="fanfold-sender", daemon=True
        )
        try:
            sent = time.monotonic()
            with session.lock:
                hello = session.hello(basic)
            channel.send(hello)
            message = channel.receive()
            with session.lock:
                session.welcome(message.get("welcome", {}), sent)
                self._channel = channel
            channel.silence(session.heartbeat + 3.0)
            self._tries, self._alone_since = 0, None
            sender.start()
            while True:
                with session.lock:
                    if not session.receive(message):
                        return
                message = channel.receive()
        finally:
            with session.lock:
                self._channel = None
                session.lock.notify_all()
            channel.hang_up()
            if sender.ident is not None:
                sender.join()
            channel.close()

    def _send(self, channel: Channel) -> None:
        session = self._session
        while True:
            with session.lock:
                if self._channel is not channel:
                    return
                now = time.monotonic()
                if not (message := session.next_message(now)):
                    session.lock.wait(max(0.001, session.next_due() - now))
                    continue
            try:
                channel.send(message)
            except (Lost, Refused, Error, ValueError):
                channel.hang_up()  # the receiver reports why
                return
            if message.get("goodbye"):
                channel.end()
                return
