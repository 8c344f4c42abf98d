"""Starts servers on loopback ports with empty data, and stops them."""

import contextlib
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path

from .install import BIN, Command, call

# Environment variables that tell a client program where its servers are.
Env = dict[str, str]

# The workload with 1 ms between machines.
DELAYED_WORKLOAD = "W13"


def free_port() -> int:
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return int(s.getsockname()[1])


def kill_group(process: subprocess.Popen[bytes], how: signal.Signals) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, how)


class Servers:
    """The server processes of one measurement, and their temporary directory."""

    def __init__(self, count_fsyncs: bool, delayed: bool) -> None:
        self.dir = Path(tempfile.mkdtemp(prefix="fanfold-peers-"))
        self.count_fsyncs = count_fsyncs
        self.delayed = delayed
        self.processes: list[subprocess.Popen[bytes]] = []

    def start(self, command: Command, env: Env | None = None) -> None:
        n = len(self.processes)
        if self.count_fsyncs:
            trace = ["strace", "-f", "--seccomp-bpf", "-e", "trace=fsync,fdatasync"]
            command = [*trace, "-o", self.dir / f"fsync{n}", *command]
        with open(self.dir / f"log{n}", "wb") as log:
            self.processes.append(
                subprocess.Popen(
                    command,
                    cwd=self.dir,
                    env=os.environ | (env or {}),
                    stdout=log,
                    stderr=subprocess.STDOUT,
                    start_new_session=True,
                )
            )

    def remote(self, port: int) -> str:
        """Returns the address at which another machine reaches a port: its own, or a relay's."""
        address = f"127.0.0.1:{port}"
        if not self.delayed:
            return address
        relay = subprocess.Popen(
            [str(BIN / "relay"), address], stdout=subprocess.PIPE, start_new_session=True
        )
        self.processes.append(relay)
        assert relay.stdout
        with relay.stdout:
            relayed = relay.stdout.readline().decode().strip()
        if not relayed:
            raise RuntimeError(f"the relay to {address} did not start")
        return relayed

    def wait_for(self, port: int) -> None:
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline and all(p.poll() is None for p in self.processes):
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 0.5):
                return
            time.sleep(0.1)
        logs = "".join(f.read_text(errors="replace")[-2000:] for f in self.dir.glob("log*"))
        raise RuntimeError(f"a server did not start:\n{logs}")

    def fsyncs(self) -> int:
        traces = (f.read_text(errors="replace") for f in self.dir.glob("fsync*"))
        return sum(len(re.findall(r"f(?:data)?sync\(", trace)) for trace in traces)

    def cpu_seconds(self) -> float:
        """Includes children in sessions of their own, such as PostgreSQL's backends."""
        ours = {p.pid for p in self.processes}
        ticks = 0
        for stat in Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError):
                fields = stat.read_text().rsplit(")", 1)[1].split()
                parent, session = int(fields[1]), int(fields[3])
                if parent in ours or session in ours:
                    ticks += sum(int(field) for field in fields[11:15])
        return ticks / os.sysconf("SC_CLK_TCK")

    def close(self) -> None:
        for process in reversed(self.processes):
            kill_group(process, signal.SIGINT)  # PostgreSQL waits for its clients after SIGTERM
            try:
                process.wait(20)
            except subprocess.TimeoutExpired:
                kill_group(process, signal.SIGKILL)
                process.wait()
        shutil.rmtree(self.dir, ignore_errors=True)


def start_redis(servers: Servers, fsync: str) -> Env:
    port = free_port()
    listen = ["--bind", "127.0.0.1", "--port", str(port)]
    store = ["--dir", str(servers.dir), "--save", "", "--appendonly", "yes", "--appendfsync", fsync]
    servers.start(["redis-server", *listen, *store, "--auto-aof-rewrite-percentage", "0"])
    servers.wait_for(port)
    return {"PEER_REDIS": f"127.0.0.1:{port}"}


def start_postgres(servers: Servers, *databases: str, connections: int = 300) -> int:
    """Returns the port."""
    tools = max(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda p: float(p.parent.name))
    data, port = servers.dir / "postgres", free_port()
    user: list[str] = []
    if os.geteuid() == 0:  # PostgreSQL refuses to run as root
        user = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]
        shutil.chown(servers.dir, "postgres")
    call([*user, tools / "initdb", "-D", data, "-A", "trust", "-U", "postgres"], cwd=servers.dir)
    settings = [
        "--listen_addresses=127.0.0.1",
        "--unix_socket_directories=",
        "--fsync=on",
        "--synchronous_commit=on",
        f"--max_connections={connections}",
        "--shared_buffers=512MB",
        "--max_wal_size=4GB",
    ]
    servers.start([*user, tools / "postgres", "-D", data, "-p", str(port), *settings])
    servers.wait_for(port)
    connection = ["-h", "127.0.0.1", "-p", str(port), "-U", "postgres"]
    for _ in range(100):
        if subprocess.run([tools / "pg_isready", "-q", *connection]).returncode == 0:
            break
        time.sleep(0.2)
    for database in databases:
        call([tools / "createdb", *connection, database])
    return port
