"""How each system is installed, started and driven."""

import os
import time
from abc import ABC, abstractmethod
from pathlib import Path

from .install import (
    BIN,
    CACHE,
    PEERS,
    REPOSITORY,
    Command,
    apt,
    call,
    debian_version,
    go_build,
    go_version,
    npm_install,
    npm_version,
    output,
)
from .servers import Env, Servers, free_port, start_postgres, start_redis

REDIS = {"always": "Redis with appendfsync always"}
REDIS_LOSSY = {"everysec": "Redis with appendfsync everysec, which can lose acknowledged tasks"}
POSTGRES = "PostgreSQL with synchronous_commit on"
RESTATE = "one node, which syncs its log before it replies"


class System(ABC):
    """A system and the descriptions of its settings. Optional settings run only on request."""

    def __init__(
        self, name: str, settings: dict[str, str], optional_settings: dict[str, str] | None = None
    ) -> None:
        self.name = name
        self.settings = settings
        self.all_settings = settings | (optional_settings or {})

    @abstractmethod
    def install(self) -> str:
        """Returns the versions that are installed."""

    @abstractmethod
    def start(self, servers: Servers, setting: str, workload: str) -> Env: ...

    def client(self) -> Command:
        """Returns the program that takes a workload's name and prints one line of JSON."""
        return [BIN / self.name]


class Fanfold(System):
    directory = Path(os.environ.get("FANFOLD_BIN") or BIN).resolve()

    def install(self) -> str:
        if not os.environ.get("FANFOLD_BIN"):
            for name in ("fanfold", "fanfold-peer"):
                go_build(REPOSITORY, name, f"./cmd/{name}")
        return output(self.directory / "fanfold", "version")

    def start(self, servers: Servers, setting: str, workload: str) -> Env:
        count = 3 if "three" in setting else 1
        nodes = [(f"n{i + 1}", free_port(), free_port()) for i in range(count)]
        remote = {port: servers.remote(port) for _, raft, api in nodes for port in (raft, api)}
        peers = ",".join(f"{name}={remote[raft]}/{remote[api]}" for name, raft, api in nodes)
        for name, raft, api in nodes:
            flags = [f"--id={name}", f"--data={servers.dir / name}", f"--peers={peers}"]
            flags += [f"--raft=127.0.0.1:{raft}", f"--api=127.0.0.1:{api}", "--log=warn"]
            if servers.delayed:
                flags += [f"--raft-advertise={remote[raft]}", f"--api-advertise={remote[api]}"]
            flags += ["--log-store=bolt"] if "bolt" in setting else []
            servers.start([self.directory / "fanfold", "server", *flags])
        for _, _, api in nodes:
            servers.wait_for(api)
        return {"PEER_FANFOLD": ",".join(remote[api] for _, _, api in nodes)}

    def client(self) -> Command:
        return [self.directory / "fanfold-peer"]


class FanfoldNode(Fanfold):
    """Fanfold with a client in Node.js, which uses the TypeScript SDK of this checkout."""

    def install(self) -> str:
        if not os.environ.get("FANFOLD_BIN"):
            go_build(REPOSITORY, "fanfold", "./cmd/fanfold")
        package = output(REPOSITORY / "sdk/typescript/pack", CACHE)
        npm_install(self.name, CACHE / package)
        return f"{output(self.directory / 'fanfold', 'version')}, Node {output('node', '-v')}"

    def client(self) -> Command:
        return ["node", CACHE / self.name / "bench.mjs"]


class OnRedis(System):
    def install(self) -> str:
        apt("redis-server")
        return f"{self.install_client()}, Redis {debian_version('redis-server')}"

    @abstractmethod
    def install_client(self) -> str: ...

    def start(self, servers: Servers, setting: str, workload: str) -> Env:
        return start_redis(servers, "everysec" if setting == "everysec" else "always")


class Asynq(OnRedis):
    def install_client(self) -> str:
        go_build(PEERS / "asynq", "asynq")
        return "asynq " + go_version("asynq", "github.com/hibiken/asynq")

    def start(self, servers: Servers, setting: str, workload: str) -> Env:
        interval = "100" if workload == "W9" else "5"  # W9 has 125 workers that poll
        tuning = {"ASYNQ_CHECK_MS": interval} if setting == "tuned" else {}
        return super().start(servers, setting, workload) | tuning


class Bull(OnRedis):
    def install_client(self) -> str:
        npm_install(self.name)
        return f"{self.name} {npm_version(self.name, self.name)}, Node {output('node', '-v')}"

    def client(self) -> Command:
        return ["node", CACHE / self.name / "bench.mjs"]


class Celery(OnRedis):
    def install_client(self) -> str:
        apt("python3-celery", "python3-redis")
        return "Celery " + debian_version("python3-celery")

    def client(self) -> Command:
        return ["/usr/bin/python3", "-B", PEERS / "celery/bench.py"]


class Sidekiq(OnRedis):
    def install_client(self) -> str:
        apt("ruby-sidekiq")
        return "Sidekiq " + debian_version("ruby-sidekiq")

    def client(self) -> Command:
        return ["/usr/bin/ruby", PEERS / "sidekiq/bench.rb"]


class OnPostgres(System):
    """A Go library. Its setting `tuned` adds environment variables for the client."""

    def __init__(self, name: str, module: str, tuned: str, tuning: Env) -> None:
        super().__init__(name, {"default": POSTGRES, "tuned": f"{POSTGRES}; {tuned}"})
        self.module, self.tuning = module, tuning

    def install(self) -> str:
        apt("postgresql")
        go_build(PEERS / self.name, self.name)
        version = go_version(self.name, self.module)
        return f"{self.name} {version}, PostgreSQL {debian_version('postgresql')}"

    def start(self, servers: Servers, setting: str, workload: str) -> Env:
        port = start_postgres(servers, "bench", connections=800 if workload == "W9" else 300)
        env = {"PEER_PG": f"postgres://postgres@{servers.remote(port)}/bench?sslmode=disable"}
        return env | (self.tuning_for(workload) if setting == "tuned" else {})

    def tuning_for(self, workload: str) -> Env:
        return self.tuning


class River(OnPostgres):
    def tuning_for(self, workload: str) -> Env:
        if workload == "W9":  # 125 workers that fetch every 5 ms would saturate PostgreSQL
            return {"RIVER_COOLDOWN_MS": "20", "RIVER_POLL_ONLY": "1"}
        return self.tuning


class Temporal(System):
    def install(self) -> str:
        apt("postgresql")
        server = PEERS / "temporal/server"
        go_build(server, "temporal-server")
        go_build(server, "temporal-sql-tool", "go.temporal.io/server/cmd/tools/sql")
        go_build(PEERS / "temporal", "temporal")
        sdk = go_version("temporal", "go.temporal.io/sdk")
        return f"Temporal {go_version('temporal/server', 'go.temporal.io/server')}, SDK {sdk}"

    def start(self, servers: Servers, setting: str, workload: str) -> Env:
        if setting == "sqlite":
            pragmas = "journal_mode=WAL,synchronous=FULL"
            store = ["-sqlite", str(servers.dir / "temporal.db"), "-pragmas", pragmas]
        else:
            schemas = {"temporal": "temporal", "temporal_visibility": "visibility"}
            postgres = start_postgres(servers, *schemas)
            for database, schema in schemas.items():
                tool = [str(BIN / "temporal-sql-tool"), "--plugin", "postgres12_pgx"]
                tool += [
                    "--ep",
                    "127.0.0.1",
                    "-p",
                    str(postgres),
                    "-u",
                    "postgres",
                    "--db",
                    database,
                ]
                call([*tool, "setup-schema", "-v", "0.0"])
                call([*tool, "update-schema", "--schema-name", f"postgresql/v12/{schema}"])
            store = ["-pg", servers.remote(postgres), "-shards", "512"]
        port = free_port()
        servers.start([BIN / "temporal-server", "-port", str(port), *store])
        servers.wait_for(port)
        time.sleep(3)  # it listens before its shards are ready
        return {"PEER_TEMPORAL": servers.remote(port)}


class Restate(System):
    def install(self) -> str:
        npm_install("restate")
        go_build(PEERS / "restate", "restate")
        sdk = go_version("restate", "github.com/restatedev/sdk-go")
        return f"Restate {npm_version('restate', '@restatedev/restate-server')}, SDK {sdk}"

    def start(self, servers: Servers, setting: str, workload: str) -> Env:
        admin, ingress, service = free_port(), free_port(), free_port()
        env = {
            "RESTATE_ADMIN__BIND_ADDRESS": f"127.0.0.1:{admin}",
            "RESTATE_INGRESS__BIND_ADDRESS": f"127.0.0.1:{ingress}",
            "RESTATE_BIND_ADDRESS": f"127.0.0.1:{free_port()}",
            "RESTATE_BIND_IP": "127.0.0.1",
            "RESTATE_ADVERTISED_HOST": "127.0.0.1",
            "RESTATE_LISTEN_MODE": "tcp",
            "RESTATE_NODE_NAME": "n1",
            "RESTATE_LOG_FILTER": "error",
            "RESTATE_DISABLE_TELEMETRY": "true",
        }
        if setting == "tuned":
            env["RESTATE_DEFAULT_NUM_PARTITIONS"] = str(os.cpu_count())
        if workload == "W2":
            env["RESTATE_WORKER__INVOKER__CONCURRENT_INVOCATIONS_LIMIT"] = "64"
        server = next(CACHE.glob("restate/node_modules/@restatedev/*-linux-*/bin/restate-server"))
        servers.start([server, "--no-logo", "--base-dir", servers.dir / "data"], env)
        servers.wait_for(admin)
        servers.wait_for(ingress)
        time.sleep(3)  # it listens before its partitions are ready
        return {
            "PEER_ADMIN": f"http://127.0.0.1:{admin}",
            "PEER_INGRESS": f"http://{servers.remote(ingress)}",
            "PEER_SERVICE": f"127.0.0.1:{service}",
            "PEER_SERVICE_URL": f"http://{servers.remote(service)}",
        }


SYSTEMS: dict[str, System] = {
    system.name: system
    for system in (
        Fanfold(
            "fanfold",
            {"one": "one node", "three": "three nodes"},
            {
                "one-bolt": "one node, --log-store bolt",
                "three-bolt": "three nodes, --log-store bolt",
            },
        ),
        FanfoldNode("fanfold-node", {"one": "one node", "three": "three nodes"}),
        Bull("bull", REDIS, REDIS_LOSSY),
        Bull("bullmq", REDIS, REDIS_LOSSY),
        Sidekiq("sidekiq", REDIS, REDIS_LOSSY),
        Celery("celery", REDIS, REDIS_LOSSY),
        Asynq(
            "asynq",
            REDIS | {"tuned": f"{REDIS['always']}; polls every 5 ms (W9: 100 ms) instead of 1 s"},
            REDIS_LOSSY,
        ),
        River(
            "river",
            "github.com/riverqueue/river",
            "FetchCooldown 1 ms and FetchPollInterval 5 ms instead of 100 ms and 1 s"
            " (W9: FetchCooldown 20 ms and PollOnly)",
            {"RIVER_COOLDOWN_MS": "1", "RIVER_POLL_MS": "5"},
        ),
        OnPostgres(
            "dbos",
            "github.com/dbos-inc/dbos-transact-golang",
            "polls every 10 ms instead of every second (W11 and W12 at the maximum rate: 50 ms)",
            {"DBOS_POLL_MS": "10"},
        ),
        Temporal(
            "temporal",
            {"postgres": f"{POSTGRES}; 512 shards"},
            {"sqlite": "SQLite with journal_mode=WAL and synchronous=FULL; 1 shard"},
        ),
        Restate(
            "restate",
            {"default": RESTATE, "tuned": f"{RESTATE}; one partition for each CPU instead of 24"},
        ),
    )
}
