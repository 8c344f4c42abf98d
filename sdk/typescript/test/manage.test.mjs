import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { buildSync } from "esbuild";
import { gate, startNode, until } from "./cluster.mjs";

const node = await startNode();

describe("an application", { concurrency: true }, () => {
  test("retries an at-most-once task only with an answer", async (t) => {
    const { ff, work } = node.client(t);
    let calls = 0;
    const wire = ff.task("wire", { atMostOnce: true }, () => (calls++ ? "paid" : Promise.reject(new Error("reset"))));
    await work([wire]).ready();
    const job = await wire.add(1);
    await assert.rejects(job.result());
    await assert.rejects(job.retry(), { code: "CONFLICT" });
    await job.retry({ noEffect: ["wire"] });
    assert.equal(await job.result(), "paid");
  });

  test("counts, lists, retries and promotes jobs", async (t) => {
    const { ff, work } = node.client(t);
    let broken = true;
    const task = ff.task("t", { attempts: 1 }, (n) => (broken ? Promise.reject(new Error("no")) : n));
    await work([task]).ready();
    const [failed, delayed] = [await task.add(1, { delay: -5 }), await task.addBulk(Array(250).fill(2), { delay: "1h" })];
    await assert.rejects(failed.result());
    const { FAILURE, SCHEDULED, SUCCESS } = await ff.counts({ task: "t" });
    assert.deepEqual([FAILURE, SCHEDULED, SUCCESS], [1, 250, 0]);
    assert.equal((await ff.call("ListDead")).jobs[0].id, failed.id);
    broken = false;
    for await (const job of ff.jobs({ state: "FAILURE" })) await job.retry();
    await delayed[0].promote();
    assert.deepEqual([await failed.result(), await delayed[0].result(), await delayed[1].input()], [1, 2, 2]);
    const listed = new Set();
    for await (const job of ff.jobs()) listed.add(job.id);
    assert.equal(listed.size, 251);
    await ff.call("PauseQueue", { name: { queue: "default" } });
    const queued = await task.add(3);
    await ff.queue("default").clear();
    await assert.rejects(queued.result({ timeout: "1m" }), { code: "JOB_CANCELED" });
    await task.schedule("s", 0, { every: "1h" });
    assert.deepEqual((await ff.schedules()).map(({ name, every }) => [name, every]), [["s", 3_600_000]]);
  });

  test("promotes a task and a map's items during their backoff", async (t) => {
    const { ff, work, ask } = node.client(t);
    const task = ff.task("t", { backoff: "1h" }, (n, { attempt }) => (attempt > 1 ? n : Promise.reject(new Error())));
    await work([task]).ready();
    const single = await task.add(1);
    const mapped = await ff.workflow("all", (items) => task.map(items)).add([2]);
    for (const job of [single, mapped]) {
      await until(async () => (await ask("GetJob", { id: job.id })).job.steps[0].retrying);
      await assert.rejects(job.promote(1000), { code: "CONFLICT", message: /backoff/ });
      await job.promote();
    }
    assert.deepEqual([await single.result({ timeout: "1m" }), await mapped.result({ timeout: "1m" })], [1, [2]]);
  });

  test("outlives a rejected worker and a listener's error, and hears of calls without an effect", async (t) => {
    const secured = await startNode();
    for (const role of ["admin", "work", "submit"]) {
      const sha256 = createHash("sha256").update(`ff_${role}`).digest("base64");
      const { ff } = secured.client(t, role === "admin" ? {} : { token: "ff_admin" });
      await ff.call("CreateToken", { name: role, role, sha256 });
    }
    const script = `import { once } from "node:events";
      import { Fanfold } from "fanfold";
      const open = (workerToken) => new Fanfold({ address: "${secured.address}", token: "ff_submit", workerToken });
      const ff = open("ff_work");
      const task = ff.task("t", { backoff: "1h" }, (ok) => ok || Promise.reject(new Error()));
      await open("ff_wrong").worker([task]).ready().catch(() => {});
      const worker = ff.worker([task]);
      const reported = Promise.all([once(worker, "failed"), once(worker, "completed")]);
      worker.on("completed", () => { throw new Error("a bug"); });
      const [waiting, finished] = await task.addBulk([false, true]);
      await reported;
      await Promise.all([waiting.promote(), finished.promote(), finished.cancel()]);
      await ff.close();
      console.log("alive");`;
    const ended = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", script]).catch((e) => e);
    assert.deepEqual([ended.code, ended.stdout], [1, "alive\n"], ended.stderr);
    for (const text of [/trying: UNAUTH/, /a bug/, /role operate/, /neither delayed/, /cancel has no effect/]) {
      assert.match(ended.stderr, text);
    }
  });

  test("finds and cancels a job by its key, also while a canceled one still runs", async (t) => {
    const { ff, work } = node.client(t);
    const [started, finish] = [gate(), gate()];
    t.after(finish.open);
    const task = ff.task("t", () => (started.open(), finish));
    await work([task]).ready();
    await task.add(1, { unique: "a" });
    await started;
    assert.deepEqual([await task.cancel("a"), await task.cancel("a")], [true, false]);
    const [again, keyed] = [await task.add(2, { unique: "a" }), await task.add(3, { key: "b" })];
    assert.deepEqual([(await task.find("a")).id, (await task.find("b")).id, await ff.task("other").find("b")], [again.id, keyed.id, undefined]);
  });

  test("copies a context, which knows its input and its last attempt", async (t) => {
    const { ff, work } = node.client(t);
    const copies = [];
    const task = ff.task("t", { attempts: 2, backoff: 0, ignoreResult: true }, (_, context) => {
      if (copies.push({ ...context }) === 1) throw new Error(JSON.stringify(context));
      return new Map();
    });
    const failed = once(work([task]), "failed");
    const job = await task.add(7, { headers: { a: "b" } });
    assert.equal(await job.result(), null);
    assert.deepEqual(copies.map((c) => [c.key, c.headers.a, c.signal.aborted, c.fence > 0n, c.lastAttempt]),
      [false, true].map((last) => [`${job.id}/t/0`, "b", false, true, last]));
    const [context, error] = await failed;
    assert.deepEqual([context.input, JSON.parse(error.message).attempt], [7, 1]);
  });

  test("sees that a worker is stuck", async (t) => {
    const { ff, work } = node.client(t);
    const finish = gate();
    const task = ff.task("t", { timeout: 1, attempts: 1 }, () => finish);
    const worker = work([task], { concurrency: 1 });
    assert.ok(worker.healthy);
    await task.add();
    await until(() => !worker.healthy);
    finish.open();
    await until(() => worker.healthy);
  });

  test("runs from one bundled file with a preload, and logs each note once", async (t) => {
    const cwd = mkdtempSync(`${tmpdir()}/bundle-`);
    t.after(() => rmSync(cwd, { recursive: true }));
    const contents = `const ff = new (require("./dist").Fanfold)(${JSON.stringify({ address: node.address, namespace: node.client(t).namespace })});
      const task = ff.task("double", (n) => 2 * n);
      task.add(1).then(() => task.add(21)).then((job) => (ff.worker([task]), job.result())).then(console.log).then(() => ff.close());`;
    buildSync({ stdin: { contents, resolveDir: "." }, bundle: true, minify: true, platform: "node", outfile: `${cwd}/app.js` });
    writeFileSync(`${cwd}/preload.js`, 'require("fs").writeSync(1, "preloaded\\n");');
    const { stdout, stderr } = await promisify(execFile)(process.execPath, ["app.js"], { cwd, env: { NODE_OPTIONS: "--require ./preload.js" } });
    assert.equal(stdout, "preloaded\n42\n");
    assert.match(stderr, /^fanfold: .*worker.*\n$/);
  });
});
