// Fanfold through its TypeScript SDK, in one Node.js process. It mirrors ../bullmq/bench.mjs.
import { Fanfold } from "fanfold";
import { conc, gaps, limit, now, openLoop, payload, pct, pool, r3, sleep, steps, until } from "../nodelib/lib.mjs";

const addresses = process.env.PEER_FANFOLD.split(",");
const ff = new Fanfold({ address: addresses });

let latencies = [];
let stepTimes = [];
let finished = () => {};

const noop = ff.task("noop", async (data) => {
  latencies.push(now() - data.ts);
  return { ok: true };
});
const step = ff.task("step", async (data) => {
  stepTimes[data.group][data.step] = now();
  if (data.step === steps - 1) finished();
  return { ...data, step: data.step + 1 };
});
const mapper = ff.task("map", async () => ({ ok: true }));
const reducer = ff.task("reduce", async (results) => finished(results.length));
const chain = ff.workflow("chain", (input) => Array.from({ length: steps }).reduce((value) => step.step(value), input));
const mapReduce = ff.workflow("map-reduce", (items) => reducer.step(mapper.map(items)));

const startWorker = () => ff.worker([noop, step, mapper, reducer], { concurrency: conc });
const input = (id) => payload({ id, kind: "noop" });
const thousand = (from) => Array.from({ length: 1000 }, (_, i) => input(from + i));

async function status() {
  const request = { method: "POST", headers: { "Content-Type": "application/json" }, body: "{}" };
  return (await fetch(`http://${addresses[0]}/fanfold.v1.Fanfold/ClusterStatus`, request)).json();
}
const succeeded = async () => Number((await status()).counters?.jobsSucceeded ?? 0);

async function withWorker(workload) {
  const worker = startWorker();
  await worker.ready();
  await sleep(500);
  const result = await workload();
  await worker.close();
  return result;
}

async function enqueue() {
  await pool(64, 500, 2000, (i) => noop.add(input(i)));
  const single = await pool(64, 1e9, 10000, (i) => noop.add(input(i)));
  const start = now();
  let n = 0;
  for (; now() - start < 8000; n += 1000) await noop.addBulk(thousand(0));
  const bulk = r3((n * 1000) / (now() - start));
  return { ops: single.ok, enqueue_per_s: r3(single.ok / single.s), errors: single.bad, bulk_per_s: bulk, bulk: "addBulk of 1000" };
}

async function drain() {
  const n = 20000;
  for (let i = 0; i < n; i += 1000) await noop.addBulk(thousand(i));
  const start = now();
  const worker = startWorker();
  await until(80000, () => latencies.length >= n);
  await until(5000, async () => (await succeeded()) >= n);
  const seconds = (now() - start) / 1000;
  const completed = await succeeded();
  await worker.close();
  return { n, completed, drain_s: r3(seconds), drain_per_s: r3(completed / seconds) };
}

async function latency() {
  const closed = [];
  for (const end = now() + 25000; closed.length < 500 && now() < end; ) {
    const start = now();
    await (await noop.add(input(closed.length))).result();
    closed.push(now() - start);
  }
  const handler = latencies;
  latencies = [];
  const n = await openLoop(200, 12, (i) => noop.add(input(i)));
  await until(5000, () => latencies.length >= n);
  const percentiles = (name, values) => ({ [`${name}_p50_ms`]: pct(values, 0.5), [`${name}_p99_ms`]: pct(values, 0.99) });
  const counts = { closed_n: closed.length, open200_n: latencies.length };
  return { ...counts, ...percentiles("closed", closed), ...percentiles("handler", handler), ...percentiles("open200", latencies) };
}

async function runChains(n, timeout) {
  stepTimes = Array.from({ length: n }, () => Array(steps).fill(0));
  let count = 0;
  const all = new Promise((resolve) => (finished = () => ++count === n && resolve()));
  const start = now();
  await pool(64, n, timeout, (group) => chain.add(payload({ kind: "step", group, step: 0 })));
  await limit(timeout, all);
  return { count, seconds: (now() - start) / 1000 };
}

async function chains() {
  await runChains(20, 20000);
  const { count, seconds } = await runChains(200, 60000);
  const between = gaps(stepTimes);
  const alone = [];
  while (alone.length < 20) alone.push(((await runChains(1, 20000)).seconds * 1000) / steps);
  return {
    chains: count, total_s: r3(seconds), steps_per_s: r3((count * steps) / seconds), step_p50_ms: pct(between, 0.5),
    step_p99_ms: pct(between, 0.99), single_ms_per_step: pct(alone, 0.5), single_n: alone.length,
  };
}

async function round(group, n, timeout) {
  let reduced = 0;
  const done = new Promise((resolve) => (finished = (count) => resolve((reduced = count))));
  const start = now();
  await mapReduce.add(Array.from({ length: n }, (_, i) => payload({ kind: "map", group, step: i })));
  const ok = (await limit(timeout, done)) && reduced === n;
  return { seconds: (now() - start) / 1000, ok };
}

async function rounds() {
  const times = [];
  for (let group = 0; group < 5; group++) {
    const { ok, seconds } = await round(group, 1000, 20000);
    if (ok) times.push(seconds);
  }
  const large = await round(99, 10000, 60000);
  const small = { rounds: times.length, round1000_s_p50: pct(times, 0.5), round1000_s_best: pct(times, 0) };
  return { ...small, round10000_s: r3(large.seconds), round10000_ok: large.ok };
}

const workloads = { W1: enqueue, W2: drain, W3: () => withWorker(latency), W4: () => withWorker(chains), W5: () => withWorker(rounds) };
const workload = process.argv[2];
await until(30000, async () => (await status()).leaderId);
console.log(JSON.stringify({ workload, concurrency: conc, ...(await workloads[workload]()) }));
process.exit(0);
