"""A worker keeps its tasks through outages and stalled connections, on every route."""

import contextlib
import socket
import threading
import time

import pytest
from plain import task

from fanfold import Client, JobFailed, Retry, Stopped, Unique, Worker, current
from fanfold._wire import Lost, Nodes
from fanfold.testing import Node, running_worker


class Relay:
    """A TCP proxy. While it is stalled, it passes no responses, and turns new connections away."""

    def __init__(self, target):
        host, port = target.split(":")
        self._target = (host, int(port))
        self._server = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._server.getsockname()[1]}"
        self.stalled = False
        self.bytes_per_second = 0  # of each connection's requests, if limited
        self.turned_away = 0
        self.abandoned = 0  # streams and polls that the worker closed during a stall
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        with contextlib.suppress(OSError):
            self._server.shutdown(socket.SHUT_RDWR)
        self._server.close()

    def _accept(self):
        while True:
            try:
                near, _ = self._server.accept()
            except OSError:
                return
            if self.stalled:
                self.turned_away += 1
                near.close()
            else:
                threading.Thread(target=self._requests, args=(near,), daemon=True).start()

    def _requests(self, near):
        with contextlib.suppress(OSError), near, socket.create_connection(self._target) as far:
            threading.Thread(target=self._responses, args=(far, near), daemon=True).start()
            attaches = False
            while data := near.recv(8192):
                attaches |= b"Fanfold/Work " in data or b"Fanfold/PollWork " in data
                if self.bytes_per_second:
                    time.sleep(len(data) / self.bytes_per_second)
                far.sendall(data)
            self.abandoned += attaches and self.stalled
            far.shutdown(socket.SHUT_RDWR)

    def _responses(self, far, near):
        with contextlib.suppress(OSError):
            while data := far.recv(65536):
                if not self.stalled:
                    near.sendall(data)
        with contextlib.suppress(OSError):
            if not self.stalled:
                near.shutdown(socket.SHUT_RDWR)


@contextlib.contextmanager
def client_by(route, node, **options):
    """A client whose worker takes a route, and the relay that it goes through unless direct."""
    with contextlib.closing(Relay(node.address)) as relay:
        address = node.address if route == "direct" else relay.address
        with Client(address, token="", certificates="", **options) as client:
            if route != "direct":
                client.nodes.follow = lambda *_: False  # as if the node's address were unreachable
            if route == "polling":
                client.nodes.routes.buffered[f"http://{address}"] = time.monotonic()
            yield client, relay


def attempts_of(client, job):
    found = client.call("ListAttempts", {"id": job.id})["attempts"]
    return [(a["state"], a.get("errorType", "")) for a in found]


@pytest.mark.parametrize("route", ["direct", "polling"])
def test_an_outage_stops_only_the_tasks_that_must_not_overlap(route, eventually):
    started, stopped, back = [], [], threading.Event()

    def work(name):
        started.append(name)
        try:
            while len(stopped) < 2 or (name != "saves" and not back.is_set()):
                current().sleep(0.01)
            current().check()
        except Stopped as e:
            stopped.append((name, e.cause))
            raise
        if name == "saves":
            current().save(1)  # for longer than the client's timeout
        return name

    ordinary = task("ordinary")(work)
    once = task("once", retry=Retry(crash_limit=1))(work)
    with (
        Node() as node,
        node.client() as client,
        client_by(route, node, timeout=0.05) as (own, _),
        running_worker(Worker(own, [ordinary, once], lease=5, drain=0.1)),
    ):
        kept = {
            "runs": client.submit(ordinary, "runs"),
            "saves": client.submit(ordinary, "saves"),
            "runs once": client.submit(once, "runs once"),
        }
        unique = client.submit(ordinary, "unique", unique=Unique("a"))
        unique_once = client.submit(once, "unique once", unique=Unique("b"))
        eventually(lambda: len(started) == 5)
        node.kill()
        eventually(lambda: len(stopped) >= 2)
        node.start()
        back.set()

        assert sorted(stopped) == [("unique", "lost"), ("unique once", "lost")]
        for name, job in kept.items():
            assert job.result(60) == name
            assert attempts_of(client, job) == [("SUCCESS", "")]
        assert unique.result(60) == "unique"
        assert attempts_of(client, unique) == [
            ("WORKER_LOST", "fanfold.LeaseLost"),
            ("SUCCESS", ""),
        ]
        with pytest.raises(JobFailed):
            unique_once.result(60)
        assert sorted(started[5:]) == ["unique"]


@pytest.mark.parametrize("route", ["stream", "polling"])
def test_a_stalled_connection_stays_open_until_another_is_attached(
    route, fanfold_node, fanfold_client, eventually, monkeypatch
):
    monkeypatch.setattr("fanfold._stream._KEEP_ALIVE_SILENCE", 2.0)
    monkeypatch.setattr("fanfold._wire.Nodes.try_timeout", lambda *_: 0.5)
    started, finish = [], threading.Event()

    @task("waits")
    def waits(_):
        started.append(1)
        finish.wait()

    with (
        client_by(route, fanfold_node, namespace=fanfold_client.namespace) as (own, relay),
        running_worker(Worker(own, [waits], lease=60, drain=0.1)),
    ):
        job = fanfold_client.submit(waits, None)
        eventually(lambda: started)
        relay.stalled = True
        eventually(lambda: relay.turned_away >= 4)
        abandoned, relay.stalled = relay.abandoned, False
        finish.set()
        job.result(60)
        assert abandoned == 0
        assert attempts_of(fanfold_client, job) == [("SUCCESS", "")]


def test_a_worker_uses_its_proxy_while_the_leader_is_unreachable(monkeypatch):
    double = task("double")(lambda n: 2 * n)
    with Node() as node, node.client() as client, contextlib.closing(Relay(node.address)) as relay:
        connect = Nodes.connection

        def connection(nodes, url, timeout):
            if nodes is not client.nodes and url.endswith(node.address):
                raise Lost(OSError("no route to host"), False)
            return connect(nodes, url, timeout)

        monkeypatch.setattr(Nodes, "connection", connection)
        with (
            Client([node.address, relay.address], token="", certificates="") as own,
            running_worker(Worker(own, [double])),
        ):
            assert client.submit(double, 2).result(30) == 4
