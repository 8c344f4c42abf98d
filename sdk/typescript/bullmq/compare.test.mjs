// Runs each case on BullMQ, Bull and Fanfold. .ci/bullmq provides the servers.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, test } from "node:test";
import { bull, notInBull } from "./bull.mjs";
import { bullCases, cases } from "./cases.mjs";
import { bullmq, fanfold } from "./systems.mjs";

/** The cases that differ, each with words from the guide's list of differences. */
const differences = {
  "LIFO": "`lifo`",
  "change priority": "`changePriority`",
  "jobId: again after completion": "free once its job has finished",
  "steps with updateData": "`updateData`",
  "pause the queue": "never been used",
  "pause a worker": "`worker.pause`",
  "events in another process": "`QueueEvents`",
  "progress after the end": "only while the task runs",
  "schedule: every starts now": "after one interval",
  "schedule: last day of the month": "`L`",
  "flow: siblings of a failure run": "cancels its other steps",
  "flow: delayed child": "delayed steps",
  "promote a running job": "warns instead of throwing",
  "change delay during a backoff": "cannot change a backoff",
  "remove a running job": "also stops a running job",
  "remove a failed job": "deletes nothing",
  "retry after all attempts": "all its attempts again",
  "jobId: look up a finished job": "no longer finds it",
  "limiter is dropped at a deploy": "`removeLimits()`",
};
/** Likewise for Bull. Undefined marks a case in which it agrees with Fanfold, unlike BullMQ. */
const bullDifferences = {
  ...differences,
  "schedule: every starts now": undefined,
  "exponential backoff": "1, 3, 7",
  "drain during a backoff": "`empty()` also removes",
  "timeout: the handler returns later": "returns within 10 s",
};
const listed = readFileSync(process.env.GUIDE, "utf8").split("## Differences")[1].replace(/\s+/g, " ");

async function observe(open, name, run) {
  const system = await open(name);
  try {
    return JSON.stringify(await run(system));
  } finally {
    await system.close();
  }
}

function compare(original, chosen, known) {
  describe(original.name, { concurrency: 4 }, () => {
    chosen.forEach(([name, run], i) => {
      test(name, async () => {
        const queue = `${original.name}${i}`;
        const [want, got] = await Promise.all([
          observe(original, queue, run),
          observe(fanfold, queue, run).catch(String),
        ]);
        if (!known[name]) return assert.equal(got, want);
        assert.notEqual(got, want);
        assert.ok(listed.includes(known[name]), `the guide does not list the difference: ${got} instead of ${want}`);
      });
    });
  });
}

compare(bullmq, Object.entries(cases), differences);
const shared = Object.entries(cases).filter(([name]) => !notInBull.some((pattern) => pattern.test(name)));
compare(bull, [...shared, ...Object.entries(bullCases)], bullDifferences);
