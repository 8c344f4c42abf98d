// A worker behind a proxy that limits the rate or the size of requests.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import timers from "node:timers/promises";
import { ErrorInfo, PollWorkRequest, SendWorkRequest, WorkResponse } from "../dist/wire/messages.js";
import { Nodes } from "../dist/wire/nodes.js";
import { BackgroundUpload } from "../dist/worker/background-upload.js";
import { PollChannel } from "../dist/worker/channel.js";
import { Connection } from "../dist/worker/connection.js";
import { Outbox } from "../dist/worker/outbox.js";
import { ProxyPause } from "../dist/worker/proxy-pause.js";
import { SlowUpload } from "../dist/worker/slow-upload.js";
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
  return new PollChannel(session, nodes.pick(), {}, () => {}, new BackgroundUpload(session, new SlowUpload(session)));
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

/** Uploads a result of two chunks, and returns its report. */
async function upload(nodes) {
  const queued = gate();
  const outbox = new Outbox(nodes, () => {}, queued.open);
  outbox.report({ fence: "F", task: "T", job: "J" }, "1".repeat(300_000));
  await queued;
  return outbox.take(false).reports[0];
}

test("uploads share three repeats a minute, unless their size has passed before", async (t) => {
  const clock = mockClock(t);
  let statuses;
  const nodes = await serve(t, () => [statuses.shift()]);
  const rejectedTries = async () => {
    statuses = Array(100).fill(413);
    assert.equal((await upload(nodes)).failure.permanent, true);
    return 100 - statuses.length;
  };
  statuses = [200, 200]; // a pass before any rejection proves nothing
  await upload(nodes);
  assert.deepEqual([await rejectedTries(), await rejectedTries()], [4, 1]);
  clock.ms += 60_001;
  statuses = [413, 413, 413, 200, ...Array(11).fill(413), 200];
  assert.equal((await upload(nodes)).result?.blob.size, 300_000);
  assert.deepEqual([await rejectedTries(), await rejectedTries()], [12, 4]);
});

test("uploads find a lowered limit together", async (t) => {
  const mixed = [413, 200, 200];
  let rejections = 0;
  const nodes = await serve(t, () => {
    if (mixed.length > 0) return [mixed.shift()];
    rejections++;
    return [413];
  });
  await upload(nodes);
  const reports = await Promise.all(Array.from({ length: 30 }, () => upload(nodes)));
  assert.ok(reports.every(({ failure }) => failure.permanent));
  assert.ok(rejections <= 30 + 11 + 3, `${rejections} rejections`); // a proxy may block a client for more
});

for (const { latency, want } of [{ latency: 0, want: 4 }, { latency: 2000, want: 1 }]) {
  test(`a result fails permanently after ${want} responses 413 that take ${latency} ms each`, async (t) => {
    const clock = mockClock(t);
    let tries = 0;
    const nodes = await serve(t, () => {
      tries++;
      clock.ms += latency;
      return [413];
    });
    const { failure } = await upload(nodes);
    assert.equal(failure.permanent, true);
    assert.equal(tries, want);
  });
}

/** Sends a report through a proxy that buffers requests, and rejects the first tries. */
async function deliver(t, rejections, reports = [report]) {
  const clock = mockClock(t);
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
    if (rejections-- > 0 || others.length > 0) return [413];
    fences.push(fence);
    if (fences.length === reports.length) delivered.open();
    return [200];
  });
  const warnings = connect(nodes, { reports });
  await delivered;
  assert.deepEqual(fences, reports.map(({ fence }) => fence));
  return { hellos, warnings, pauses: clock.pauses };
}

test("reports are repeated after a 413 without a reconnect", async (t) => {
  assert.deepEqual(await deliver(t, 2), { hellos: 1, warnings: [], pauses: [] });
});

test("reports that are too large together are sent apart", async (t) => {
  const { hellos, warnings } = await deliver(t, 0, ["A", "B", "C"].map((fence) => ({ ...report, fence })));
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
  const outbox = new Outbox({}, ([, text]) => warnings.push(text), () => {});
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

test("a large report is repeated at once after its try has reached a frozen node", async (t) => {
  const methods = [];
  const nodes = await serve(t, (method) => (methods.push(method) === 1 ? undefined : [200]));
  const channel = pollChannel(nodes);
  const { outbox } = channel.session;
  outbox.wake = () => {};
  outbox.report({ fence: "F", task: "T", job: "J" }, "1".repeat(40_000));
  channel.answered = true;
  const setTimer = setInterval;
  t.mock.method(globalThis, "setInterval", (run, ms) => setTimer(run, methods.length === 0 ? 100 : 100 * ms));
  await channel.send(outbox.take(false));
  assert.equal(outbox.background.size, 0);
  assert.ok(methods.length >= 2);
});

test("a request beside the link starts no search, which would take the turn of a good backend", async (t) => {
  const nodes = await serve(t, () => [200]);
  const response = nodes.response.bind(nodes);
  nodes.response = async (...call) => {
    const answer = await response(...call);
    answer.headers["fanfold-follower"] = "1";
    return answer;
  };
  const survey = t.mock.method(nodes, "survey", async () => {});
  await nodes.post(nodes.pick(), "SendWork", Buffer.alloc(0), 60_000);
  assert.equal(survey.mock.callCount(), 0);
  await nodes.post(nodes.pick(), "PutChunk", Buffer.alloc(0), 60_000);
  assert.equal(survey.mock.callCount(), 1);
});
