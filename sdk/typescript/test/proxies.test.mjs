// A worker behind a proxy that limits the rate or the size of requests.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import timers from "node:timers/promises";
import { ErrorInfo, PollWorkRequest, SendWorkRequest, WorkResponse } from "../dist/wire/messages.js";
import { Nodes } from "../dist/wire/nodes.js";
import { PollChannel } from "../dist/worker/channel.js";
import { Connection } from "../dist/worker/connection.js";
import { Outbox } from "../dist/worker/outbox.js";
import { ProxyPause } from "../dist/worker/proxy-pause.js";
import { Uploads } from "../dist/worker/uploads.js";
import { gate } from "./cluster.mjs";

const proxied = [200, '{"proxied":true}'];
const welcome = WorkResponse.encode({ welcome: { session: 1n, ttlMs: 600_000 } });
const report = { fence: "F", task: "T", result: { inline: "1" } };

/** Stops the clock. Only the SDK's pauses and the test advance it. */
function mockClock(t) {
  const clock = { ms: 0, pauses: [] };
  t.mock.method(process, "uptime", () => clock.ms / 1000);
  t.mock.method(timers, "setTimeout", async (ms) => {
    if (ms <= 10) return; // it only prevents a busy loop
    clock.pauses.push(ms);
    clock.ms += ms;
  });
  return clock;
}

/** Returns nodes at a server. `respond` returns a status and a body, or nothing to hold a request. */
async function serve(t, respond) {
  const server = createServer(async (request, response) => {
    const method = request.url.split("/").at(-1);
    const chunks = method === "Work" ? [] : await request.toArray();
    const [status, body] = respond(method, Buffer.concat(chunks)) ?? [];
    if (status) response.writeHead(status, { Connection: "close" }).end(body);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const nodes = new Nodes({ urls: [`http://127.0.0.1:${server.address().port}`], namespace: "test" }, "");
  t.mock.method(nodes, "backOff", async () => {}); // the usual pause is random
  t.after(() => {
    nodes.close();
    server.close();
  });
  return nodes;
}

function pollChannel(nodes) {
  const session = { nodes, key: 1n, outbox: new Outbox(), receive() {} };
  return new PollChannel(session, nodes.pick(), {}, () => {});
}

/** Connects a session that sends `message` after each welcome. Returns its warnings. */
function connect(nodes, message, heartbeatInterval = 600_000) {
  const warnings = [];
  const unsent = [];
  const session = {
    nodes,
    key: 1n,
    heartbeatInterval,
    ttl: 3 * heartbeatInterval,
    outbox: new Outbox(),
    hello: () => ({}),
    held: () => [],
    welcome: () => unsent.push(message),
    take: () => unsent.pop(),
    receive() {},
    renew() {},
    rejected: assert.ifError, // it ends the connection, which would otherwise outlive the test
    post: ([, text]) => warnings.push(text),
  };
  new Connection(session, nodes).run().catch((error) => assert.ok(nodes.closed, error));
  return warnings;
}

const info = { type: "fanfold.v1.ErrorInfo", value: ErrorInfo.encode({ code: "OVERLOADED" }).toString("base64") };
const overloaded = JSON.stringify({ code: "resource_exhausted", details: [info] });
const outages = [
  { name: "a proxy's 429", response: [429, "slow down"], pauses: [300, 300, 3000] },
  { name: "a proxy's 429 with a short lease", response: [429, ""], heartbeat: 1000, pauses: [300, 300, 1000] },
  { name: "a proxy's 502", response: [502, "<html>"], pauses: [300, 300, 300] },
  { name: "a proxy's 503", response: [503, '{"code":"no_upstream"}'], pauses: [300, 300, 300] },
  { name: "a proxy's 504", response: [504, ""], pauses: [300, 300, 300] },
  { name: "a proxy's 500", response: [500, ""], pauses: [] },
  { name: "a node's 429", response: [429, overloaded], pauses: [] },
  { name: "a node's 504", response: [504, '{"code":"deadline_exceeded"}'], pauses: [] },
];
for (const { name, response, heartbeat, pauses } of outages) {
  test(`${name} adds ${pauses.join(", ") || "no"} ms to the pauses in an outage`, async (t) => {
    const clock = mockClock(t);
    const times = [0, 400, 500, 14_500, 15_000];
    const done = gate();
    const nodes = await serve(t, () => {
      if (times.length === 0) return done.open();
      clock.ms = times.shift();
      return response;
    });
    connect(nodes, undefined, heartbeat);
    await done;
    assert.deepEqual(clock.pauses, pauses);
  });
}

test("reconnection is slowest if its own retries have exceeded the limit", (t) => {
  const clock = mockClock(t);
  const pause = new ProxyPause();
  const after = (proxyStatus, outage, at) => {
    clock.ms = at;
    return pause.after({ proxyStatus }, outage);
  };
  const afterOutage = (at) => {
    pause.welcomed();
    for (let i = 0; i < 3; i++) assert.equal(after(502, 1000, at), 300);
    return after(429, 1000, at);
  };
  assert.equal(after(429, 1000, 1000), 300);
  assert.equal(afterOutage(2000), 300); // other clients have exceeded the limit before
  assert.equal(afterOutage(100_000), 2000);
  pause.welcomed();
  assert.equal(after(429, 0, 105_000), 2000);
  assert.equal(after(429, 0, 200_000), 0);
});

for (const [backends, logs] of [[2, []], [3, []], [3, [{ fence: "F", task: "T" }]], [4, []]]) {
  test(`a report with ${logs.length} logs passes round robin over ${backends} backends with a dead one`, async (t) => {
    mockClock(t);
    t.mock.timers.enable({ apis: ["setInterval"] }); // heartbeats would keep the process alive
    const ended = gate();
    let requests = 0;
    let delivered = false;
    const nodes = await serve(t, (method, body) => {
      if (method === "Work") return [411];
      if (++requests > 1000) return ended.open();
      if (requests % backends === 0) return [502];
      if (method === "ClusterStatus") return proxied;
      if (method === "PollWork") return PollWorkRequest.decode(body).resumeOnly ? undefined : [200, welcome];
      delivered = true;
      return ended.open();
    });
    connect(nodes, { logs, reports: [report] });
    await ended;
    assert.ok(delivered);
  });
}

/** Sends reports through a proxy that buffers requests, and admits one report at a time. */
async function deliver(t, reports) {
  mockClock(t);
  t.mock.timers.enable({ apis: ["setInterval"] }); // heartbeats would keep the process alive
  const delivered = gate();
  const fences = [];
  let hellos = 0;
  const nodes = await serve(t, (method, body) => {
    if (method === "ClusterStatus") return proxied;
    if (method === "Work") return [411];
    if (method === "PollWork") {
      if (PollWorkRequest.decode(body).resumeOnly) return undefined;
      hellos++;
      return [200, welcome];
    }
    const [{ fence }, ...others] = SendWorkRequest.decode(body).work.reports;
    if (others.length > 0) return [413];
    fences.push(fence);
    if (fences.length === reports.length) delivered.open();
    return [200];
  });
  const warnings = connect(nodes, { reports });
  await delivered;
  assert.deepEqual(fences, reports.map(({ fence }) => fence));
  return { hellos, warnings };
}

test("reports that are too large together are sent apart", async (t) => {
  const { hellos, warnings } = await deliver(t, ["A", "B", "C"].map((fence) => ({ ...report, fence })));
  assert.deepEqual({ hellos, warnings }, { hellos: 1, warnings: [] });
});

test("logs that are too large together are sent apart, in order and before their report", async (t) => {
  mockClock(t);
  const received = [];
  const nodes = await serve(t, (_method, body) => {
    const { logs, reports } = SendWorkRequest.decode(body).work;
    if (logs.length + reports.length > 1) return [413];
    received.push(...[...logs, ...reports].map(({ fence }) => fence));
    return [200];
  });
  const channel = pollChannel(nodes);
  await channel.send({ logs: ["A", "B", "C"].map((fence) => ({ fence, task: "T" })), reports: [report] });
  assert.deepEqual(received, ["A", "B", "C", report.fence]);
});

test("logs are not repeated after a 502, since the node may have stored them", async (t) => {
  const sent = [];
  const nodes = await serve(t, (_method, body) => {
    const { logs, reports } = SendWorkRequest.decode(body).work;
    return [sent.push([logs.length, reports.length]) === 1 ? 502 : 200];
  });
  const channel = pollChannel(nodes);
  await assert.rejects(channel.send({ logs: [{ fence: "A", task: "T" }], reports: [report] }));
  assert.deepEqual(sent, [[1, 1]]);
});

test("a report that stays too large is set aside, and the rest of its message is sent", async (t) => {
  mockClock(t);
  const [received, aside] = [[], []];
  const nodes = await serve(t, (_method, body) => {
    const { logs, reports, drain } = SendWorkRequest.decode(body).work;
    const texts = logs.flatMap((log) => log.lines.map((line) => line.text));
    if (reports.length > 0 || texts.length > 1 || texts.includes("long")) return [413];
    received.push(...texts, ...logs.map((log) => log.dropped).filter(Boolean), ...(drain ? ["drain"] : []));
    return [200];
  });
  const channel = pollChannel(nodes);
  channel.session.outbox.setAside = (one) => aside.push(one);
  const log = { fence: "F", task: "T", lines: ["a", "long", "b"].map((text) => ({ text })) };
  await channel.send({ logs: [log], reports: [report], drain: true });
  assert.deepEqual({ received, aside }, { received: ["a", 1, "b", "drain"], aside: [report] });
});

test("a heartbeat tries the smallest report that was set aside, and the next follows it", (t) => {
  mockClock(t);
  const warnings = [];
  const outbox = new Outbox(new Uploads(), ([, text]) => warnings.push(text), () => {});
  const take = () => outbox.take(false).reports.map(({ fence }) => fence);
  const results = { A: "333", B: "1", C: "22" };
  for (const fence of ["A", "B", "C"]) outbox.report({ fence, task: "T", job: `J${fence}` }, results[fence]);
  for (const fence of take()) outbox.setAside({ fence });
  outbox.resend(false);
  assert.deepEqual(take(), ["B"]);
  outbox.acknowledge({ fence: "B", accepted: true });
  assert.deepEqual(take(), ["C"]);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /job JA .* raise the proxy's limit/);
});
