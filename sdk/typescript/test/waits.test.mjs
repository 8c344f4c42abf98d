// A wait outlasts what says nothing about its job.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { test } from "node:test";
import { gate, startNode, until, unusedAddress } from "./cluster.mjs";

// The advertised address leads nowhere, so clients cannot bypass the proxy.
const node = await startNode({ advertise: await unusedAddress() });
const denial = [401, JSON.stringify({ code: "unauthenticated", message: "the token is revoked" })];

/** Starts a proxy that responds to waits and downloads with `proxy.error` while that is set. */
async function startProxy(t, methods = /AwaitJobs|PollJobs|ReadValue/) {
  const proxy = { error: undefined };
  const server = createServer((near, response) => {
    if (proxy.error && methods.test(near.url)) return response.writeHead(proxy.error[0]).end(proxy.error[1]);
    const options = { method: near.method, headers: { ...near.headers, via: "1.1 test" } };
    const far = request(`http://${node.address}${near.url}`, options, (answer) => {
      answer.pipe(response.writeHead(answer.statusCode, answer.headers));
    });
    far.on("error", () => response.destroy());
    response.on("close", () => far.destroy());
    near.pipe(far);
  });
  server.on("connection", (socket) => socket.unref());
  await once(server.unref().listen(0, "127.0.0.1"), "listening");
  const warn = t.mock.method(console, "warn", () => {});
  proxy.warned = () => until(() => warn.mock.calls.some((call) => call.arguments[0].includes("still waiting")));
  proxy.address = `127.0.0.1:${server.address().port}`;
  return proxy;
}

/** Returns a client that bypasses the proxy, and a function that returns the same job through it. */
function clients(t, proxy) {
  const direct = node.client(t);
  const { ff } = node.client(t, { address: proxy.address, namespace: direct.namespace });
  return { ...direct, proxied: (job) => ff.job(job.id) };
}

for (const [what, methods, size] of [["wait", undefined, 1], ["download", /ReadValue/, 400_000]]) {
  test(`a handler outlasts the denial of a ${what}`, async (t) => {
    const proxy = await startProxy(t, methods);
    const { ff, work, proxied, outcomes } = clients(t, proxy);
    const charge = ff.task("charge", () => "x".repeat(size));
    const parent = ff.task("parent", async () => (await proxied(await charge.add()).result()).length);
    proxy.error = denial;
    work([parent, charge], { concurrency: 2 });
    const job = await parent.add();
    await proxy.warned();
    proxy.error = undefined;
    assert.equal(await job.result(), size);
    assert.equal((await outcomes(job)).length, 1);
  });
}

test("a denied handler waits until its timeout or its cancellation", async (t) => {
  const proxy = await startProxy(t);
  const { ff, work, proxied } = clients(t, proxy);
  const child = proxied(await ff.task("unserved").add());
  const timedOut = gate();
  const stopped = gate();
  const parent = ff.task("parent", async () => {
    await child.result({ timeout: 1500 }).catch(timedOut.open);
    await child.result().catch(stopped.open);
  });
  proxy.error = denial;
  work([parent]);
  const job = await parent.add();
  assert.equal((await timedOut).code, "NOT_ENDED");
  await job.cancel();
  assert.equal((await stopped).kind, "canceled");
});

test("a denial elsewhere says that the job continues", async (t) => {
  const proxy = await startProxy(t);
  const { ff, proxied } = clients(t, proxy);
  const job = proxied(await ff.task("unserved").add());
  proxy.error = denial;
  await assert.rejects(job.result(), { code: "UNAUTHENTICATED", message: /continues, so do not submit it again/ });
});

for (const error of [[404, ""], [401, ""], [401, '{"code":"Unauthorized"}']]) {
  test(`a wait outlasts a proxy's ${error.join(" ")} once the address has worked`, async (t) => {
    const proxy = await startProxy(t, /./);
    const { ff, work, proxied } = clients(t, proxy);
    const task = ff.task("t", () => 7);
    const job = proxied(await task.add());
    proxy.error = error;
    await assert.rejects(job.result());
    proxy.error = undefined;
    await job.status();
    proxy.error = error;
    const result = job.result();
    await Promise.race([proxy.warned(), result]);
    proxy.error = undefined;
    work([task]);
    assert.equal(await result, 7);
  });
}
