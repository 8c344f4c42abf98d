"""Calls of a cluster's API, by JSON over HTTP/1.1 as Connect has it."""

from __future__ import annotations

import base64
import functools
import http.client
import ipaddress
import json
import mmap
import os
import random
import socket
import ssl
import struct
import threading
import time
import weakref
from collections.abc import Callable, Iterator, Sequence
from contextvars import ContextVar
from typing import Any, Optional, TypeVar, Union
from urllib.parse import urlsplit

from ._certs import Folder, target
from ._errors import Error, Invalid, OutcomeUnknown, Unavailable, after_unknown, is_denial, is_verdict, refusal
from ._routes import Routes
from ._uplink import SHORT_TRY, Uplink, discard_unsent
from ._warnings import warn_of_late_jobs, warn_once

SERVICE = "/fanfold.v1.Fanfold/"
TRY_TIMEOUT = 5.0  # so that a node that hangs does not take all the time of a call
# After a try has timed out, the next ones are shorter for a while: a proxy may keep sending some
# requests to a frozen node. Every fourth gets the full time, in case the cluster is only slow.
_SUSPECT_FOR = 30.0
_ANSWER_MAX = 128 << 20
_IDLE_MAX = 8  # connections that are kept, of each node
_PASSING = {"NOT_LEADER", "NO_LEADER", "OVERLOADED", "OUTCOME_UNKNOWN"}
# By status: the codes that a node may send without an ErrorInfo.
_BARE_CODES = {500: {"internal", "unknown"}, 501: {"unimplemented"}, 503: {"unavailable", *_PASSING}}
# The URLs that have worked. It is shared, because a task may create a client just to wait for a job.
_reached: set[str] = set()
# Receives each error that is retried, because a call with a long timeout raises too late for a warning.
on_retry: ContextVar[Callable[[Error], None]] = ContextVar("on_retry", default=lambda error: None)
# Only a worker confirms a 413. The caller of a submission gets the error and loses no work.
# The value tells whether the result is still wanted.
uploading_result: ContextVar[Optional[Callable[[], bool]]] = ContextVar("uploading_result", default=None)

T = TypeVar("T")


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


class BodyLimit:
    """Decides whether a request is too large for every route to the cluster.

    One response 413 does not show that, because a proxy's backends can have different limits. But
    most proxies have one limit. Repeats then only occupy the link, and a proxy may block a client
    that causes many errors. So all requests share a few repeats.

    A request that passes after one of at most its size was rejected shows that the limits do differ.
    Up to its size, repeats are then called checks, and continue until so many fail that the limit
    must have been lowered.
    """

    _SHARED_REPEATS, _PERIOD = 3, 60.0
    _WINDOW = 1.0  # for shared repeats, from a request's first try
    _SHARED_CHECKS = 11
    _CHECK_WAIT, _CHECK_WAIT_STEP = 5.0, 0.01  # for the checks of other requests, which an outage can hold up
    _MAX_TRIES = 24
    _PAUSE = 0.2  # before a request gives up, it waits to see whether others pass
    _REPEATS = struct.Struct("id")  # how many are left, and when they are refilled

    def __init__(self) -> None:
        # There is no lock, which a fork could inherit while it is held. A race costs one repeat.
        self._smallest_rejected = float("inf")
        self._largest_passed = 0  # of the requests that show that the limits differ
        self._repeats: bytearray | mmap.mmap = bytearray(self._REPEATS.pack(0, float("-inf")))
        self._running_checks: list[int] = []  # sizes
        self._failed_checks: list[int] = []  # they start over when a request as large as one of them passes

    def share_with_forks(self) -> None:
        """Keeps the processes of a pool from multiplying the repeats."""
        page = mmap.mmap(-1, self._REPEATS.size)
        page.write(self._repeats)
        self._repeats = page

    def confirm(self, size: int, request: Callable[[], T]) -> T:
        """Makes a request, and repeats it while a proxy may be wrong to find it too large."""
        began = time.monotonic()
        rejections: list[Refused] = []
        is_check = False
        while True:
            try:
                response = self._check(size, request) if is_check else request()
                break
            except Refused as e:
                if e.error._proxy_status != 413:
                    raise
                rejections.append(e)
                self._smallest_rejected = min(self._smallest_rejected, size)
                lowered = is_check and size > self._largest_passed
                if lowered or not self._await_repeat(size, len(rejections), began):
                    raise
                is_check = size <= self._largest_passed
                if is_check and not self._await_check(size):
                    raise
            except Lost:
                # On a slow link, a repeat times out behind the rejected body, and so would a retry.
                if rejections and size > self._largest_passed:
                    raise rejections[-1] from None
                raise
        if size >= self._smallest_rejected:
            self._largest_passed = max(self._largest_passed, size)
        if size >= min(self._failed_checks, default=0):
            self._failed_checks = []
        if rejections:  # the limits do differ
            self._refill()
        return response

    def _await_check(self, size: int) -> bool:
        """Waits for room for a check. Returns False if those of others show that the limit was lowered."""
        deadline = time.monotonic() + self._CHECK_WAIT
        while size <= self._largest_passed:
            has_room = len(self._running_checks) + len(self._failed_checks) < self._SHARED_CHECKS
            if has_room or time.monotonic() > deadline:
                return True
            time.sleep(self._CHECK_WAIT_STEP)
        return False

    def _check(self, size: int, request: Callable[[], T]) -> T:
        self._running_checks.append(size)
        try:
            return request()
        except Refused as e:
            if e.error._proxy_status == 413:
                self._failed_checks.append(size)
            if len(self._failed_checks) >= self._SHARED_CHECKS:
                self._largest_passed, self._failed_checks = 0, []
            raise
        finally:
            self._running_checks.remove(size)

    def _await_repeat(self, size: int, tries: int, began: float) -> bool:
        """Returns whether a request that was rejected this often gets another try."""
        if tries >= self._MAX_TRIES:
            self._largest_passed = 0  # the limit has been lowered
            return False
        if self._may_repeat(size, began):
            return True
        time.sleep(self._PAUSE)
        return self._may_repeat(size, began)

    def _may_repeat(self, size: int, began: float) -> bool:
        if size <= self._largest_passed:
            return True
        return time.monotonic() - began < self._WINDOW and self._take_repeat()

    def _take_repeat(self) -> bool:
        left: int
        left, refill_at = self._REPEATS.unpack_from(self._repeats)
        now = time.monotonic()
        if now > refill_at:
            left, refill_at = self._SHARED_REPEATS, now + self._PERIOD
        self._repeats[:] = self._REPEATS.pack(max(left - 1, 0), refill_at)
        return left > 0

    def _refill(self) -> None:
        _, refill_at = self._REPEATS.unpack_from(self._repeats)
        self._repeats[:] = self._REPEATS.pack(self._SHARED_REPEATS, refill_at)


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
        self.body_limit = BodyLimit()
        self.uplink = Uplink(TRY_TIMEOUT, self._send_probe)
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

    def _send_probe(self, padding: bytes, timeout: float) -> bool:
        """Whether a node answers a request that changes nothing."""
        try:
            self.post(self.pick(), "ClusterStatus", padding + b'{"brief":true}', timeout)
        except (Refused, Lost, Error):
            return False
        return True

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
        """One try of a call."""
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
        began = time.monotonic()
        unwatch = self.uplink.watch(len(body), conn.sock, uploading_result.get())
        try:
            conn.request("POST", urlsplit(node).path + SERVICE + method, body, headers)
            res = conn.getresponse()
            answer = res.read(_ANSWER_MAX + 1)
        except (OSError, http.client.HTTPException) as e:
            if not (keep_open and isinstance(e, socket.timeout)):
                discard_unsent(conn.sock, len(body))
                conn.close()
            if isinstance(e, socket.timeout):
                self.timed_out(node)
                self.uplink.timed_out(len(body), began)
            raise Lost(e, True) from e
        finally:
            if unwatch:
                unwatch()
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
        result_wanted = uploading_result.get()

        def attempt(node: str, left: float) -> Any:
            limit = min(left, wait + self.try_timeout())
            if not result_wanted:
                return json.loads(self.post(node, method, body, limit))
            # A canceled task that stayed in a slow upload would be taken for one that does not stop.
            if self.uplink.is_slow() and not result_wanted():
                raise Unavailable("the job was canceled during the upload of its result")
            limit = max(limit, self.uplink.allowance(len(body)))
            post = functools.partial(self.post, node, method, body, limit)
            with self.uplink.measure(len(body), result_wanted):
                return json.loads(self.body_limit.confirm(len(body), post))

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
            on_retry.get()(last)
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
    return Refused(refusal(code or str(error.get("code")).upper(), message))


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
