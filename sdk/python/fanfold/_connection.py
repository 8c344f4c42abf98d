"""Keeps a session connected to the leader, over any transport that implements Channel."""

from __future__ import annotations

import logging
import random
import threading
import time
from typing import Protocol

from ._errors import Error
from ._polling import Polling
from ._proxy_pause import ProxyPause
from ._session import Message, Session
from ._stream import Stream
from ._wire import Lost, Nodes, Refused

_log = logging.getLogger("fanfold")
_DIRECT_WAIT = 0.25  # for the test of the leader's own address, before a proxy or follower is used
_RETEST_AFTER = 300.0  # whether a proxy passes streams
_UNANSWERED_MAX = 3  # hellos that are kept open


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

    def interrupt(self) -> None:
        """Makes send and receive fail soon, unnoticed by the node. Any thread may call it."""

    def close(self) -> None: ...


class Connection(threading.Thread):
    """Runs until the session is closed, or sets `error` if the cluster rejects the worker.

    The leader takes a closed connection for a dead process. So a channel that has failed stays
    open, unused, until a later one is welcomed.
    """

    def __init__(self, session: Session, nodes: Nodes, warn_after: float) -> None:
        super().__init__(name="fanfold-connection", daemon=True)
        self.error: Error | None = None
        self._session, self._nodes, self._warn_after = session, nodes, warn_after
        self._channel: Channel | None = None
        self._welcomed: Channel | None = None  # the latest
        self._unanswered: list[Channel] = []  # later ones, whose hello may have arrived
        self._tries = 0
        self._alone_since: float | None = None
        self._proxy_pause = ProxyPause()
        self._warned_alone = False
        self._proxy = ""  # the address of the latest welcomed channel, if that is a proxy

    def run(self) -> None:
        try:
            self._reconnect()
        finally:
            self._replace(None)

    def _replace(self, welcomed: Channel | None) -> None:
        """Closes all other channels."""
        for old in (self._welcomed, *self._unanswered):
            if old is not None and old is not welcomed:
                old.close()
        self._welcomed, self._unanswered = welcomed, []

    def _reconnect(self) -> None:
        outage_pause = 0.0
        while not self._session.closed:
            node, pause, leader = self._nodes.pick(), 0.0, ""
            proxy_status = 0
            try:
                if outage_pause and node == self._proxy:
                    proxied = True  # a survey would double the requests that a rate limit counts
                else:
                    node, proxied = self._nodes.survey(node, _DIRECT_WAIT)
                self._connect(node, proxied)
            except Refused as e:
                if not self._session.closed and not self._passes(e):
                    self.error = e.error
                    return
                pause, leader = e.error.retry_after, e.leader
                proxy_status = e.error._proxy_status
                self._warn(e)
            except Error as e:  # the client is closed, or does not trust the node
                self.error = e
                return
            except Exception as e:  # Lost, or something other than a node answered
                self._warn(e)
            outage_pause = self._outage_pause(proxy_status)
            pause += outage_pause
            self._nodes.leave(node)
            redirected = leader and self._nodes.follow(leader) and self._tries < 3
            self._tries = min(self._tries + 1, 4)
            if not redirected and not self._session.closed:
                time.sleep(pause + random.uniform(0.001, 0.025 * 2**self._tries))

    def _outage_pause(self, proxy_status: int) -> float:
        """What to add to the usual pause after a try that ended with this status."""
        if self._alone_since is None:
            return 0.0
        now = time.monotonic()
        pause = self._proxy_pause.after(proxy_status, now - self._alone_since, now)
        # A cluster that returns from an outage renews the lease, which may be short.
        return min(pause, self._session.heartbeat)

    def _passes(self, e: Refused) -> bool:
        if e.error.code == "HTTP":  # a proxy's own answer; at the start, the address may be wrong
            return self._welcomed is not None
        return e.passing or e.error.code == "STALE"  # the next hello opens a new session

    def _warn(self, why: Exception) -> None:
        name = self._session.name
        _log.debug("worker %s lost its stream or could not open one: %r", name, why)
        if self._alone_since is None:
            self._alone_since = time.monotonic()
            self._warned_alone = False
        elif self._warned_alone:  # once per outage
            return
        elif time.monotonic() - self._alone_since > self._warn_after and not self._session.closed:
            _log.warning("worker %s cannot reach a leader; still retrying: %s", name, why)
            self._warned_alone = True

    def _connect(self, node: str, proxied: bool) -> None:
        nodes, now = self._nodes, time.monotonic()
        if proxied and now - nodes.routes.buffered.get(node, -_RETEST_AFTER) < _RETEST_AFTER:
            self._serve(Polling(nodes, node, self._session), node, proxied)
            return
        stream = Stream(nodes, node, "Work", proxied, resumes=self._session.id != "0")
        try:
            self._serve(stream, node, proxied)
        except Lost:
            if proxied and not stream.answered:
                nodes.routes.buffered[node] = now
            raise
        except Refused as e:
            if not proxied or e.error.code != "HTTP":
                raise
            nodes.routes.buffered[node] = now  # such as after 411, for a request without a length

    def _serve(self, channel: Channel, node: str, proxied: bool) -> None:
        session = self._session
        sender = threading.Thread(
            target=self._send, args=(channel,), name="fanfold-sender", daemon=True
        )
        self._unanswered.append(channel)
        try:
            sent = time.monotonic()
            with session.lock:
                hello = session.hello()
            channel.send(hello)
            message = channel.receive()
            with session.lock:
                session.welcome(message.get("welcome", {}), sent)
                self._channel = channel
            self._replace(channel)
            self._proxy = node if proxied else ""
            channel.silence(session.heartbeat + 3.0)
            self._tries, self._alone_since = 0, None
            self._proxy_pause.welcomed()
            sender.start()
            while True:
                with session.lock:
                    if not session.receive(message):
                        return
                message = channel.receive()
        except Refused:
            if (
                channel in self._unanswered
            ):  # it was never attached, and must not displace one that is
                self._unanswered.remove(channel)
                channel.close()
            raise
        finally:
            with session.lock:
                self._channel = None
                session.lock.notify_all()
            channel.interrupt()
            if sender.ident is not None:
                sender.join()
            if len(self._unanswered) > _UNANSWERED_MAX:
                self._unanswered.pop(0).close()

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
                channel.interrupt()  # the receiver reports why
                return
            if message.get("goodbye"):
                channel.end()
                return
