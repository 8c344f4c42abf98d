import assert from "node:assert/strict";
import { test } from "node:test";
import { FanfoldError } from "../dist/errors.js";
import { listJobs } from "../dist/listing.js";

test("a list continues after an empty page, also on an older node", async () => {
  const asked = [];
  const read = async (_, { allowPartial, pageToken }) => {
    asked.push([allowPartial, pageToken]);
    if (!pageToken) return { nextPageToken: "t" };
    if (allowPartial) throw new FanfoldError("INVALID", 'unknown field "allowPartial"');
    return { jobs: [{ id: "j" }] };
  };
  const ids = [];
  for await (const job of listJobs({ read }, {})) ids.push(job.id);
  assert.deepEqual(ids, ["j"]);
  assert.deepEqual(asked, [[true, undefined], [true, "t"], [undefined, "t"]]);
});
