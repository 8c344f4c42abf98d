"""Calls of a cluster's API, by JSON over HTTP/1.1 as Connect has it."""

from __future__ import annotations

import base64
import contextlib
import http.client
import ipaddress
import json
import os
import random
import socket
import ssl
import struct
import threading
import time
import weakref
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Optional, Union
from urllib.parse import urlsplit

from ._certs import Folder, target
from ._errors import Error, Invalid, OutcomeUnknown, Unavailable, after_unknown, is_denial, is_verdict, refusal
from ._routes import Routes
from ._warnings import warn_of_late_jobs, warn_once

SERVICE = "/fanfold.v1.Fanfold/"
TRY_TIMEOUT = 5.0  # so that a node that hangs does not take all the time of a call
# After a try has timed out, the next ones are shorter for a while: a proxy may keep sending some
# requests to a frozen node. Every fourth gets the full time, in case the cluster is only slow.
_SUSPECT_FOR = 30.0
SHORT_TRY = 1.0
_LARGE_REQUEST = 32 << 10
_ANSWER_MAX = 128 << 20
_IDLE_MAX = 8  # connections that are kept, of each node
_PASSING = {"NOT_LEADER", "NO_LEADER", "OVERLOADED", "OUTCOME_UNKNOWN"}
# By status: the codes that a node may send without an ErrorInfo.
_BARE_CODES = {500: {"internal", "unknown"}, 501: {"unimplemented"}, 503: {"unavailable", *_PASSING}}
# The URLs that have worked. It is shared, because a task may create a client just to wait for a job.
_reached: set[str] = set()


class Refused(Exception):
    """A node's no, with the leader that it names."""

    def __init__(self, error: Error, leader: str = "") -> None:
        super().__init__(str(error))
        self.error = error
        self.leader = leader

    @property
    def passing(self) -> bool:
        """Another try may do better."""
        return self.error.code in _PASSING


class Lost(Exception):
    """A try without an answer. sent: it may have had its effect."""

    def __init__(self, cause: BaseException, sent: bool) -> None:
        super().__init__(str(cause) or type(cause).__name__)
        self.sent = sent


def discard_unsent(sock: socket.socket | None, size: int) -> None:
    """Keeps the system from sending the rest of an abandoned request, which would fill the link."""
    if sock is None or size < _LARGE_REQUEST:
        return
    linger = struct.pack("HH" if os.name == "nt" else "ii", 1, 0)  # closing resets the connection
    with contextlib.suppress(OSError):  # it is already closed
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)


def base_url(address: str, scheme: str = "http") -> str:
    """The URL under which an address, host:port or a URL with a path prefix, serves the API."""
    try:
        u = urlsplit(address if "://" in address else f"{scheme}://{address}")
        complete = u.hostname and (u.port or "://" in address) and u.scheme in ("http", "https")
        plain = u.path.isascii() and u.path.isprintable() and " " not in u.path
        if complete and plain and not (u.username or u.query or u.fragment):
            return f"{u.scheme}://{u.netloc}{u.path.rstrip('/')}"
    except ValueError:
        pass
    raise Invalid(f"address {address!r} is not host:port or a URL such as https://jobs.example.org/fanfold")


def _is_loopback(address: str) -> bool:
    """Names are not resolved, because DNS may give another answer when the client connects."""
    host = urlsplit(base_url(address)).hostname or ""
    try:
        return host == "localhost" or ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


class Nodes:
    """The nodes of a cluster, and which to ask next."""

    def __init__(
        self,
        addresses: Union[str, Sequence[str], None],
        tls: Optional[ssl.SSLContext],
        certificates: Optional[str] = None,
        token: Optional[str] = None,
    ) -> None:
        addresses, folder, token = target(addresses, certificates, token)
        token = token.strip()  # as it is read from a file
        if not (token.isascii() and token.isprintable()):  # http.client would refuse it, and print it
            raise Invalid("the token contains invalid characters: pass it exactly as `fanfold token create` printed it")
        self.shown = {"Authorization": f"Bearer {token}"} if token else {}
        self._folder = Folder(folder) if folder and tls is None else None
        if isinstance(addresses, str):
            addresses = [a for a in addresses.replace(",", " ").split() if a]
        # With a token, no scheme means TLS. A node's rejection would come when the token has crossed the network.
        self._given = [base_url(a, "https" if self._folder or (token and not _is_loopback(a)) else "http") for a in addresses]
        if self._folder and any(not g.startswith("https://") for g in self._given):
            raise Invalid("an address begins with http://, but certificates are set: use https://, or omit the certificates")
        if not self._given:
            raise Invalid("no address given: pass the host:port of at least one node")
        self.tls = tls
        self._lock = threading.Lock()
        self._next = random.randrange(len(self._given))
        self._leader = ""
        self._left: set[str] = set()  # given addresses that have failed since they were last followed
        self._timed_out, self._timeouts = -_SUSPECT_FOR, 0
        self.routes = Routes(self._status, self._use)
        self._idle: dict[str, list[http.client.HTTPConnection]] = {}
        self._closed = False
        self.holders: set[object] = set()  # sessions that need connections even after close
        if hasattr(os, "register_at_fork"):
            me = weakref.ref(self)
            os.register_at_fork(after_in_child=lambda: _forked(me()))

    def pick(self) -> str:
        with self._lock:
            return self._leader or self._given[self._next]

    def follow(self, leader: str, wait: float = 0.0) -> bool:
        """Goes to the leader that a node has named, and says whether that is news.

        An address that was not given, or has failed, is tested first, in the background, for at most `wait`
        seconds of the caller's time. Who was given https:// goes only to given addresses.
        """
        try:
            url = base_url(leader, "https" if self._folder else "http")
        except Invalid:
            return False
        if not self._folder and any(g.startswith("https://") for g in self._given):
            host = url.partition("://")[2]
            url = next((g for g in self._given if g.partition("://")[2] == host), "")
        before = self.pick()
        if url in self._left:
            self.routes.retest(url, wait)
        elif url in self._given:
            self._use(url)
        elif url and url != before:
            self.routes.test(url, self._given[self._next], wait)
        return self.pick() != before

    def _use(self, url: str) -> None:
        with self._lock:
            self._leader = url
            self._left.discard(url)

    def _status(self, node: str) -> dict[str, Any] | None:
        """A node's status: None if it does not respond, and empty if it keeps it from this token."""
        try:
            status: dict[str, Any] = json.loads(self.post(node, "ClusterStatus", b'{"brief":true}', min(self.try_timeout(), 2.0)))
        except Refused as e:
            if e.error.code == "UNAUTHENTICATED":  # a proxy may hold back the rejection of the stream that follows
                warn_once(f"{node} rejects the credentials: {e}")
            return {} if e.error.code == "FORBIDDEN" else None
        except (Lost, Error, ValueError):
            return None
        return status

    def survey(self, node: str, wait: float) -> tuple[str, bool]:
        """The node to open a stream to, starting from one, and whether it is behind a proxy."""
        status = self._status(node)
        if status is None:
            return node, self.routes.proxied.get(node, False)
        proxied = self.routes.proxied[node] = bool(status.get("proxied"))
        direct = not proxied and status.get("nodeId") == status.get("leaderId")
        if not direct and self.follow(status.get("leaderAddress", ""), wait):
            return self.pick(), self.routes.proxied.get(self.pick(), False)
        return node, proxied

    def headers(self, node: str) -> dict[str, str]:
        """The headers of every request to a node."""
        own = {"Connect-Protocol-Version": "1", "Fanfold-Address": urlsplit(node).netloc}
        if cluster := self.routes.clusters.get(node):  # another may take the address over
            own["Fanfold-Cluster"] = cluster
        return {**own, **self.shown}

    def try_timeout(self, attempt: Optional[int] = None) -> float:
        """How long a try may take: short after a timeout, but every fourth one lets a slow call end.

        A caller that counts its own attempts from 1 is not slowed down by the timeouts of others.
        """
        short = (self._timeouts if attempt is None else attempt) % 4
        suspect = time.monotonic() - self._timed_out < _SUSPECT_FOR and short
        return SHORT_TRY if suspect else TRY_TIMEOUT

    def timed_out(self, node: str) -> None:
        """Notes a try without a response. Idle connections may lead to the same frozen node."""
        with self._lock:
            self._timed_out, self._timeouts = time.monotonic(), self._timeouts + 1
            idle = self._idle.pop(node, [])
        for conn in idle:
            conn.close()

    def leave(self, node: str) -> None:
        """This node did not answer, or does not lead."""
        with self._lock:
            if node in self._given:
                self._left.add(node)
            if self._leader == node:
                self._leader = ""
            if self._given[self._next] == node:
                self._next = (self._next + 1) % len(self._given)

    def connection(self, node: str, timeout: float) -> http.client.HTTPConnection:
        """A new connection, or Lost."""
        if self._closed and not self.holders:
            raise Invalid("the client is closed")
        u = urlsplit(node)
        host, port = u.hostname or "", u.port
        conn: http.client.HTTPConnection
        if u.scheme == "https":
            context = self._folder.context() if self._folder else self.tls or ssl.create_default_context()
            conn = http.client.HTTPSConnection(host, port, timeout=timeout, context=context)
        else:
            conn = http.client.HTTPConnection(host, port, timeout=timeout)
        try:
            conn.connect()
        except ssl.SSLCertVerificationError as e:
            raise Error(f"{node}: {e}; set FANFOLD_TLS or certificates= to a directory with its CA, or pass tls= a context that trusts it", "TLS") from e
        except OSError as e:
            if getattr(e, "reason", "") == "WRONG_VERSION_NUMBER":
                if self.shown and not self._folder:
                    advice = f"to send the token in clear text, write http://{u.netloc}{u.path}"
                    raise Error(f"{u.netloc} does not use TLS, which is the default with a token: {advice}", "TLS") from e
                raise Error(f"{node} does not speak TLS: start that node with --tls, or call it without certificates", "TLS") from e
            raise Lost(e, False) from e
        conn.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return conn

    def _take(self, node: str, timeout: float) -> http.client.HTTPConnection:
        with self._lock:
            idle = self._idle.get(node)
            conn = idle.pop() if idle else None
        if conn is None:
            return self.connection(node, timeout)
        conn.sock.settimeout(timeout)
        return conn

    def _keep(self, node: str, conn: http.client.HTTPConnection) -> None:
        with self._lock:
            idle = self._idle.setdefault(node, [])
            if conn.sock is not None and len(idle) < _IDLE_MAX and not self._closed:
                idle.append(conn)
                return
        conn.close()

    def close(self) -> None:
        with self._lock:
            self._closed = True
            idle, self._idle = self._idle, {}
        for conns in idle.values():
            for conn in conns:
                conn.close()

    def post(self, node: str, method: str, body: bytes, timeout: float, kind: str = "json") -> bytes:
        """One try of a call, or of a request to a path."""
        conn = self._take(node, timeout)
        try:
            return self.exchange(conn, node, method, body, kind)
        finally:
            self._keep(node, conn)

    def exchange(
        self, conn: http.client.HTTPConnection, node: str, method: str, body: bytes, kind: str, keep_open: bool = False
    ) -> bytes:
        """One request on a connection, which is closed if it cannot be used again. With keep_open, a timeout leaves that to the caller."""
        headers = {"Content-Type": "application/" + kind, **self.headers(node)}
        path = method if method.startswith("/") else SERVICE + method
        try:
            conn.request("POST", urlsplit(node).path + path, body, headers)
            res = conn.getresponse()
            answer = res.read(_ANSWER_MAX + 1)
        except (OSError, http.client.HTTPException) as e:
            if not (keep_open and isinstance(e, socket.timeout)):
                discard_unsent(conn.sock, len(body))
                conn.close()
            if isinstance(e, socket.timeout):
                self.timed_out(node)
            raise Lost(e, True) from e
        if len(answer) > _ANSWER_MAX:
            conn.close()
            raise Refused(Error(f"the response to {method} exceeds {_ANSWER_MAX} bytes: request less data"))
        if res.status != 200:
            raise self.refused(node, res.status, res.getheader("Retry-After") or "", answer)
        _reached.add(node)
        return answer

    def refused(self, node: str, status: int, after: str, body: bytes) -> Refused:
        """The error of a response. It notes a proxy's own error on a route that has worked, which waits outlast."""
        e = refused(status, after, body)
        # A gateway's JSON can have a code too, but a node uses these statuses only for denials.
        from_proxy = e.error.code == "HTTP" or (status in (401, 403) and not e.passing and not is_denial(e.error))
        if from_proxy and not _reached.isdisjoint(self._given):
            e.error._route_lost = True
            self.leave(node)
        return e

    def call(self, method: str, message: dict[str, Any], timeout: float, *, wait: float = 0.0, changes: bool = True) -> dict[str, Any]:
        """A call, repeated after errors that pass. Each call can be repeated: what makes something has its id from here."""
        body = json.dumps(message).encode()

        def attempt(node: str, left: float) -> Any:
            limit = min(left, wait + self.try_timeout())
            return json.loads(self.post(node, method, body, limit))

        answer: dict[str, Any]
        answer, unknown = self._again(method, timeout, changes, attempt)
        if unknown and method == "SubmitJobs":
            warn_of_late_jobs(message.get("jobs", []), answer.get("results", []))
        return answer

    def read(self, message: dict[str, Any], timeout: float) -> bytes:
        """A stored value, however large it is."""
        body = envelope(json.dumps(message).encode())

        def read(node: str, left: float) -> bytes:
            answer = self.post(node, "ReadValue", body, min(left, self.try_timeout()), "connect+json")
            return b"".join(base64.b64decode(m.get("data", "")) for m in messages(answer))

        value: bytes = self._again("ReadValue", timeout, False, read)[0]
        return value

    def _again(self, method: str, timeout: float, changes: bool, attempt: Callable[[str, float], Any]) -> tuple[Any, bool]:
        """Returns the answer, and whether an earlier try had an unknown outcome."""
        end = time.monotonic() + timeout
        last: Optional[Error] = None
        unknown = False
        tries = 0
        while True:
            left = end - time.monotonic()
            if left <= 0:
                if unknown and changes:
                    raise OutcomeUnknown(f"{method}: no response within {timeout:g} s: {last}") from last
                raise last or Unavailable(f"{method}: the timeout expired before the call was sent")
            node = self.pick()
            pause = 0.0
            try:
                return attempt(node, left), unknown
            except Refused as e:
                if not e.passing:
                    if unknown and changes and not is_verdict(e.error):
                        raise after_unknown(method, e.error) from e.error
                    raise e.error from None
                last = e.error
                unknown = unknown or e.error.code == "OUTCOME_UNKNOWN"
                pause = e.error.retry_after
                if e.error.code != "OVERLOADED":
                    self.leave(node)
                if e.leader and self.follow(e.leader) and tries < 3:
                    tries += 1
                    continue
            except Lost as e:
                last = Unavailable(f"{node}: {e}")
                unknown = unknown or e.sent
                self.leave(node)
            except Error as e:  # the client is closed, or does not trust the node
                if unknown and changes:
                    raise after_unknown(method, e) from e
                raise
            tries += 1
            time.sleep(max(0.0, min(pause + random.uniform(0.001, min(0.025 * 2 ** min(tries, 4), 0.4)), end - time.monotonic())))


def _forked(nodes: Optional[Nodes]) -> None:
    """A child, as of a web server that forks, has connections of its own: on shared ones each would read the other's answers."""
    if nodes is not None:
        nodes._lock, nodes._idle = threading.Lock(), {}


def refused(status: int, after: str, body: bytes) -> Refused:
    """The error of an answer that is not 200: a node's, or of what stands before it."""
    try:
        error = json.loads(body)
    except ValueError:
        error = None
    if isinstance(error, dict) and _is_from_node(status, error):
        return refused_by(error)
    e = _refused_by_proxy(status, after, body)
    e.error._proxy_status = status
    return e


def _refused_by_proxy(status: int, after: str, body: bytes) -> Refused:
    if status == 404:
        missing = refusal("HTTP", "HTTP 404: the node runs an older version that does not support this call, or this is not a Fanfold node: upgrade the nodes first")
        missing._unrouted = True
        return Refused(missing)
    if status == 413:
        why = "a proxy in front of the nodes rejected the request as too large: raise its limit"
        return Refused(refusal("TOO_LARGE", why))
    pause = float(after) if after.isdecimal() else 0.0
    # A proxy that has lost its node may have passed the request on before.
    code = {429: "OVERLOADED", 503: "OVERLOADED", 502: "OUTCOME_UNKNOWN", 504: "OUTCOME_UNKNOWN"}.get(status, "HTTP")
    return Refused(refusal(code, f"HTTP {status}, which is no answer of a node: {body[:200]!r}", min(pause, 60.0)))


def _is_from_node(status: int, error: dict[str, Any]) -> bool:
    """Gateways write JSON with a `code` too, and their outage must not look like a rejection."""
    code, details = error.get("code"), error.get("details")
    if not isinstance(code, str) or status == 413:  # nodes never send that status to a call
        return False
    if status != 404 and status < 500:
        return True
    if details:
        types = [d.get("type") for d in details if isinstance(d, dict)] if isinstance(details, list) else []
        return "fanfold.v1.ErrorInfo" in types
    return code in _BARE_CODES.get(status, ())


def refused_by(error: dict[str, Any]) -> Refused:
    """The error of Connect's JSON, whose detail is an ErrorInfo."""
    message = str(error.get("message", ""))
    for detail in error.get("details") or []:
        if detail.get("type") == "fanfold.v1.ErrorInfo":
            info = _error_info(str(detail.get("value", "")))
            code = str(info.get(1, "INTERNAL"))
            retry_after = int(info.get(4, 0)) / 1000
            rejected = refusal(code, str(info.get(2, message)), retry_after, str(info.get(5, "")))
            return Refused(rejected, str(info.get(3, "")))
    code = {"invalid_argument": "INVALID", "resource_exhausted": "TOO_LARGE", "unavailable": "NO_LEADER"}.get(str(error.get("code")), "")
    return Refused(refusal(code or str(error.get("code")).upper(), message, _retry_after(error)))


def _retry_after(error: dict[str, Any]) -> float:
    """The pause that an error in the format of /v1/ asks for."""
    ms = error.get("retryAfterMs")
    return min(max(ms, 0) / 1000, 60.0) if isinstance(ms, int) else 0.0


def _error_info(text: str) -> dict[int, Union[str, int]]:
    """The fields of an ErrorInfo (sdk/api/v1/job.proto): texts and numbers, in protobuf's encoding."""
    data = base64.b64decode(text + "=" * (-len(text) % 4))
    at = 0

    def number() -> int:
        nonlocal at
        n = shift = 0
        while True:
            byte = data[at]
            at += 1
            n |= (byte & 127) << shift
            shift += 7
            if byte < 128:
                return n

    fields: dict[int, Union[str, int]] = {}
    try:
        while at < len(data):
            key = number()
            value = number()
            if key & 7 == 0:
                fields[key >> 3] = value
            elif key & 7 == 2:
                fields[key >> 3] = data[at : at + value].decode("utf-8", "replace")
                at += value
            else:
                break
    except IndexError:
        pass
    return fields


def envelope(message: bytes) -> bytes:
    """A message of a stream."""
    return struct.pack(">BI", 0, len(message)) + message


def messages(stream: bytes) -> Iterator[dict[str, Any]]:
    """The messages of a stream that has ended, or Refused."""
    at = 0
    while at + 5 <= len(stream):
        flags, size = struct.unpack_from(">BI", stream, at)
        message = json.loads(stream[at + 5 : at + 5 + size])
        at += 5 + size
        if flags & 2:
            if "error" in message:
                raise refused_by(message["error"])
            return
        yield message
    raise Lost(EOFError("the stream ended unexpectedly"), True)
