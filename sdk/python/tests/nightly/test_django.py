import http.client
import json
import os
import socket
import sys
import time

import pytest

from fanfold import Client, JobFailed


def test_only_the_crashing_task_fails_when_the_leader_is_killed(start, ports):
    members = {f"n{i}": (f"127.0.0.1:{ports[i]}", f"127.0.0.1:{ports[3 + i]}") for i in range(3)}
    peers = ",".join(f"{name}={raft}/{api}" for name, (raft, api) in members.items())
    nodes = {}
    for name, (raft, api) in members.items():
        flags = "--id", name, "--data", name, "--raft", raft, "--api", api, "--peers", peers
        nodes[name] = start(os.environ["FANFOLD_BIN"], "server", *flags, "--log", "error")
    addresses = ",".join(api for _, api in members.values())
    django = {"FANFOLD_ADDR": addresses, "DJANGO_SETTINGS_MODULE": "webapp"}
    start(
        "gunicorn",
        "--preload",
        "-w",
        2,
        "-b",
        f"127.0.0.1:{ports[6]}",
        "webapp:application()",
        **django,
    )
    start(
        sys.executable,
        "-m",
        "fanfold",
        "worker",
        "webapp",
        "-c",
        2,
        "--max-memory-per-child",
        "120MB",
        **django,
    )
    for _ in range(1200):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", ports[6])) == 0:
                break
        time.sleep(0.1)

    def submit(kind, n):
        web = http.client.HTTPConnection("127.0.0.1", ports[6], timeout=60)
        web.request("POST", f"/{kind}/{n}")
        return client.job(json.load(web.getresponse())["id"])

    with Client(addresses) as client:
        submit("compute", 0).get(120)
        jobs = []
        for n in range(60):
            jobs.append(submit(("fetch", "leak", "compute")[n % 3], n))
            if n == 25:
                crash = submit("crash", n)
            if n == 30:
                nodes[client.call("ClusterStatus")["leaderId"]].kill()
        results = [job.get(120) for job in jobs]
        assert [r[:2] for r in results] == [[n, 1] for n in range(60)]
        assert len({pid for _, _, pid in results}) > 4, "leaking processes were not replaced"
        with pytest.raises(JobFailed, match="SIGSEGV"):
            crash.get(120)
        assert [dead.id for dead in client.dead.list()] == [crash.id]
