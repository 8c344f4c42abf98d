// A Fanfold worker for Node.js 26 or later, without dependencies: node worker.mjs
import { randomUUID } from "node:crypto";

const handlers = {
  "node.shout": async (input, { signal }) => {
    signal.throwIfAborted(); // pass the signal to whatever takes long
    return { text: input.text.toUpperCase() };
  },
};
const slots = 8;
const ttlMs = 15_000; // it must exceed the longest time for which a handler blocks the event loop
const drainMs = 20_000; // at shutdown, tasks are told to stop 5 s before its end, but not before half of it

const addresses = (process.env.FANFOLD_ADDR || "127.0.0.1:7400").split(",").map((a) => (a.includes("://") ? a : `http://${a}`));
const headers = {
  "Content-Type": "application/json",
  Authorization: `Bearer ${process.env.FANFOLD_WORKER_TOKEN || process.env.FANFOLD_TOKEN || ""}`,
  "Idempotency-Key": randomUUID(), // a repeated first poll finds its session by it
};
const [timedOut, canceled, shutdown, leaseLost] = ["timeout", "canceled", "shutdown", "lost"].map((code) =>
  Object.assign(new Error(`the task must stop: ${code}`), { code }));
const running = new Map(); // task and AbortController by lease
let node = 0; // the index of the address in use
let session, leaseTimer, stopBy;

// Every request is safe to repeat, and a proxy may send one to a frozen node.
async function post(path, body, waitMs = 0) {
  for (;;) {
    const [tried, sent] = [node, performance.now()];
    const controller = new AbortController();
    const { signal } = controller;
    // The second timer lets a response in that has arrived while the event loop was blocked.
    const timer = setTimeout(() => setTimeout(() => controller.abort(), 500), waitMs + 2500 + body.length / 1000);
    try {
      const response = await fetch(`${addresses[tried]}/v1/worker/${path}`, { method: "POST", headers, body, signal });
      if (response.ok) return { ...(await response.json()), sent };
      const message = `HTTP ${response.status}: ${await response.text()}`;
      const unrouted = response.status === 404 && session; // the address has worked, so a proxy has lost its route
      const temporary = response.status >= 500 || response.status === 429 || unrouted;
      if (!temporary) return { refused: response.status, message };
      throw new Error(message);
    } catch (error) {
      console.warn(`${path}: ${error.message}`);
    } finally {
      clearTimeout(timer);
    }
    node = (tried + 1) % addresses.length;
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
}

// A handler can throw any value, and a report needs strings.
function describe(error) {
  const text = (value) => String(value).slice(0, 16_000);
  try {
    return { type: text(error?.name ?? "Error"), message: text(error?.message ?? error), stack: text(error?.stack ?? "") };
  } catch {
    return { message: "the handler threw a value that has no text" };
  }
}

// JSON.parse rounds large numbers, and JSON.stringify turns NaN into null. Neither may go unnoticed.
function exact(_key, value) {
  if (typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER) throw new RangeError("pass numbers above 2^53 as strings");
  return value;
}
function finite(_key, value) {
  if (typeof value === "number" && !Number.isFinite(value)) throw new RangeError(`JSON cannot hold the result ${value}`);
  return value;
}

// Runs a handler, and returns the body of the request that reports its outcome.
async function attempt(task, controller, encode) {
  const { signal } = controller;
  const began = performance.now();
  const timer = task.timeoutMs && setTimeout(() => controller.abort(timedOut), Math.min(task.timeoutMs, 2 ** 31 - 1));
  let body;
  let watched = false; // only a handler that has read its signal may have returned early
  const context = {
    ...task,
    get signal() {
      watched = true;
      return signal;
    },
  };
  try {
    JSON.stringify(task.input, exact);
    body = encode({ result: await handlers[task.task](task.input, context) });
    if (watched) signal.throwIfAborted();
    if (Buffer.byteLength(body) > 64 << 20) throw new RangeError("the result exceeds 64 MiB");
  } catch (error) {
    body = encode(signal.aborted ? { release: true, leaseLost: signal.reason === leaseLost || undefined } : { error: describe(error) });
  }
  clearTimeout(timer);
  const late = performance.now() - began >= task.timeoutMs || signal.reason === timedOut;
  return late ? encode({ error: { type: "fanfold.Timeout", message: `the task exceeded its timeout of ${task.timeoutMs} ms` } }) : body;
}

async function run(task) {
  const controller = new AbortController();
  const encode = (outcome) => JSON.stringify({ session, reports: [{ lease: task.lease, ...outcome }] }, finite);
  running.set(task.lease, { task, controller });
  let response = await post("report", await attempt(task, controller, encode));
  if (response.refused && response.refused !== 409) { // as by a proxy's size limit; 409 means that the session has ended
    response = await post("report", encode({ error: { message: `the report was refused: ${response.message}` } }));
  }
  if (response.refused || response.rejected.length) console.warn("report rejected:", response);
  running.delete(task.lease); // only now, or the next poll would return the task again
}

// When the lease runs out, other workers may be given these tasks. Only exclusive ones must stop.
function renewLease(sent) {
  clearTimeout(leaseTimer);
  const expire = () => running.forEach(({ task, controller }) => task.exclusive && controller.abort(leaseLost));
  leaseTimer = setTimeout(expire, sent + ttlMs - performance.now());
}

for (const name of ["SIGTERM", "SIGINT"]) {
  process.once(name, () => {
    stopBy ??= performance.now() + drainMs;
    if (session) post("heartbeat", JSON.stringify({ session, drain: true })); // the open poll must bring no more tasks
    const stopMs = Math.max(drainMs / 2, drainMs - 5000);
    setTimeout(() => running.forEach(({ controller }) => controller.abort(shutdown)), stopMs);
    setTimeout(() => process.exit(1), drainMs + 5000); // the cluster is unreachable
  });
}

while (!stopBy || (running.size && performance.now() < stopBy)) { // a poll is also a heartbeat
  const poll = {
    session, worker: `node-${process.pid}`, tasks: Object.keys(handlers), queues: { default: slots }, ttlMs,
    running: [...running.keys()], waitMs: Math.min(2000, Math.floor(ttlMs / 6)), // the lease must outlast two polls
  };
  const response = await post("poll", JSON.stringify(poll), poll.waitMs);
  if (response.refused) throw new Error(response.message);
  const opened = response.session !== session;
  for (const lease of response.cancel) running.get(lease)?.controller.abort(opened ? leaseLost : canceled);
  session = response.session;
  if (stopBy && opened) break; // this session is not draining, and closing it releases its tasks
  renewLease(response.sent);
  response.tasks.forEach(run);
}
// Closing the session releases the tasks that have not stopped. An exclusive one must end with the process first.
const exclusive = [...running.values()].some(({ task }) => task.exclusive);
await post("heartbeat", JSON.stringify({ session, [exclusive ? "stopped" : "close"]: true }));
process.exit(0);
