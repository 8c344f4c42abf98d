// Bull behind the interface of systems.mjs, as the guide's section on Bull translates it.
import { setTimeout as sleep } from "node:timers/promises";
import Bull from "bull";

/** The cases that need a feature which only BullMQ has, such as a limiter that keeps the order. */
export const notInBull = [
  /^flow:/, /^change (priority|delay)/, /^deduplicate/, /^throttle/, /^debounce/, /^keep last/, /^move to delayed/,
  /^global concurrency/, /rate limit/, /^abort/, /^keep the last two/,
  /^schedule: (repeat, update|set again)/,
];

// Bull replaces falsy data with {}, and the cases number their jobs from 0.
const boxed = (data) => data || { falsy: data };

export async function bull(name) {
  const queues = [];
  const open = (options) => {
    const redis = { host: "127.0.0.1", port: Number(process.env.REDIS_PORT) };
    queues.push(new Bull(name, { redis, prefix: "bull4", ...options }).on("error", () => {}));
    return queues.at(-1);
  };
  const q = open();
  const fatal = new Error("discarded");
  Object.assign(q, {
    addBulk: (jobs) => Bull.prototype.addBulk.call(q, jobs.map((job) => ({ ...job, data: boxed(job.data) }))),
    drain: () => q.empty(),
    upsertJobScheduler: (jobId, { pattern, ...repeat }, { data } = {}) =>
      q.add("t", data, { jobId, repeat: { ...repeat, ...(pattern && { cron: pattern }) } }),
    getJobSchedulers: async () => (await q.getRepeatableJobs()).map(({ id, cron }) => ({ key: id, pattern: cron })),
    async getJob(id) {
      const job = await Bull.prototype.getJob.call(q, id);
      return job ? Object.create(job, { progress: { value: job.progress() } }) : undefined;
    },
  });
  return {
    q,
    events: { on: (event, listener) => q.on(`global:${event}`, listener) },
    add: (data, options) => q.add("t", boxed(data), options),
    wait: (job, ms = 8000) =>
      new Promise((resolve, reject) => {
        setTimeout(() => reject(new Error("no result")), ms).unref();
        job.finished().then(resolve, reject);
      }),
    async work(handler, { concurrency = 1, limiter, settings } = {}) {
      const worker = open({ limiter, settings: { backoffStrategies: { custom: settings?.backoffStrategy } } });
      worker.process("t", concurrency, async (job) => {
        job.data = job.data.falsy ?? job.data;
        try {
          return await handler(Object.assign(job, { updateProgress: job.progress, updateData: job.update }));
        } catch (error) {
          if (error === fatal) job.discard();
          throw error;
        }
      });
      await Promise.all([worker.client.ping(), worker.eclient.ping()]);
      await sleep(500); // Bull has no event for the end of its startup, and closing before that throws
      return worker;
    },
    isLast: (job) => job.attemptsMade + 1 >= job.opts.attempts,
    fatal: () => fatal,
    close: () => Promise.all(queues.map((queue) => queue.close(true))),
  };
}
