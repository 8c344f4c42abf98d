import assert from "node:assert/strict";
import { test } from "node:test";
import { listJobs } from "../dist/listing.js";

test("a list continues after an empty page", async () => {
  const asked = [];
  const read = async (_, { allowPartial, pageToken }) => {
    asked.push([allowPartial, pageToken]);
    if (!pageToken) return { nextPageToken: "t" };
    return { jobs: [{ id: "j" }] };
  };
  const ids = [];
  for await (const job of listJobs({ read }, {})) ids.push(job.id);
  assert.deepEqual(ids, ["j"]);
  assert.deepEqual(asked, [[true, undefined], [true, "t"]]);
});
