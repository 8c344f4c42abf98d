// One interface, BullMQ's, over both systems. Fanfold's side does what docs/migrate/bullmq.md says.
import * as B from "bullmq";
import * as F from "fanfold";

export class Missing extends Error {}
export const no = (what) => {
  throw new Missing(what);
};
const strict = (name, o) => new Proxy(o, { get: (t, k) => (k in t || k === "then" || typeof k === "symbol" ? t[k] : no(`${name}.${k}`)) });
const rest = (o) => Object.keys(o).forEach((k) => no(`option ${k}`));

export async function bullmq(name) {
  const connection = { host: "127.0.0.1", port: Number(process.env.REDIS_PORT) };
  const q = new B.Queue(name, { connection }),
    events = new B.QueueEvents(name, { connection }),
    flows = new B.FlowProducer({ connection });
  const workers = [];
  await events.waitUntilReady();
  const node = ({ children, ...n }) => ({ name: "t", queueName: name, ...n, ...(children && { children: children.map(node) }) });
  return {
    q,
    events,
    add: (d, o) => q.add("t", d, o),
    wait: (j, ms = 8000) => j.waitUntilFinished(events, ms),
    async work(f, o) {
      const w = new B.Worker(name, (j, _, signal) => f(j, signal), { connection, ...o }).on("error", () => {});
      workers.push(w);
      await w.waitUntilReady();
      return w;
    },
    flow: async (tree) => (await flows.add(node(tree))).job,
    isLast: (j) => j.attemptsMade + 1 >= j.opts.attempts,
    fatal: (m) => new B.UnrecoverableError(m),
    later: async (j, ms) => (await j.moveToDelayed(Date.now() + ms, j.token), new B.DelayedError()),
    limited: async (ms) => (await q.rateLimit(ms), new B.RateLimitError()),
    abort: (j) => workers[0].cancelJob(j.id),
    close: () => Promise.all([...workers.map((w) => w.close(true)), q.close(), events.close(), flows.close()]),
  };
}

export async function fanfold(namespace) {
  const ff = new F.Fanfold({ namespace }),
    t = ff.task("t"),
    queue = ff.queue("default"),
    schedules = [];
  const keep = (n) => queue.retain({ success: n === true ? { age: 0 } : { age: n.age && n.age * 1000, count: n.count } });
  const options = ({ delay, attempts = 1, backoff, priority, timeout, jobId, deduplication: d, ...more } = {}) => (
    rest(more),
    {
      delay,
      attempts,
      priority,
      timeout,
      unique: jobId,
      backoff: {
        first: typeof backoff === "number" ? backoff : (backoff?.delay ?? 0),
        factor: backoff?.type === "exponential" ? 2 : 1,
        jitter: 0,
      },
      ...(d &&
        (d.keepLastIfActive
          ? { keepLatest: d.id }
          : d.replace
            ? { delay: undefined, debounce: { key: d.id, wait: d.ttl } }
            : d.ttl
              ? { throttle: { key: d.id, period: d.ttl } }
              : { unique: d.id })),
    }
  );
  const states = { SUCCESS: "completed", FAILURE: "failed", PENDING: "waiting", STARTED: "active", SCHEDULED: "delayed", RETRY: "delayed" };
  const job = (j, s, data) =>
    strict("job", {
      id: j.id,
      j,
      data,
      retry: () => j.retry(),
      promote: () => j.promote(),
      changeDelay: (ms) => j.promote(ms),
      remove: () => j.cancel(),
      progress: s?.steps[0].progress?.done,
      failedReason: s?.steps[0].error?.message,
      attemptsMade: s?.steps[0].attempts,
      getState: async () => {
        const x = await j.status();
        return states[x.state] ?? states[x.steps[0].state] ?? x.steps[0].state;
      },
    });
  const step = ({ data, children = [], opts = {} }) =>
    t.step(
      {
        $data: data,
        $children: children[0]?.opts?.ignoreDependencyOnFailure
          ? t.map(
              children.map((c) => c.data),
              { attempts: 1, tolerate: 10 },
            )
          : { ...children.map(step) },
      },
      (opts.failParentOnFailure || rest(opts), { attempts: 1 }),
    );
  return strict("", {
    async add(d, { removeOnComplete, ...o } = {}) {
      if (removeOnComplete) await keep(removeOnComplete);
      return job(await t.add(d ?? {}, options(o)));
    },
    wait: (j, timeout = 8000) => j.j.result({ timeout }),
    q: strict("queue", {
      addBulk: async (l) =>
        (
          await t.addBulk(
            l.map((x) => x.data),
            (_, i) => options(l[i].opts),
          )
        ).map((j) => job(j)),
      async getJob(id) {
        const j = (await t.find(id)) ?? ff.job(id);
        try {
          return job(j, await j.status(), await j.input());
        } catch (e) {
          if (e.code !== "NOT_FOUND") throw e;
        }
      },
      getWaitingCount: async () => (await ff.counts({ queue: "default" })).PENDING,
      async getFailed() {
        const all = [];
        for await (const j of ff.jobs({ state: "FAILURE" })) all.push(job(j));
        return all;
      },
      drain: () => queue.clear(),
      getJobSchedulers: async () => (await ff.schedules()).map(({ name, cron }) => ({ key: name, pattern: cron })),
      getJobLogs: async (id) => ({ logs: (await ff.job(id).logs()).map((l) => l.text) }),
      pause: () => queue.pause(),
      resume: () => queue.resume(),
      setGlobalConcurrency: (concurrency) => queue.limit({ concurrency }),
      setGlobalRateLimit: (max, per) => queue.limit({ max, per }),
      removeJobScheduler: (id) => ff.removeSchedule(id),
      async upsertJobScheduler(id, { pattern, tz, every, endDate, ...more }, { data } = {}) {
        rest(more);
        await t.schedule(id, data, {
          cron: pattern,
          zone: pattern && (tz ?? Intl.DateTimeFormat().resolvedOptions().timeZone),
          every,
          end: endDate,
          attempts: 1,
          overlap: "allow",
        });
        schedules.push(id);
      },
    }),
    async work(f, { concurrency = 1, ignoreResult, limiter, removeOnComplete, settings, ...more } = {}) {
      rest(more);
      if (limiter) await queue.limit({ max: limiter.max, per: limiter.duration });
      if (removeOnComplete) await keep(removeOnComplete);
      const w = ff
        .worker(
          [
            ff.task("t", { ignoreResult }, async (d, c) => {
              const j = {
                id: c.job,
                data: d?.$children ? d.$data : d,
                attemptsMade: c.attempt - 1,
                last: c.lastAttempt,
                log: c.log,
                getChildrenValues: () => d.$children,
                updateProgress: (p) => (typeof p === "number" ? c.progress(p, 100) : no("progress as an object")),
              };
              try {
                // Reading the signal changes what a late result means.
                return await f(strict("job", j), f.length > 1 ? c.signal : undefined);
              } catch (e) {
                throw settings ? new F.RetryAfter(settings.backoffStrategy(c.attempt)) : e;
              }
            }),
          ],
          { concurrency },
        )
        .on("warning", () => {});
      await w.ready();
      return strict("worker", {
        close: () => w.close({ drain: "1d" }),
        on: (e, l) => (["completed", "failed"].includes(e) ? w.on(e, l) : no(`event ${e}`)),
      });
    },
    flow: async (tree) => job(await ff.workflow("flow", () => step(tree)).add()),
    isLast: (j) => j.last,
    fatal: (m) => new F.Permanent(m),
    later: (_, ms) => new F.Snooze(ms),
    limited: (ms) => new F.RateLimited(ms),
    abort: (j) => j.j.cancel(),
    close: async () => {
      for (const id of schedules) await ff.removeSchedule(id);
      await ff.close({ drain: 0 });
    },
  });
}
