// Drives this SDK for the conformance suite in jepsen-lite/internal/conformance, which defines the protocol.
import { appendFileSync, existsSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Fanfold, JobFailed, NoEffect, Permanent, RetryAfter } from "fanfold";

const { CONFORMANCE_NAMESPACE, CONFORMANCE_PREFIX, CONFORMANCE_DIR, CONFORMANCE_LEASE_MS, CONFORMANCE_DRAIN_MS } = process.env;
const ff = new Fanfold({ namespace: CONFORMANCE_NAMESPACE, timeout: "60s" });

const raise = (value) => {
  throw value;
};
const revoked = () => {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  return proxy;
};
const misdeeds = [
  () => NaN,
  () => ({ limit: Infinity }),
  () => () => {},
  () => new Map([[1, 2]]),
  () => new Date(NaN),
  () => ({ toJSON: () => raise(undefined) }),
  revoked,
  (cycle = {}) => Object.assign(cycle, { cycle }),
  () => raise(undefined),
  () => raise(null),
  () => raise(Symbol("odd")),
  () => raise(5n),
  () => raise({ message: { detail: "x" } }),
  () => raise(Object.assign(new Error("numeric name"), { name: 5 })),
  () => raise(new Error("lone \ud800")),
  () => raise(new Error("é".repeat(1 << 20))),
  () => raise(new Proxy({}, { get: () => raise(1), getPrototypeOf: () => raise(2) })),
  () => raise(revoked()),
  () => raise(Object.create(null)),
  () => Promise.reject(),
];

const note = (id, line) => appendFileSync(join(CONFORMANCE_DIR, id), `${line}\n`);
const released = (id) => existsSync(join(CONFORMANCE_DIR, `${id}.go`));
const blockFor = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

async function hold(id, signal) {
  while (!released(id)) {
    if (signal?.aborted) {
      note(id, `stop ${signal.reason.kind}`);
      throw signal.reason;
    }
    await sleep(20);
  }
  return id;
}

function work() {
  const echo = ff.task(`${CONFORMANCE_PREFIX}.echo`, (input) => input);
  const actions = {
    info: (_, { job, attempt, key, headers }) => ({ job, attempt, key, headers }),
    fail: ({ n, text }, { attempt }) => (attempt <= n ? raise(new Error(text)) : attempt),
    later: ({ n, text }) => raise(new RetryAfter(n, text)),
    permanent: ({ text }) => raise(new Permanent(text)),
    noEffect: ({ text }) => raise(new NoEffect(text)),
    declared: ({ n }) => raise(Object.assign(new Error("declined"), { fanfoldCode: "card_declined", details: { limit: n } })),
    odd: ({ n }) => (n < misdeeds.length ? misdeeds[n]() : "none"),
    hold: ({ id }, { signal }) => hold(id, signal),
    swallow: ({ id }, { signal }) => hold(id, signal).catch(() => id),
    ignore: ({ id }) => hold(id),
    block({ id, n }) {
      blockFor(n);
      return id;
    },
    async occupy({ id }) {
      await hold("occupy");
      note(id, "blocked");
      while (!released(id)) blockFor(20);
      return id;
    },
    large: ({ n }) => "x".repeat(n),
    report({ id, text }, { progress, log, signal }) {
      progress(1, 2, text);
      log(text);
      return hold(id, signal);
    },
    submit: async ({ text }) => (await echo.add(text)).result(),
  };
  const act = ff.task(`${CONFORMANCE_PREFIX}.act`, (input, context) => {
    note(input.id, "start");
    return actions[input.do](input, context);
  });
  const concurrency = Number(process.env.CONFORMANCE_SLOTS);
  const worker = ff.worker([echo, act], { concurrency, leaseTtl: Number(CONFORMANCE_LEASE_MS) });
  if (process.env.CONFORMANCE_LINGER) setInterval(() => {}, 1000); // the host's other work
  process.once("SIGTERM", async () => {
    await worker.close({ drain: Number(CONFORMANCE_DRAIN_MS) });
    if (!process.env.CONFORMANCE_LINGER) process.exit(0); // a handler that ignores its signal would keep the process alive
    await ff.close();
    note("worker", "stopped");
  });
}

async function serveClient() {
  const operations = {
    submit: async ({ task, input, key, delayMs: delay, priority }) => ({
      id: (await ff.task(task).add(input, { key, delay, priority })).id,
    }),
    schedule: ({ id, task, input, cron }) => ff.task(task).schedule(id, input, { cron }).then(() => ({})),
    limit: ({ task }) => ff.task(task).limit({ max: 1, per: "1h" }).then(() => ({})),
    bulk: async ({ task, inputs }) => ({ ids: (await ff.task(task).addBulk(inputs)).map((job) => job.id) }),
    result: async ({ id }) => ({ result: await ff.job(id).result() }),
    relay: async ({ id, task }) => ({ id: (await ff.task(task).add(await ff.job(id).result())).id }),
    cancel: ({ id }) => ff.job(id).cancel().then(() => ({})),
  };
  for await (const line of createInterface({ input: process.stdin })) {
    const request = JSON.parse(line);
    try {
      console.log(JSON.stringify(await operations[request.op](request)));
    } catch (error) {
      const { type, details } = error instanceof JobFailed ? error.error : {};
      console.log(JSON.stringify({ error: { code: error.code ?? "", message: error.message, type, details } }));
    }
  }
}

await (process.argv.at(-1) === "worker" ? work() : serveClient());
