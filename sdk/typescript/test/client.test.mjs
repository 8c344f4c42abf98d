import assert from "node:assert/strict";
import dns from "node:dns";
import { once } from "node:events";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import { BulkError, Fanfold, JobCanceled, JobFailed, newId } from "fanfold";
import { gate, startNode, startRelay, until, unusedAddress } from "./cluster.mjs";

const node = await startNode();
const results = (jobs) => Promise.all(jobs.map((job) => job.result()));
const range = (n) => Array.from({ length: n }, (_, i) => i);

describe("a client", { concurrency: true }, () => {
  test("rejects bad options before it stores anything", async (t) => {
    const { ff, ask } = node.client(t);
    const task = ff.task("t");
    const bad = [
      { jobId: "a" }, { delay: "soon" }, { priority: 10 }, { attempts: 0 }, { backoff: { type: "fixed", delay: 1 } }, { key: "" },
      { key: 7 }, { key: "\ud800" }, { at: 5 }, { delay: 1, at: new Date() }, { unique: "a", keepLatest: "a" }, { debounce: { wait: 1 } },
      { headers: { a: 1 } }, { headers: new Map() }, { queue: "a:b" }, { id: "not a ULID" }, { unique: { key: "a", onConflict: "x" } }, null,
    ];
    for (const options of bad) await assert.rejects(task.add(1, options), { code: "INVALID" }, JSON.stringify(options));
    await assert.rejects(task.addBulk([...range(1500), NaN]), { code: "INVALID", message: /input 1500/ });
    await assert.rejects(task.addBulk([1, 2], { key: "a" }), { code: "INVALID" });
    await assert.rejects(task.addBulk("ab"), { code: "INVALID" });
    assert.deepEqual((await ask("ListJobs")).jobs, undefined);
  });

  test("lists, starts and schedules by name", async (t) => {
    const { ff, work, ask } = node.client(t);
    await work([ff.task("double", (n) => 2 * n)]).ready();
    assert.deepEqual(await ff.workflows(), [{ name: "double", task: true, workers: 1 }]);
    assert.equal(await (await ff.registered("double").add(4)).result(), 8);
    await ff.registered("double").schedule("yearly", 5, { cron: "@yearly" });
    assert.equal(await ff.job((await ask("TriggerSchedule", { name: "yearly" })).id).result(), 10);
    await assert.rejects(ff.registered("dubble").add(1), { code: "NOT_FOUND", message: /did you mean "double"/ });
  });

  test("runs jobs by priority, and otherwise in the order of their calls", async (t) => {
    const { ff, work } = node.client(t);
    const seen = [];
    const task = ff.task("t", (n) => void seen.push(n));
    const jobs = await Promise.all([task.add("last", { priority: 9 }), ...range(50).map((n) => task.add(n)), task.add("first", { priority: 0 })]);
    work([task], { concurrency: 1, prefetch: 0 });
    await results(jobs);
    assert.deepEqual(seen, ["first", ...range(50), "last"]);
  });

  test("delays a job, waits with a timeout or signal, and cancels", async (t) => {
    const { ff, ask } = node.client(t);
    const at = new Date(Date.now() + 7_200_000);
    const [job, dated] = await ff.task("t").addBulk([1, 2], (n) => (n === 1 ? { delay: "1h" } : { at }));
    const { startsMs, createdMs } = (await ask("GetJob", { id: job.id })).job;
    assert.equal(Math.round((startsMs - createdMs) / 60_000), 60);
    assert.equal(Number((await ask("GetJob", { id: dated.id })).job.startsMs), at.getTime());
    const long = assert.rejects(job.result({ timeout: "30d" }), (error) => error instanceof JobCanceled && error.reason.includes("no need"));
    await assert.rejects(job.result({ timeout: 50 }), { code: "NOT_ENDED" });
    await assert.rejects(job.result({ signal: AbortSignal.timeout(50) }), { name: "TimeoutError" });
    await job.cancel("no need");
    await long;
    await assert.rejects(ff.job(newId()).result(), { code: "NOT_FOUND" });
    await assert.rejects(ff.job("nonsense").result(), { code: "INVALID" });
  });

  test("passes the retry policy, with the submission's options over the task's", async (t) => {
    const { ff, work, ask } = node.client(t);
    const task = ff.task("t", { attempts: 9, backoff: 1 }, (_, { attempt }) => Promise.reject(new RangeError(`try ${attempt}`)));
    work([task]);
    await assert.rejects((await task.add(0, { attempts: 3 })).result(), (error) => {
      assert.ok(error instanceof JobFailed);
      assert.deepEqual([error.error.type, error.error.message], ["RangeError", "try 3"]);
      return /client\.test\.mjs/.test(error.error.stack);
    });
    const slow = await task.add(0, { backoff: { first: "1h", jitter: 0 } });
    await until(async () => (await slow.status()).steps[0].state === "RETRY");
    const { steps, createdMs } = (await ask("GetJob", { id: slow.id })).job;
    assert.equal(Math.floor((steps[0].dueMs - createdMs) / 600_000), 6);
    await assert.rejects((await ff.task("t").add(0)).result(), /try 9/, "the worker has announced its options");
  });

  test("deduplicates", async (t) => {
    const { ff, work } = node.client(t);
    const task = ff.task("t", (n) => n);
    const id = newId();
    for (const options of [{ id }, { key: "k" }, { unique: "u" }, { throttle: { key: "t", period: "1h" } }]) {
      const [first, second] = [await task.add(1, options), await task.add(1, options)];
      assert.deepEqual([first.existing, second.existing, second.id], [false, true, first.id]);
    }
    await assert.rejects(task.add(1, { unique: { key: "u", onConflict: "reject" } }), { code: "EXISTS" });
    const debounced = await task.addBulk([1, 2, 3], { debounce: { key: "d", wait: 300 } });
    const latest = await task.addBulk([1, 2, 3], { keepLatest: "l" });
    work([task]);
    assert.deepEqual(await results(debounced), [3, 3, 3]);
    await assert.rejects(latest[1].result(), JobCanceled);
    assert.equal(await latest[2].result(), 3);
  });

  test("runs the jobs of a key in order with the policy wait", async (t) => {
    const { ff, work } = node.client(t);
    const seen = [];
    const handler = async (n) => {
      seen.push(n);
      await new Promise((resolve) => setTimeout(resolve, 20));
      seen.push(n);
    };
    const tasks = [ff.task("a", handler), ff.task("b", handler)];
    const unique = { key: "k", onConflict: "wait", sharedScope: "both" };
    const jobs = await Promise.all(range(6).map((n) => tasks[n % 2].add(n, { unique })));
    work(tasks);
    await results(jobs);
    assert.deepEqual(seen, range(6).flatMap((n) => [n, n]));
  });

  test("says which jobs of a failed bulk exist, and keeps one caller's error from the others", async (t) => {
    const { ff } = node.client(t);
    const task = ff.task("t");
    await task.add("other", { key: "k1" });
    await assert.rejects(task.addBulk([0, 1, 2], (n) => ({ key: `k${n}` })), (error) => {
      assert.ok(error instanceof BulkError);
      assert.deepEqual([error.code, [...error.created.keys()], error.unknown.size], ["CONFLICT", [0, 2], 0]);
      return true;
    });
    const together = await Promise.allSettled([task.add(1), task.add(1, { key: "x".repeat(100_000) }), task.add(1, { id: "x" }), task.add(1)]);
    assert.deepEqual(together.map(({ status }) => status), ["fulfilled", "rejected", "rejected", "fulfilled"]);
  });

  test("tells an unknown outcome from a call that was never sent", async (t) => {
    const nowhere = new Fanfold({ address: await unusedAddress(), timeout: 200 });
    await assert.rejects(nowhere.task("t").add(1), { code: "UNAVAILABLE" });

    const relay = await startRelay(node.address);
    let losses = 2;
    relay.onRequest = (connection) => (connection.loseResponse = connection.method === "SubmitJobs" && losses-- > 0);
    const { ff, ask } = node.client(t, { address: relay.address });
    const job = await ff.task("t").add(1);
    assert.deepEqual([job.existing, (await ask("ListJobs")).jobs.map(({ id }) => id)], [false, [job.id]]);

    losses = Infinity;
    const lossy = node.client(t, { address: relay.address, timeout: "3s" });
    const error = await lossy.ff.task("t").addBulk([1, 2]).catch((error) => error);
    assert.equal(error.code, "OUTCOME_UNKNOWN");
    const stored = await until(async () => (await lossy.ask("ListJobs")).jobs);
    assert.deepEqual([...error.unknown.values()], stored.map(({ id }) => id).sort());
  });

  test("says how to repeat a job whose outcome is unknown", async (t) => {
    const relay = await startRelay(node.address);
    let tries = 0;
    relay.onRequest = (connection) => {
      if (connection.method !== "SubmitJobs") return;
      connection.loseResponse = ++tries === 1;
      if (tries === 2) connection.respond("404 Not Found");
    };
    const { ff, ask } = node.client(t, { address: relay.address });
    const error = await ff.task("t").add(1).catch((error) => error);
    assert.ok(error.message.endsWith(`add it again with { id: "${error.jobId}" }`), error.message);
    await ff.task("t").add(1, { id: error.jobId });
    assert.deepEqual((await ask("ListJobs")).jobs.map(({ id }) => id), [error.jobId]);

    tries = 0;
    await assert.rejects(ff.task("t").add(2, { unique: "k" }), /a repeat can still create one/);
    tries = 0;
    await assert.rejects(ff.task("t").addBulk([3, 4], { unique: "k" }), /a repeat can still create one/);
  });

  test("warns if a retry creates a job under a unique key", async (t) => {
    const relay = await startRelay(node.address);
    let tries = 0;
    relay.onRequest = (connection) => {
      if (connection.method === "SubmitJobs") connection.loseResponse = ++tries % 2 === 1;
    };
    const { ff } = node.client(t, { address: relay.address });
    const warn = t.mock.method(console, "warn", () => {});
    const warned = () => warn.mock.calls.some((call) => call.arguments[0].includes("after a lost response"));
    await ff.task("t").add(1, { unique: "a", key: "k" });
    assert.equal(warned(), false);
    await ff.task("t").add(2, { unique: "b" });
    assert.equal(warned(), true);
  });

  test("lets no job of a key overtake one that has failed", async (t) => {
    const relay = await startRelay(node.address);
    let tries = 0;
    relay.onRequest = (connection) => {
      if (connection.method === "SubmitJobs" && ++tries === 1) connection.respond("404 Not Found");
    };
    const { ff } = node.client(t, { address: relay.address });
    const inputs = range(7).map(() => "x".repeat(200_000)); // two requests
    const options = (_, i) => ({ unique: { key: i < 6 ? "a" : "b", onConflict: "wait" } });
    const error = await ff.task("t").addBulk(inputs, options).catch((error) => error);
    assert.deepEqual([...error.created.keys()], [6]);
  });

  test("keeps an unknown outcome when a later try is rejected", async (t) => {
    const relay = await startRelay(node.address);
    const tried = new Set();
    relay.onRequest = (connection) => {
      if (tried.has(connection.method)) connection.respond("404 Not Found");
      connection.loseResponse = true;
      tried.add(connection.method);
    };
    const { ff, ask } = node.client(t, { address: relay.address });
    const error = await ff.task("t").addBulk([1, 2]).catch((error) => error);
    assert.deepEqual([error.code, error.cause.cause.code], ["OUTCOME_UNKNOWN", "HTTP"]);
    assert.deepEqual([...error.unknown.values()], (await until(async () => (await ask("ListJobs")).jobs)).map(({ id }) => id).sort());
    await assert.rejects(ff.queue("q").pause(), { code: "OUTCOME_UNKNOWN" });
    await assert.rejects(ff.task("t").add(3), { code: "HTTP" }, "no try of this call was lost");
  });

  test("gives up early if it has never reached a node, unless the caller has set a timeout", async (t) => {
    const address = await unusedAddress();
    const { lookup } = dns;
    t.mock.method(dns, "lookup", (host, ...rest) => host === "localhost" || lookup(host, ...rest)); // a connection that hangs
    const [ff, hanging, patient] = [{ address }, { address: address.replace("127.0.0.1", "localhost") }, { address, timeout: "90s" }]
      .map((options) => new Fanfold(options));
    const id = newId();
    const late = sleep(29_000, "late", { ref: false }); // just before the default timeout
    const waiting = [patient.task("t").add(1), ff.job(id).result({ timeout: "90s" })].map((call) => call.catch((error) => error.code));
    const calls = [ff.task("t").add(1), ff.task("t").add("x".repeat(1 << 20)), ff.job(id).status(), ff.job(id).result(), hanging.task("t").add(1)];
    const failed = Promise.all(calls.map((call) => assert.rejects(call, { code: "UNAVAILABLE", message: /^no node responds .*fanfold dev/ })));
    assert.notEqual(await Promise.race([failed, late]), "late");
    await startRelay(node.address, address);
    const [job, code] = await Promise.all(waiting);
    assert.deepEqual([job.existing, code], [false, "NOT_FOUND"]);
  });

  test("waits through an outage once it or its worker has reached a node", async (t) => {
    const address = await unusedAddress();
    const relay = await startRelay(node.address, address);
    const [used, working] = [node.client(t, { address }), node.client(t, { address })];
    await used.ff.task("t").add(1);
    const worker = working.work([working.ff.task("t", () => {})]);
    await worker.ready();
    await worker.close();
    await relay.close();
    const added = Promise.all([used, working].map(({ ff }) => ff.task("t").add(2)));
    await assert.rejects(new Fanfold({ address }).task("t").add(1), { code: "UNAVAILABLE" });
    await assert.rejects(new Fanfold({ address, timeout: 500 }).task("t").add(1), { code: "UNAVAILABLE" });
    await startRelay(node.address, address);
    assert.equal((await added).length, 2);
  });

  test("explains a conflict between inputs whose properties are in another order", async (t) => {
    const task = node.client(t).ff.task("t");
    for (const options of [{ key: "k" }, { id: newId() }]) {
      await task.add({ a: 1, b: 2 }, options);
      await assert.rejects(task.add({ b: 2, a: 1 }, options), { code: "CONFLICT", message: /order of properties/ });
      await assert.rejects(task.addBulk([{ b: 2, a: 1 }], () => options), { code: "CONFLICT", message: /order of properties/ });
    }
  });

  test("closes its workers first, whose handlers can still add jobs", async (t) => {
    const { ff, work, ask, outcomes } = node.client(t);
    const started = gate();
    const task = ff.task("t", async (_, { signal }) => {
      started.open();
      await once(signal, "abort");
      await ff.task("next", { queue: "other" }).add();
    });
    work([task]);
    const job = await task.add();
    await started;
    await assert.rejects(ff.close({ drian: 1 }), { code: "INVALID" });
    await ff.close({ drain: "10s" });
    assert.deepEqual([await outcomes(job), (await ask("ListJobs")).jobs.length], [["RELEASED"], 2]);
    assert.throws(() => ff.worker([task]), { code: "CLOSED" });
  });

  test("sends what was added before it closes, and then ends its waits", async (t) => {
    const { ff, ask } = node.client(t);
    const task = ff.task("t");
    const waiting = assert.rejects((await task.add(0)).result(), { code: "CLOSED" });
    void task.add(1);
    await ff.close();
    assert.equal((await ask("ListJobs")).jobs.length, 2);
    await waiting;
    await assert.rejects(task.add(2), { code: "CLOSED" });
  });

  test("builds chains, joins and maps", async (t) => {
    const { ff, work } = node.client(t);
    const square = ff.task("square", { attempts: 1 }, (n) => (n < 0 ? Promise.reject(new Error("negative")) : n * n));
    const sum = ff.task("sum", (list) => list.reduce((a, b) => a + b, 0));
    const minus = ff.task("minus", ({ a, b }) => a - b);
    const flow = ff.workflow("flow", (input) => {
      const total = sum.step(square.map(input.get("a/b"), { tolerate: 1, maxParallel: 3 }));
      return { total, rest: minus.step({ a: square.step(square.step(total)), b: 1 }), constant: [null] };
    });
    work([square, sum, minus]);
    const jobs = await flow.addBulk([{ "a/b": [1, -5, 2] }, { "a/b": [] }]);
    assert.deepEqual(await results(jobs), [{ total: 5, rest: 624, constant: [null] }, { total: 0, rest: -1, constant: [null] }]);
    await assert.rejects((await flow.add({ "a/b": [-1, -1] })).result(), JobFailed);

    const mistakes = [(x) => sum.step([x]), (x) => sum.step({ a: [x] }), (x) => square.step(`${x}`), async (x) => square.step(x), (x) => x];
    for (const build of mistakes) assert.throws(() => ff.workflow("bad", build), { code: "INVALID" }, String(build));
    assert.throws(() => square.step(1), { code: "INVALID" });
  });

  test("rejects a placeholder that is used as its value", (t) => {
    const { ff } = node.client(t);
    const echo = ff.task("echo");
    const uses = [
      (i) => i.x, ({ x }) => x, (i) => i[0], (i) => i.length, (i) => i.graph, (i) => i.constructor, (i) => i.get("x").y, (i) => echo.step(i).x,
      (i) => ({ ...i }), (i) => Object.keys(i), (i) => "x" in i, (i) => Object.hasOwn(i, "x"), ([x]) => x, (i) => Array.from(i), (i) => i + 1,
      (i) => (i.x = 1), (i) => delete i.x, (i) => i.get, (i) => i.get(), (i) => i.get("x", "y"), (i) => i.get(i), (i) => JSON.stringify(i),
    ];
    for (const use of uses) assert.throws(() => ff.workflow("bad", (i) => echo.step({ a: use(i) })), { code: "INVALID" }, String(use));
    assert.throws(() => ff.workflow("bad", (i) => echo.step(i.x)), /use get\("x"\)/);
    ff.workflow("printed", (i) => echo.step(inspect(i)));
  });

  test("sets and removes schedules", async (t) => {
    const { ff, work, ask } = node.client(t);
    const ran = gate();
    const task = ff.task("t", (input, { headers }) => ran.open([input, headers]));
    work([task]);
    await task.schedule("often", "tick", { every: "1s", headers: { a: "b" } });
    await task.schedule("nightly", 0, { cron: "0 3 * * *", zone: "Asia/Tokyo", overlap: "queue-one" });
    assert.deepEqual(await ran, ["tick", { a: "b" }]);
    await ff.removeSchedule("often");
    await ff.removeSchedule("often");
    const { schedules } = await ask("ListSchedules");
    assert.deepEqual(schedules.map((s) => [s.schedule.overlap, new Date(Number(s.nextTickMs)).getUTCHours()]), [["QUEUE_ONE", 18]]);
    await assert.rejects(task.schedule("bad", 0, { cron: "never" }), { code: "INVALID" });
  });

  test("limits and pauses", async (t) => {
    const { ff, work, ask } = node.client(t);
    let runs = 0;
    const task = ff.task("t", { queue: "q" }, () => ++runs);
    const reason = async (job) => (await ask("ExplainTask", { id: job.id })).reasons[0].code;
    await task.limit({ max: 2, per: "1h" });
    await ff.queue("q").limit({ concurrency: 1 });
    await ff.queue("q").pause();
    await work([task]).ready();
    const jobs = await task.addBulk(range(3));
    assert.equal(await reason(jobs[0]), "QUEUE_PAUSED");
    await ff.queue("q").resume();
    await results(jobs.slice(0, 2));
    assert.deepEqual([await reason(jobs[2]), runs], ["LIMIT_FULL", 2]);
    await task.removeLimits();
    await jobs[2].result();
    assert.deepEqual((await ask("ListLimits")).limits.map(({ limit }) => [limit.scope, limit.kind, limit.n]), [["QUEUE", "CONCURRENCY", "1"]]);
  });

  test("sets the retention of a job and of a queue", async (t) => {
    const { ff, work, ask, namespace } = node.client(t);
    const task = ff.task("t", () => {});
    await ff.queue("q").retain({ success: { count: 2 }, failure: { age: "1m" } });
    const { success, failure } = (await node.call("GetQueue", { name: { namespace, queue: "q" } })).queue.settings;
    assert.deepEqual([success, failure], [{ count: "2" }, { ageMs: "60000" }]);
    const [kept] = [await task.add(0), await task.add(0, { retain: 1 })];
    work([task]);
    await until(async () => (await ask("ListJobs")).jobs.map(({ id }) => id).join() === kept.id);
  });
});
