// The conformance suite covers what all SDKs share. These tests cover the rest.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Permanent, RateLimited, RetryAfter, Snooze } from "fanfold";
import { gate, startDirectRelay, startNode, startRelay, until, unusedAddress } from "./cluster.mjs";

const node = await startNode();
const results = (jobs) => Promise.all(jobs.map((job) => job.result()));
const range = (n) => Array.from({ length: n }, (_, i) => i);

/** Runs a worker in another process, where it may block or crash. */
function runWorker(namespace, code) {
  const script = `const ff = new (require("fanfold").Fanfold)(${JSON.stringify({ address: node.address, namespace })}); ${code}`;
  return promisify(execFile)(process.execPath, ["-e", script]);
}

describe("a worker", { concurrency: true }, () => {
  test("runs each job once, and never more handlers than a queue has slots", async (t) => {
    const { ff, work } = node.client(t);
    const [running, most, seen] = [{ a: 0, b: 0 }, { a: 0, b: 0 }, []];
    const task = ff.task("t", async (n, { queue }) => {
      seen.push(n);
      most[queue] = Math.max(most[queue], ++running[queue]);
      await (n < 20 ? until(() => most.a >= 5 && most.b >= 2) : new Promise(setImmediate));
      running[queue]--;
      return n;
    });
    const jobs = await task.addBulk(range(2500), (n) => ({ queue: n % 2 ? "a" : "b" }));
    work([task], { concurrency: { a: 5, b: 2 } });
    assert.deepEqual(await results(jobs), range(2500));
    assert.deepEqual([most, seen.sort((a, b) => a - b)], [{ a: 5, b: 2 }, range(2500)]);
  });

  test("gives its prefetched tasks back while a handler blocks the event loop", async (t) => {
    const { ff, work, ask, namespace } = node.client(t);
    let runs = 0;
    const task = ff.task("t", () => void runs++);
    const blocked = runWorker(namespace, `
      const { readSync, writeSync } = require("fs");
      let runs = 0, state = "running";
      const worker = ff.worker([ff.task("t", () => {
        runs++;
        if (state !== "told") return;
        state = "blocked";
        writeSync(1, "blocked\\n");
        readSync(0, Buffer.alloc(1));
        worker.close().then(() => console.log(runs));
      })], { concurrency: 2 });
      process.on("SIGUSR2", () => state === "running" && (state = "told"));`);
    t.after(() => blocked.child.kill());
    const jobs = [];
    let blocks = false;
    blocked.child.stdout.once("data", () => (blocks = true));
    await until(async () => {
      // On a busy machine, an unlimited backlog would take too long to finish.
      const pending = Number((await ask("ListQueues")).queues?.[0].pending ?? 0);
      if (pending < 1000) jobs.push(...(await task.addBulk(range(500))));
      if ((await ask("ListWorkers")).workers?.[0].prefetch?.[0].slots > 0) blocked.child.kill("SIGUSR2");
      return blocks;
    });
    jobs.push(...(await task.addBulk(range(500))));
    work([task]);
    await until(async () => {
      const [queue] = (await ask("ListQueues")).queues;
      return !queue.pending && queue.started <= 2;
    });
    blocked.child.stdin.end("\n");
    const others = Number((await blocked).stdout.split("\n")[1]);
    await results(jobs);
    assert.equal(runs + others, jobs.length);
  });

  test("emits events once the cluster has recorded an outcome", async (t) => {
    const { ff, work } = node.client(t);
    const error = new Error("no");
    const task = ff.task("t", { attempts: 2, backoff: 1 }, (fails) => (fails ? Promise.reject(error) : "yes"));
    const events = [];
    const worker = work([task]).on("failed", ({ attempt }, thrown, dead) => events.push([attempt, thrown === error, dead]));
    const completed = once(worker, "completed");
    const job = await task.add(false);
    const [context, result] = await completed;
    assert.deepEqual([context.job, result, (await job.status()).state], [job.id, "yes", "SUCCESS"]);
    await task.add(true);
    await until(() => events.length === 2);
    assert.deepEqual(events, [[1, true, false], [2, true, true]]);
  });

  test("follows the directives that a handler throws", async (t) => {
    const { ff, work } = node.client(t);
    const script = [new Snooze(1), new RateLimited(1), new RetryAfter(1, "busy"), new Permanent("enough", { cause: new TypeError("inner") })];
    const contexts = [];
    const task = ff.task("t", { backoff: "1h" }, (_, context) => {
      throw script[contexts.push(context) - 1];
    });
    work([task]);
    await assert.rejects((await task.add()).result(), ({ error }) => error.message === "enough" && error.stack.includes("Caused by: TypeError: inner"));
    assert.deepEqual(contexts.map(({ attempt }) => attempt), [1, 1, 1, 2]);
    assert.equal(new Set(contexts.map(({ key }) => key)).size, 1);
    assert.ok(contexts.every(({ fence }, i) => i === 0 || fence > contexts[i - 1].fence));
  });

  test("stores the errors within an aggregate, and causes that are no errors", async (t) => {
    const { ff, work } = node.client(t);
    const refused = new AggregateError([new Error("no IPv6"), new Error("no IPv4")]);
    const endless = new AggregateError(range(1000).map((n) => new Error(`${n} ${"x".repeat(20_000)}`)), "many");
    endless.errors[0] = endless;
    const cases = [
      [() => Promise.any([Promise.reject(new RangeError("one")), Promise.reject("two")]), /: one; two$/, /Includes: RangeError: one.*Includes: two/s],
      [() => Promise.reject(refused), /^no IPv6; no IPv4$/, /Includes: Error: no IPv4/],
      [() => Promise.reject(new TypeError("fetch failed", { cause: refused })), /^fetch failed$/, /Caused by: AggregateError.*no IPv6.*no IPv4/s],
      [() => Promise.reject(new Error("outer", { cause: { status: 503 } })), /^outer$/, /Caused by: { status: 503 }/],
      [() => Promise.reject({ name: "SuppressedError", message: "", error: "disposal", suppressed: "body" }), /^disposal; body$/, /body/],
      [() => Promise.reject(endless), /^many: many; 1 x/, /Includes: Error: 7 x/],
    ];
    const task = ff.task("t", { attempts: 1 }, (i) => cases[i][0]());
    work([task]);
    for (const [i, job] of (await task.addBulk(cases.keys())).entries()) {
      const { error } = await job.result().catch((failed) => failed);
      assert.match(error.message, cases[i][1]);
      assert.match(error.stack, cases[i][2]);
    }
  });

  test("reports the last progress, and keeps the end of a long log", async (t) => {
    const { ff, work } = node.client(t);
    const finish = gate();
    const task = ff.task("t", async (_, { progress, log }) => {
      for (let i = 1; i <= 5000; i++) progress(i, 5000, "rooms");
      await finish;
      for (let i = 1; i <= 5000; i++) log("line %d %s", i, "é".repeat(100));
    });
    work([task]);
    const job = await task.add();
    await until(async () => (await job.status()).steps[0].progress?.done === 5000);
    assert.deepEqual((await job.status()).steps[0].progress, { done: 5000, total: 5000, note: "rooms" });
    finish.open();
    await job.result();
    assert.match((await job.logs()).at(-1).text, /^line 5000 é{100}$/);
  });

  test("records an aborted wait as a timeout", async (t) => {
    const { ff, work, outcomes } = node.client(t);
    const task = ff.task("t", { timeout: 50, attempts: 1 }, (_, { signal }) => sleep(60_000, null, { signal }));
    work([task]);
    const job = await task.add();
    await assert.rejects(job.result(), ({ error }) => error.type === "fanfold.Timeout");
    assert.deepEqual(await outcomes(job), ["TIMEOUT"]);
  });

  test("fails a handler that ignores its timeout, and keeps its slot until it returns", async (t) => {
    const { ff, work, ask } = node.client(t);
    const finish = gate();
    const task = ff.task("t", { attempts: 1 }, (hangs) => hangs && finish);
    work([task], { concurrency: 1, prefetch: 0 });
    const [stuck, next] = await task.addBulk([true, false], (hangs) => (hangs ? { timeout: 10 } : {}));
    await assert.rejects(stuck.result(), ({ error }) => error.type === "fanfold.Timeout");
    assert.deepEqual([(await ask("ListWorkers")).workers[0].stuck, (await next.status()).steps[0].state], [1, "PENDING"]);
    finish.open();
    assert.equal(await next.result(), false);
  });

  test("keeps a silent stream open until another is welcomed", async (t) => {
    const address = await unusedAddress();
    const relay = await startDirectRelay(address);
    const { ff, work, outcomes } = (await startNode({ address, advertise: relay.address })).client(t, { address: relay.address });
    const [started, finish] = [gate(), gate()];
    const task = ff.task("t", () => (started.open(), finish));
    work([task], { leaseTtl: "60s" });
    const job = await task.add();
    await started;

    const streams = () => relay.connections.filter(({ method }) => method === "Work");
    const before = streams().length;
    // The open connections die, and so do pings and the next hello.
    for (const connection of relay.connections) connection.frozen = true;
    relay.onRequest = (connection) => (connection.frozen = connection.method !== "ClusterStatus");
    finish.open("done");
    await until(() => streams().length > before);
    const closedAtHello = await new Promise((resolve) => {
      relay.onRequest = ({ method }) => method === "Work" && resolve(streams().slice(before - 1, -1).map(({ closed }) => closed));
    });
    assert.deepEqual(closedAtHello, [false, false]);
    assert.equal(await job.result(), "done");
    assert.deepEqual(await outcomes(job), ["SUCCESS"]);
    await until(() => streams().filter(({ closed }) => !closed).length === 1);
  });

  test("repeats no task if an upload outlasts the lease", async (t) => {
    const address = await unusedAddress();
    const relay = await startDirectRelay(address);
    const own = await startNode({ address, advertise: relay.address });
    const { ff, work, outcomes } = own.client(t, { address: relay.address });
    const [started, finish] = [gate(), gate()];
    const exclusive = ff.task("exclusive", async (_, { signal }) => {
      started.open();
      await finish;
      signal.throwIfAborted();
    });
    const returned = gate();
    const text = ff.task("text", (length) => {
      returned.open();
      return "x".repeat(length);
    });
    const lines = ["one", "two", "three"];
    const logs = ff.task("logs", async (_, { log }) => {
      for (const line of lines) {
        log(line);
        await sleep(400);
      }
    });
    work([exclusive, text, logs], { concurrency: 3, leaseTtl: "6s" });
    const jobs = [await exclusive.add(0, { unique: { key: "a" } })];
    await started;

    relay.onRequest = (connection) => (connection.bytesPerSecond = connection.method === "upload" ? 30_000 : 0);
    jobs.push(await text.add(240_000));
    await returned;
    const small = await logs.add(0);
    await small.result();
    assert.notDeepEqual(await outcomes(jobs[1]), ["SUCCESS"]); // the small result has overtaken it
    assert.equal((await jobs[1].result({ timeout: "60s" })).length, 240_000);
    finish.open();
    await jobs[0].result();
    assert.deepEqual(await Promise.all(jobs.map(outcomes)), [["SUCCESS"], ["SUCCESS"]]);
    assert.deepEqual((await small.logs()).map(({ text }) => text), lines);
  });

  test("returns to its proxy when the leader's own address stops responding", async (t) => {
    const address = await unusedAddress();
    const [direct, proxy] = [await startDirectRelay(address), await startRelay(address)];
    const { ff, work } = (await startNode({ address, advertise: direct.address })).client(t, { address: proxy.address, timeout: "90s" });
    const task = ff.task("t", (n) => n);
    work([task], { leaseTtl: "6s" });
    const streams = (relay) => relay.connections.filter(({ method, closed }) => method === "Work" && !closed).length;
    await until(() => streams(direct) === 1 && streams(proxy) === 0);
    assert.equal(await (await task.add(1)).result(), 1);
    for (const connection of direct.connections) connection.frozen = true;
    direct.onRequest = (connection) => (connection.frozen = true);
    assert.equal(await (await task.add(2)).result({ timeout: "90s" }), 2);
  });

  test("lets the cluster isolate a task that crashes the process", async (t) => {
    const { ff, namespace } = node.client(t);
    const jobs = await ff.task("t").addBulk(["a", "poison", "b"]);
    const settled = Promise.allSettled(jobs.map((job) => job.result()));
    let over = false;
    while (!over) {
      const run = runWorker(namespace, `ff.worker([ff.task("t", async (input) => {
        await require("timers/promises").setTimeout(input === "poison" ? 100 : 400);
        return input === "poison" ? process.exit(3) : input;
      })]);`);
      over = await Promise.race([settled, run.catch(() => false)]);
      run.child.kill();
    }
    assert.deepEqual(over.map(({ value, reason }) => value ?? reason.code), ["a", "JOB_FAILED", "b"]);
  });

  test("reports a task that outlasts close before the process exits", async (t) => {
    const { ff, namespace } = node.client(t);
    const job = await ff.task("t").add(null, { atMostOnce: true });
    const { stdout, stderr } = await runWorker(namespace, `ff.worker([ff.task("t", async () => {
      await ff.close({ drain: 100 });
      console.log("closed");
      await require("timers/promises").setTimeout(200);
      return "paid";
    })]);`);
    assert.equal(stdout, "closed\n");
    assert.match(stderr, new RegExp(`waits for task t of job ${job.id}`));
    assert.equal(await job.result({ timeout: "30s" }), "paid");
  });

  test("closes with its client, even without a cluster, and lets the process exit", async () => {
    const address = await unusedAddress();
    const { stdout } = await runWorker("", `
      const nowhere = new ff.constructor({ address: "${address}" });
      nowhere.worker([ff.task("t", () => {})]).ready().catch((error) => console.log(error.code));
      nowhere.close();`);
    assert.equal(stdout, "CLOSED\n");
  });

  test("rejects a wrong setup at once", (t) => {
    const { ff } = node.client(t);
    const task = ff.task("t", () => {});
    const setups = [[[]], [task], [[ff.task("t")]], [[task, ff.task("t", () => {})]], [[task], { concurrency: 0 }], [[task], { limiter: {} }]];
    for (const setup of setups) assert.throws(() => ff.worker(...setup), { code: "INVALID" });
  });
});
