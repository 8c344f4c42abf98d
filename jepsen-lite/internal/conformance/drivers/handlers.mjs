// The handlers that the conformance suite adds to the example worker for Node.js.
import { appendFileSync, existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const { CONFORMANCE_PREFIX: prefix, CONFORMANCE_DIR: events } = process.env;

/** @type {(value: unknown) => never} */
const raise = (value) => { throw value; };

/** @type {(() => unknown)[]} */
const oddOutcomes = [
  () => NaN,
  () => ({ a: [Infinity] }),
  () => ({ id: 5n }),
  () => { const a = {}; return Object.assign(a, { a }); },
  () => raise({ message: { detail: "x" } }),
  () => raise({ name: 5, message: "five" }),
  () => raise(Object.create(null)),
  () => raise(new Error("bad \ud800")),
  () => raise(new Error("é".repeat(1 << 20))),
  () => Promise.reject(),
];

/** @type {(id: string, event: string) => void} */
const record = (id, event) => appendFileSync(join(events, id), `${event}\n`);

/** @type {(id: string, signal?: AbortSignal) => Promise<string>} */
async function hold(id, signal) {
  while (!existsSync(join(events, `${id}.go`))) {
    if (signal?.aborted) record(id, `stop ${signal.reason.code}`);
    signal?.throwIfAborted();
    await sleep(20);
  }
  return id;
}

export default {
  [`${prefix}.echo`]: async (input) => input,
  [`${prefix}.act`]: async ({ id, do: action, n, text }, task) => {
    const { job, attempt, key, headers } = task;
    record(id, "start");
    switch (action) {
      case "info": return { job, attempt, key, headers };
      case "fail": return attempt <= n ? raise(new Error(text)) : attempt;
      case "odd": return n < oddOutcomes.length ? oddOutcomes[n]() : "none";
      case "large": return "x".repeat(n);
      case "ignore": return hold(id);
      case "swallow": return hold(id, task.signal).catch(() => id);
      default: return hold(id, task.signal);
    }
  },
};
