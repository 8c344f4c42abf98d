import assert from "node:assert/strict";
import { test } from "node:test";
import { paint } from "./tasks.mts";

test("paint charges by area", async () => {
  assert.equal((await paint.run({ name: "hall", area: 12 }, { attempt: 2 })).cents, 3000);
});
