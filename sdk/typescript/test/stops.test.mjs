import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { test } from "node:test";
import { startNode, startRelay, until, unusedAddress } from "./cluster.mjs";

const node = await startNode({ advertise: await unusedAddress() });

test("a worker outlasts a proxy's 404 at startup, and gives way to its replacement", async (t) => {
  const logged = t.mock.method(console, "error", () => {});
  const relay = await startRelay(node.address);
  relay.onRequest = (connection) => connection.respond("404 Not Found");
  const { ff, work } = node.client(t, { address: relay.address });
  const task = ff.task("t", () => 1);
  const first = work([task]).on("error", assert.ifError);
  await assert.rejects(first.ready(), { code: "HTTP" });
  assert.equal(first.healthy, false);
  assert.match(logged.mock.calls[0].arguments[0], /keeps trying.*404/);

  relay.onRequest = () => {};
  await until(() => first.healthy);
  await first.ready();
  assert.equal(await (await task.add()).result(), 1);
  work([task]);
  await first.ended;
});

test("a window that is too large comes with advice", async (t) => {
  await assert.rejects(node.client(t).ff.queue("q").limit({ max: 12_000, per: "1h" }), /divide max and per/);
});

test("a rejected token goes to the error listener, and stops the worker", async (t) => {
  const sha256 = createHash("sha256").update("ff_admin").digest("base64");
  await node.call("CreateToken", { name: "admin", role: "admin", sha256 });
  const { ff, work } = node.client(t, { token: "ff_wrong" });
  const worker = work([ff.task("t", () => 1)]);
  const [error] = await once(worker, "error");
  assert.equal(error.code, "UNAUTHENTICATED");
  await worker.ended;
});
