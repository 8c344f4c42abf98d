// Each case takes a system from systems.mjs, and returns what it has observed.
import { setTimeout as sleep } from "node:timers/promises";
import { no } from "./systems.mjs";

const range = (n) => [...Array(n).keys()],
  one = { concurrency: 1 },
  boom = () => {
    throw new Error("boom");
  };
const all = (s, jobs) => Promise.all(jobs.map((j) => s.wait(j, 20000)));
const each = async (s, list, o = () => ({})) => {
  const jobs = [];
  for (const x of list) jobs.push(await s.add(x, o(x)));
  return jobs;
};
const seen = async (s, o = one, f) => {
  const l = [];
  await s.work((j) => (l.push(j.data), f?.(j)), o);
  return l;
};
const end = (s, j) =>
  s.wait(j).then(
    () => "completed",
    (e) => (/Missing/.test(e.message) && e.error ? no(e.error.message) : "failed"),
  );
const run = async (s, f, o, w) => (await s.work(f, w), s.wait(await s.add({}, o)));
const until = async (f) => {
  for (let i = 0; i < 3000 && !(await f()); i++) await sleep(20);
};
const peak = async (s, o, workers = 1) => {
  let n = 0,
    top = 0;
  for (let i = 0; i < workers; i++)
    await s.work(async () => {
      top = Math.max(top, ++n);
      await sleep(250);
      n--;
    }, o);
  await all(s, await s.q.addBulk(range(10).map((data) => ({ name: "t", data }))));
  return top;
};
const gaps = async (s, o, w) => {
  const at = [];
  await s.work(() => (at.push(Date.now()), boom()), w);
  await s.wait(await s.add({}, o), 20000).catch(() => {});
  return at.slice(1).map((x, i) => x - at[i]);
};
const total = async (j) => (j.data < 0 ? boom() : Object.values((await j.getChildrenValues()) ?? {}).reduce((a, b) => a + b, j.data));
const soon = (timeZone) =>
  new Date(Date.now() + 3000).toLocaleTimeString("en-GB", { timeZone }).split(":").map(Number).reverse().join(" ") + " * * *";
const outcome = (call) => call.then(() => "resolved", () => "rejected");
/** Returns a job whose first attempt has failed, and the data of all attempts. */
const backingOff = async (s, options) => {
  const runs = await seen(s, one, () => runs.length > 1 || boom());
  const job = await s.add(1, { attempts: 2, backoff: 3600e3, ...options });
  await until(async () => (await job.getState()) === "delayed");
  return { job, runs };
};
/** Calls `use` with a job while its handler runs. */
const whileRunning = async (s, use, options) => {
  let used = false;
  const runs = await seen(s, one, () => until(() => used));
  const job = await s.add(1, options);
  await until(() => runs.length);
  const result = await outcome(use(job));
  used = true;
  const ended = await end(s, job);
  await sleep(500);
  return [result, ended, runs];
};

/** The cases for Bull alone. */
export const bullCases = {
  "limiter": async (s) => {
    const runs = await seen(s, { limiter: { max: 2, duration: 60000 } });
    await each(s, range(4));
    await until(() => runs.length > 1);
    await sleep(1000);
    return runs;
  },
  "timeout": async (s) => {
    const runs = await seen(s, one, () => new Promise(() => {}));
    return [await s.wait(await s.add(1, { timeout: 300 }), 60000).catch(() => "failed"), runs];
  },
  "timeout: the handler returns later": async (s) => {
    await s.work(() => sleep(1500));
    return end(s, await s.add(1, { timeout: 300 }));
  },
};

export const cases = {
  "promote during a backoff": async (s) => {
    const { job, runs } = await backingOff(s);
    await job.promote();
    return [await end(s, job), runs];
  },
  "promote a running job": (s) => whileRunning(s, (job) => job.promote()),
  "move to delayed, then promote": async (s) => {
    const runs = await seen(s, one, async (j) => {
      if (runs.length === 1) throw await s.later(j, 3600e3);
    });
    const job = await s.add(1);
    await until(async () => (await job.getState()) === "delayed");
    await job.promote();
    return [await end(s, job), runs];
  },
  "debounce, then promote": async (s) => {
    await s.work((j) => j.data);
    const job = await s.add(1, { delay: 1e6, deduplication: { id: "a", ttl: 1e6, extend: true, replace: true } });
    await job.promote();
    return s.wait(job);
  },
  "change delay during a backoff": async (s) => outcome((await backingOff(s)).job.changeDelay(50)),
  "remove during a backoff": async (s) => {
    const { job, runs } = await backingOff(s, { backoff: 3000 });
    await job.remove();
    await sleep(4000);
    return runs;
  },
  "remove a running job": (s) => whileRunning(s, (job) => job.remove()),
  "remove a failed job": async (s) => {
    await s.work(boom);
    const job = await s.add(1);
    await end(s, job);
    await job.remove();
    return (await s.q.getFailed()).length;
  },
  "retry during a backoff": async (s) => outcome((await backingOff(s)).job.retry()),
  "retry after all attempts": async (s) => {
    const runs = await seen(s, one, boom);
    const job = await s.add(1, { attempts: 3 });
    await end(s, job);
    await job.retry();
    await until(async () => runs.length > 3 && (await job.getState()) === "failed");
    return runs.length;
  },
  "jobId: duplicate during a backoff": async (s) => {
    const { runs } = await backingOff(s, { jobId: "a" });
    await s.add(2, { jobId: "a" });
    await sleep(1000);
    return runs;
  },
  "jobId: duplicate of a running job": (s) => whileRunning(s, () => s.add(2, { jobId: "a" }), { jobId: "a" }),
  "jobId: look up a finished job": async (s) => {
    await run(s, () => 1, { jobId: "a" });
    return Boolean(await s.q.getJob("a").catch(() => {}));
  },
  "pause while a job runs": (s) => whileRunning(s, () => s.q.pause().then(() => s.add(2))),
  "pause during a backoff": async (s) => {
    const { job, runs } = await backingOff(s, { backoff: 3000 });
    await s.q.pause();
    await sleep(4000);
    const paused = runs.length;
    await s.q.resume();
    return [paused, await end(s, job)];
  },
  "drain while a job runs": (s) => whileRunning(s, () => s.add(2).then(() => s.q.drain()).then(() => sleep(1000))),
  "drain during a backoff": async (s) => {
    const { job } = await backingOff(s);
    await s.q.drain();
    await sleep(1000);
    return (await job.getState()) === "delayed";
  },
  "job counts during a backoff": async (s) => {
    await backingOff(s);
    return [await s.q.getWaitingCount(), (await s.q.getFailed()).length];
  },
  "job counts of a paused queue": async (s) => {
    await s.add(1);
    await s.q.pause();
    return s.q.getWaitingCount();
  },
  "limiter is dropped at a deploy": async (s) => {
    await (await s.work(() => 1, { limiter: { max: 1, duration: 60000 } })).close();
    const runs = await seen(s);
    await each(s, range(3));
    await sleep(2000);
    return runs;
  },
  "attempts continue after a deploy": async (s) => {
    const old = await s.work(boom);
    const job = await s.add(1, { attempts: 2, backoff: 3600e3 });
    await until(async () => (await job.getState()) === "delayed");
    await old.close();
    await s.work((j) => j.attemptsMade);
    await job.promote();
    return s.wait(job);
  },
  "schedule: set again at each deploy": async (s) => {
    const runs = await seen(s);
    for (let i = 0; i < 12; i++) {
      await s.q.upsertJobScheduler("a", { every: 2000 }, { data: 1 });
      await sleep(500);
    }
    return runs.length >= 2;
  },
  "a listener throws": async (s) => {
    (await s.work(boom)).on("failed", boom);
    return [await end(s, await s.add(1)), await end(s, await s.add(2))];
  },
  "data and result": async (s) => (await s.work((j) => j.data), all(s, await each(s, [{ a: [1, "ü😀"], d: new Date(0) }, 0, "x", false]))),
  "2 MB of data": async (s) => (await s.work((j) => j.data.length), s.wait(await s.add("x".repeat(2e6)))),
  "no data, destructured": async (s) => (await s.work(({ data: { dry = false } = {} }) => dry), end(s, await s.add(undefined))),
  "result of allSettled": async (s) => (
    await s.work(() => Promise.allSettled([1, Promise.reject(new Error("x"))]), { ignoreResult: true }),
    end(s, await s.add({}))
  ),
  FIFO: async (s) => {
    const j = await each(s, range(60)),
      l = await seen(s);
    await all(s, j);
    return l.every((x, i) => x === i);
  },
  LIFO: async (s) => {
    const j = await each(s, range(3), () => ({ lifo: true })),
      l = await seen(s);
    await all(s, j);
    return l;
  },
  bulk: async (s) => (
    await s.work((j) => j.data * 2),
    all(s, await s.q.addBulk(range(4).map((data) => ({ name: "t", data, opts: { jobId: `k${data}` } }))))
  ),
  priority: async (s) => {
    const j = await each(s, [3, 1, 9, 2], (priority) => ({ priority })),
      l = await seen(s);
    await all(s, j);
    return l;
  },
  "change priority": async (s) => (await (await s.add({}, { priority: 3 })).changePriority({ priority: 1 }), true),
  delay: async (s) => {
    await s.work(() => Date.now());
    const t = Date.now();
    return (await s.wait(await s.add({}, { delay: 700 }))) - t >= 700;
  },
  "order of delays": async (s) => {
    const l = await seen(s);
    await s.add(0, { delay: 1e9 });
    // The case must not end at the 5 s mark, when Bull polls: closing it during a poll throws.
    const origin = Date.now() + 3000; // the same for all, however long each call takes
    await all(s, await each(s, [3000, 1000, 2000], (offset) => ({ delay: origin + offset - Date.now() })));
    return l;
  },
  "delay until a time just past": (s) => run(s, () => 1, { delay: -20 }),
  promote: async (s) => {
    await s.work(() => 1);
    const j = await s.add({}, { delay: 1e6 });
    await j.promote();
    return s.wait(j);
  },
  "change delay": async (s) => {
    await s.work(() => 1);
    const j = await s.add({}, { delay: 1e6 });
    await j.changeDelay(50);
    return s.wait(j);
  },
  "remove a delayed job": async (s) => {
    const l = await seen(s);
    await (await s.add(1, { delay: 900 })).remove();
    await sleep(1400);
    return l;
  },
  "jobId: duplicate": async (s) => {
    const j = await each(s, [1, 1], () => ({ jobId: "a" })),
      l = await seen(s);
    await all(s, j);
    return l;
  },
  "jobId: duplicate with other data": async (s) => {
    const j = await each(s, [1, 2], () => ({ jobId: "a" })),
      l = await seen(s);
    await all(s, j);
    return l;
  },
  "jobId: look up": async (s) => (await s.add(1, { jobId: "order-7" }), (await s.q.getJob("order-7")).getState()),
  "jobId: remove, add again": async (s) => {
    const l = await seen(s);
    await (await s.add(1, { jobId: "a", delay: 1e6 })).remove();
    await s.add(1, { jobId: "a", delay: 100 });
    await sleep(1500);
    return l;
  },
  "jobId: again after removeOnComplete": async (s) => {
    const l = await seen(s);
    for (let i = 0; i < 2; i++) {
      await s.add(1, { jobId: "a", removeOnComplete: true });
      await sleep(3000);
    }
    return l;
  },
  deduplicate: async (s) => {
    const o = { deduplication: { id: "a" } },
      j = await each(s, [1, 2], () => o),
      l = await seen(s);
    await s.wait(j[0]);
    await s.wait(await s.add(3, o));
    return l;
  },
  throttle: async (s) => {
    const o = { deduplication: { id: "a", ttl: 1500 } },
      l = await seen(s);
    await s.wait(await s.add(1, o));
    await s.add(2, o);
    await sleep(1700);
    await s.wait(await s.add(3, o));
    return l;
  },
  debounce: async (s) => {
    const l = await seen(s);
    await each(s, range(5), () => ({ delay: 800, deduplication: { id: "a", ttl: 800, extend: true, replace: true } }));
    await sleep(2000);
    return l;
  },
  "keep last if active": async (s) => {
    const o = { deduplication: { id: "a", keepLastIfActive: true } },
      l = await seen(s, { concurrency: 3 }, () => sleep(800));
    await s.add(1, o);
    await until(() => l.length);
    await each(s, [2, 3], () => o);
    await sleep(2200);
    return l;
  },
  attempts: (s) => run(s, (j) => (j.attemptsMade < 2 ? boom() : j.attemptsMade), { attempts: 3 }),
  "failure is recorded": async (s) => {
    await s.work(boom);
    const j = await s.add({}, { attempts: 2 });
    await end(s, j);
    const x = await s.q.getJob(j.id);
    return [x.failedReason, x.attemptsMade];
  },
  "fixed backoff is never early": async (s) => (await gaps(s, { attempts: 7, backoff: { type: "fixed", delay: 1500 } })).every((g) => g >= 1495),
  "exponential backoff": async (s) =>
    (await gaps(s, { attempts: 4, backoff: { type: "exponential", delay: 1200 } })).map((g) => Math.floor(g / 1190)),
  "custom backoff": async (s) =>
    (await gaps(s, { attempts: 3, backoff: { type: "custom" } }, { settings: { backoffStrategy: (n) => n * 700 } })).map((g) => Math.floor(g / 695)),
  unrecoverable: async (s) => {
    const l = await seen(s, one, () => {
      throw s.fatal("no");
    });
    return [await end(s, await s.add(1, { attempts: 5 })), l];
  },
  "is this the last attempt": async (s) => {
    const l = [];
    await s.work((j) => (l.push(s.isLast(j)), boom()));
    await end(s, await s.add({}, { attempts: 2 }));
    return l;
  },
  "retry a failed job": async (s) => {
    const l = await seen(s, one, boom),
      j = await s.add(1);
    await end(s, j);
    await j.retry();
    await until(() => l.length > 1);
    return l;
  },
  "move to delayed": (s) => {
    let n = 0;
    return run(s, async (j) => {
      if (n++ < 2) throw await s.later(j, 100);
      return [n, j.attemptsMade];
    });
  },
  "steps with updateData": async (s) => (
    await s.work(async (j) => j.data.step ?? (await j.updateData({ step: 2 }), boom())),
    end(s, await s.add({}, { attempts: 2 }))
  ),
  concurrency: (s) => peak(s, { concurrency: 4 }),
  "default concurrency": (s) => peak(s),
  "global concurrency": async (s) => (await s.q.setGlobalConcurrency(2), peak(s, { concurrency: 5 }, 2)),
  "rate limit": async (s) => {
    await s.work(() => Date.now(), { limiter: { max: 2, duration: 1000 } });
    const t = await all(s, await each(s, range(6)));
    return Math.round((t[5] - t[0]) / 1000);
  },
  "rate limit is replaced": async (s) => {
    await s.q.setGlobalRateLimit(1, 60000);
    await s.q.setGlobalRateLimit(50, 1000);
    const l = await seen(s);
    await each(s, range(4));
    await sleep(1500);
    return l;
  },
  "manual rate limit": async (s) => {
    let t;
    const j = await each(s, range(3));
    await s.work(
      async () => {
        if (!t) {
          t = Date.now();
          throw await s.limited(900);
        }
        return Date.now() - t >= 890;
      },
      { ...one, limiter: { max: 99, duration: 100 } },
    );
    return all(s, j);
  },
  "pause the queue": async (s) => {
    await s.q.pause();
    const l = await seen(s),
      j = await s.add(1);
    await sleep(600);
    const n = l.length;
    await s.q.resume();
    await s.wait(j);
    return [n, l];
  },
  "pause a queue in use": async (s) => {
    const l = await seen(s);
    await s.q.pause();
    const j = await s.add(1);
    await sleep(600);
    const n = l.length;
    await s.q.resume();
    await s.wait(j);
    return [n, l];
  },
  "jobId: again after completion": async (s) => {
    const l = await seen(s);
    for (const n of [1, 2]) await s.wait(await s.add(n, { jobId: "a" }));
    return l;
  },
  "pause a worker": async (s) => (await (await s.work(() => 1)).pause(), true),
  "close waits for a short job": async (s) => {
    let n = 0;
    const w = await s.work(() => (n++, sleep(900))),
      j = await s.add({});
    await until(() => n);
    await w.close();
    return j.getState();
  },
  "close waits for a 30 s job": async (s) => {
    let n = 0;
    const f = () => (n++, sleep(30000)),
      w = await s.work(f),
      j = await s.add({});
    await until(() => n);
    await s.work(f);
    await w.close();
    await sleep(1000);
    return [n, await j.getState()];
  },
  "abort a running job": async (s) => {
    let g;
    await s.work((_, signal) => sleep(5000, 0, { signal: (g = signal) }));
    const j = await s.add({});
    await until(() => g);
    await s.abort(j);
    await sleep(700);
    return g.aborted;
  },
  "worker events": async (s) => {
    const l = [],
      w = await s.work((j) => j.data || boom(), one);
    w.on("completed", (_, r) => l.push(r));
    w.on("failed", (_, e) => l.push(e.message));
    await each(s, [7, 0]);
    await until(() => l.length > 1);
    return l;
  },
  "failed event has the data": async (s) => {
    let got;
    (await s.work(boom)).on("failed", (j) => (got = j));
    await s.add({ order: 7 });
    await until(() => got);
    return got.data ?? got.input ?? no("the input in an event");
  },
  "events in another process": async (s) => {
    let n = 0;
    s.events.on("completed", () => n++);
    await run(s, () => 1);
    return n;
  },
  progress: async (s) => {
    await s.work(async (j) => (await j.updateProgress(42), sleep(2500)));
    const j = await s.add({});
    await sleep(1500);
    return (await s.q.getJob(j.id)).progress;
  },
  "progress after the end": async (s) => {
    await s.work(async (j) => (await j.updateProgress(100), sleep(700)));
    const j = await s.add({});
    await s.wait(j);
    return (await s.q.getJob(j.id)).progress;
  },
  logs: async (s) => {
    await s.work(async (j) => {
      await j.log("a");
      await j.log("b");
    });
    const j = await s.add({});
    await s.wait(j);
    return (await s.q.getJobLogs(j.id)).logs;
  },
  states: async (s) => {
    const a = await s.add({}),
      l = [await a.getState(), await (await s.add({}, { delay: 1e6 })).getState()],
      x = await seen(s, one, () => sleep(700));
    await until(() => x.length);
    l.push(await a.getState());
    await s.wait(a);
    return [...l, await a.getState()];
  },
  "read a job's data": async (s) => (await s.q.getJob((await s.add({ user: 7 })).id)).data,
  "job counts": async (s) => (await s.add({}), s.q.getWaitingCount()),
  "list failed jobs": async (s) => {
    await s.work((j) => j.data || boom());
    for (const j of await each(s, [0, 1])) await end(s, j);
    return (await s.q.getFailed()).length;
  },
  "drain the queue": async (s) => {
    await each(s, [1, 2]);
    await s.q.drain();
    await sleep(500);
    const l = await seen(s);
    await s.wait(await s.add(3));
    return l;
  },
  "keep the last two": async (s) => {
    await s.work(() => 1, { ...one, removeOnComplete: { count: 2 } });
    const j = await each(s, range(5));
    await until(async () => !(await s.q.getJob(j[2].id)));
    return (await Promise.all(j.map((x) => s.q.getJob(x.id)))).map(Boolean);
  },
  "removeOnComplete keeps failures": async (s) => {
    await s.work(boom);
    const j = await s.add({}, { removeOnComplete: { age: 1 } });
    await sleep(6000);
    return (await s.q.getJob(j.id))?.failedReason;
  },
  "schedule: repeat, update, remove": async (s) => {
    const l = await seen(s);
    for (const data of [1, 2]) {
      await s.q.upsertJobScheduler("a", { every: 1000 }, { data });
      await until(() => l.includes(data));
    }
    await s.q.removeJobScheduler("a");
    await sleep(300);
    const n = l.length;
    await sleep(1500);
    return [[...new Set(l)], l.length - n];
  },
  "schedule: every starts now": async (s) => {
    const l = await seen(s);
    await s.q.upsertJobScheduler("a", { every: 3600e3 }, { data: 1 });
    await sleep(2000);
    return l;
  },
  "schedule: zone": async (s) => {
    const l = await seen(s);
    await s.q.upsertJobScheduler("a", { pattern: soon("Asia/Kolkata"), tz: "Asia/Kolkata" }, { data: 1 });
    await sleep(4500);
    return l;
  },
  "schedule: local time": async (s) => {
    const l = await seen(s);
    await s.q.upsertJobScheduler("a", { pattern: soon() }, { data: 1 });
    await sleep(4500);
    return l;
  },
  "schedule: goes on after a failure": async (s) => {
    const l = await seen(s, one, boom);
    await s.q.upsertJobScheduler("a", { pattern: "* * * * * *" }, { data: 1 });
    await until(() => l.length > 2);
    return l.length > 2;
  },
  "schedule: last day of the month": (s) =>
    s.q.upsertJobScheduler("a", { pattern: "0 0 0 L * *" }).then(
      () => true,
      (e) => no(e.message),
    ),
  "schedule: list": async (s) => (
    await s.q.upsertJobScheduler("a", { pattern: "0 0 1 1 *" }),
    (await s.q.getJobSchedulers()).map((x) => [x.key, x.pattern])
  ),
  "flow: tree": async (s) => (
    await s.work(total),
    s.wait(await s.flow({ data: 1, children: [{ data: 2, children: [{ data: 4 }, { data: 8 }] }, { data: 16 }] }))
  ),
  "flow: fail the parent": async (s) => (
    await s.work(total),
    end(s, await s.flow({ data: 1, children: [{ data: -1, opts: { failParentOnFailure: true } }] }))
  ),
  "flow: ignore a failure": async (s) => (
    await s.work(total),
    s.wait(await s.flow({ data: 1, children: [2, -1, 4].map((data) => ({ data, opts: { ignoreDependencyOnFailure: true } })) }))
  ),
  "flow: siblings of a failure run": async (s) => {
    const l = await seen(s, one, total);
    await s.flow({ data: 0, children: [-1, 2, 3, 4].map((data) => ({ data })) });
    await sleep(1500);
    return l;
  },
  "flow: delayed child": async (s) => (await s.work(total), s.wait(await s.flow({ data: 1, children: [{ data: 2, opts: { delay: 200 } }] }))),
};
