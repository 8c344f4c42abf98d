// What the tests share: a real node, and a relay in front of it that can fail.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { Fanfold } from "fanfold";

for (const name of ["ADDR", "TLS", "TOKEN", "WORKER_TOKEN", "CONTEXT"]) delete process.env[`FANFOLD_${name}`];

// The runner ends a file that times out with SIGTERM, and then waits for any node that outlives it.
process.on("SIGTERM", () => process.exit(143));

/** Waits until `check` returns something, and returns that. */
export async function until(check) {
  for (const end = Date.now() + 90_000; Date.now() < end; await sleep(20)) {
    const value = await check();
    if (value) return value;
  }
  throw new Error(`never true: ${check}`);
}

export function gate() {
  let open;
  return Object.assign(new Promise((resolve) => (open = resolve)), { open });
}

async function listen(server, address = "127.0.0.1:0") {
  const [host, port] = address.split(":");
  await once(server.listen(Number(port), host), "listening");
  return `${host}:${server.address().port}`;
}

export async function unusedAddress() {
  const server = createServer();
  const address = await listen(server);
  await once(server.close(), "close");
  return address;
}

/** Starts the binary in FANFOLD_BIN. `advertise` is the address that the node gives as its own. */
export async function startNode({ address, advertise } = {}) {
  address ??= await unusedAddress();
  const data = mkdtempSync(`${tmpdir()}/fanfold-`);
  const flags = ["--id=n1", `--data=${data}`, `--api=${address}`, `--api-advertise=${advertise ?? address}`, `--raft=${await unusedAddress()}`];
  const child = spawn(process.env.FANFOLD_BIN ?? "fanfold", ["server", ...flags, "--log=error"], { stdio: ["ignore", "ignore", "inherit"] });
  child.unref();
  process.on("exit", () => {
    child.kill("SIGKILL");
    rmSync(data, { recursive: true, force: true, maxRetries: 5 });
  });

  /** Calls the API without the SDK, to check what the SDK has done. */
  async function call(method, request) {
    const init = { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(request) };
    const response = await fetch(`http://${address}/fanfold.v1.Fanfold/${method}`, init);
    if (!response.ok) throw new Error(await response.text());
    return response.json();
  }
  await until(() => call("ListQueues", {}).catch(() => false));

  let namespaces = 0;
  /** Returns a client with a namespace to itself. Its workers are closed after the test. */
  function client(t, options = {}) {
    const namespace = `test-${++namespaces}`;
    const ff = new Fanfold({ address, namespace, ...options });
    const work = (tasks, options) => {
      const worker = ff.worker(tasks, options).on("warning", () => {});
      t.after(() => worker.close({ drain: 0 }));
      return worker;
    };
    const ask = (method, request) => call(method, { namespace, ...request });
    const outcomes = async (job) => (await ask("ListAttempts", { id: job.id })).attempts.map((attempt) => attempt.state);
    return { ff, work, ask, outcomes, namespace };
  }
  return { address, call, client };
}

/** Starts a relay on the node's port number. If the node advertises it, it passes for a direct connection. */
export function startDirectRelay(to) {
  return startRelay(to, to.replace("127.0.0.1", "127.0.0.2"));
}

async function trickle(socket, data, bytesPerSecond) {
  const partBytes = 4096;
  for (let start = 0; start < data.length; start += partBytes) {
    const part = data.subarray(start, start + partBytes);
    await sleep((1000 * part.length) / bytesPerSecond);
    socket.write(part);
  }
}

/**
 * Forwards connections to `to`. Each has the `method` of its latest request, drops data while it is `frozen`,
 * and passes requests at `bytesPerSecond` if that is set.
 */
export async function startRelay(to, address) {
  const relay = { connections: [], onRequest() {} };
  const server = createServer((near) => {
    const [host, port] = to.split(":");
    const far = connect(Number(port), host);
    const connection = { method: "", frozen: false, loseResponse: false, closed: false };
    connection.destroy = () => near.destroy();
    connection.respond = (status) => {
      connection.frozen = true;
      near.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`);
    };
    relay.connections.push(connection);
    near.on("data", async (data) => {
      const [, method] = /^(?:POST|GET) [^\s?]*\/(\w+)[ ?]/.exec(data.toString("latin1", 0, 100)) ?? [];
      if (method) relay.onRequest(Object.assign(connection, { method }));
      if (connection.bytesPerSecond) {
        near.pause();
        await trickle(far, data, connection.bytesPerSecond);
        near.resume();
      } else if (!connection.frozen) {
        far.write(data);
      }
    });
    far.on("data", (data) => (connection.loseResponse ? near.destroy() : connection.frozen || near.write(data)));
    for (const socket of [near, far]) {
      socket.unref().on("error", () => {}).on("close", () => {
        connection.closed = true;
        near.destroy();
        far.destroy();
      });
    }
  });
  relay.address = await listen(server.unref(), address);
  relay.close = () => {
    for (const connection of relay.connections) connection.destroy();
    return once(server.close(), "close");
  };
  return relay;
}
