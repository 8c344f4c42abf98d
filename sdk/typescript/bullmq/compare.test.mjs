// Runs each case on BullMQ and on Fanfold. .ci/bullmq provides the servers.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, test } from "node:test";
import { cases } from "./cases.mjs";
import { bull, fanfold } from "./systems.mjs";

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
};
const listed = readFileSync(process.env.GUIDE, "utf8").split("## Differences")[1];

async function observe(open, name, run) {
  const system = await open(name);
  try {
    return JSON.stringify(await run(system));
  } finally {
    await system.close();
  }
}

describe("the guide", { concurrency: 4 }, () => {
  Object.entries(cases).forEach(([name, run], i) => {
    test(name, async () => {
      const [want, got] = await Promise.all([observe(bull, `case${i}`, run), observe(fanfold, `case${i}`, run).catch(String)]);
      if (!differences[name]) return assert.equal(got, want);
      assert.notEqual(got, want);
      assert.ok(listed.includes(differences[name]), "the guide does not list the difference");
    });
  });
});
