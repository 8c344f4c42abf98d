// A worker warns while the transfer of a large value keeps failing.
import assert from "node:assert/strict";
import { test } from "node:test";
import { FanfoldError } from "../dist/errors.js";
import { PutChunkRequest } from "../dist/wire/messages.js";
import { Nodes } from "../dist/wire/nodes.js";
import { Outbox } from "../dist/worker/outbox.js";
import { Shared } from "../dist/worker/protocol.js";
import { Session } from "../dist/worker/session.js";
import { startNode } from "./cluster.mjs";

/** Returns nodes that reject the requests that `fails` selects for `outage` seconds, of which each takes one. */
function failingNodes(t, outage, fails) {
  let seconds = 0;
  t.mock.method(process, "uptime", () => seconds);
  const nodes = new Nodes({ urls: ["http://127.0.0.1:1"], namespace: "test" }, "");
  nodes.backOff = async () => {};
  nodes.post = async (node, method, request) => {
    if (fails(request) && seconds < outage) throw new FanfoldError("UNAVAILABLE", `rejection ${++seconds}`);
    return method === "ReadValue" ? Buffer.from("\x02\0\0\0\x02{}") : Buffer.alloc(0); // an empty stream
  };
  return nodes;
}

for (const [outage, warnedAt] of [[10, []], [100, [16, 76]]]) {
  test(`an upload that fails for ${outage} s warns ${warnedAt.length} times`, async (t) => {
    const chunks = [];
    const nodes = failingNodes(t, outage, (request) => {
      const { index } = PutChunkRequest.decode(request);
      chunks.push(index);
      return index === 1;
    });
    const warnings = [];
    await new Promise((resolve) => {
      const outbox = new Outbox(nodes, ([, text]) => warnings.push(text), resolve);
      outbox.report({ fence: "F", task: "T", job: "J" }, "1".repeat(300_000));
    });
    const advice = "on a slow link, lower the worker's concurrency, and set prefetch to 0";
    const expected = (n) => `still retrying the upload of the result of job J: UNAVAILABLE: rejection ${n}; ${advice}`;
    assert.deepEqual(warnings, warnedAt.map(expected));
    assert.deepEqual(chunks, [0, ...Array(outage + 1).fill(1)]);
  });
}

for (const [cause, chunk, warns] of [["JOB_CANCELED", 1, false], ["TIMEOUT", 1, true], ["LEASE_LOST", 3, true]]) {
  test(`an upload ends at chunk ${chunk} of 4 after a revocation for ${cause}`, async () => {
    const nodes = new Nodes({ urls: ["http://127.0.0.1:1"], namespace: "test" }, "");
    const setup = { memory: new Shared().memory, hello: { queues: [{ queue: "q", slots: 1 }] }, maxPrefetch: 0 };
    const posted = [];
    const session = new Session(setup, nodes, ([kind]) => posted.push(kind));
    let latest;
    nodes.post = async (_node, _method, request) => {
      latest = PutChunkRequest.decode(request).index;
      if (latest === chunk) session.apply({ acks: [], assignments: [], revokes: [{ fence: "F", cause }] });
    };
    session.outbox.report({ fence: "F", task: "T", job: "J" }, "1".repeat(900_000));
    await new Promise(setImmediate);
    assert.equal(latest, chunk);
    assert.deepEqual(session.outbox.take(true).reports, [{ fence: "F", task: "T", release: true, leaseLost: true }]);
    assert.deepEqual(posted, warns ? ["warn"] : []);
  });
}

for (const [size, links, count] of [[100_000, 1, 0], [100_000, 3, 1], [9, 3, 0]]) {
  test(`a report of ${size} bytes that outlives ${links} links warns ${count} times`, (t) => {
    let seconds = 0;
    t.mock.method(process, "uptime", () => seconds);
    const warnings = [];
    const outbox = new Outbox({}, ([, text]) => warnings.push(text), () => {});
    outbox.report({ fence: "F", task: "T", job: "J" }, "1".repeat(size));
    for (let i = 0; i < links; i++) {
      outbox.take(true);
      seconds += 10;
      outbox.resend(true);
    }
    assert.deepEqual(warnings.map((text) => text.includes("job J keeps timing out")), Array(count).fill(true));
  });
}

test("an upload gets more time while the link is slow", async (t) => {
  let ms = 0;
  let needs = 45_000;
  t.mock.method(process, "uptime", () => ms / 1000);
  const nodes = new Nodes({ urls: ["http://127.0.0.1:1"], namespace: "test" }, "");
  const timeouts = [];
  nodes.backOff = async () => {};
  nodes.post = async (_node, method, _request, timeout) => {
    if (method === "ClusterStatus") return void (ms += 3000); // the probe
    timeouts.push(Math.round(timeout / 1000));
    ms += Math.min(timeout, needs);
    if (timeout < needs && timeouts.length < 20) throw new FanfoldError("OUTCOME_UNKNOWN", "no response");
  };
  const upload = () => new Promise((resolve) => {
    new Outbox(nodes, () => {}, resolve).report({ fence: "F", task: "T", job: "J" }, "1".repeat(500_000));
  });
  await upload();
  needs = 1;
  await upload();
  assert.deepEqual(timeouts, [5, 2, 2, 2, 5, 2, 2, 2, 96, 96, 96, 5]);
});

/** Returns an uplink whose large requests have timed out for 40 s. */
async function stall(t, probeMs, isAnswered) {
  let ms = 0;
  t.mock.method(process, "uptime", () => ms / 1000);
  const nodes = new Nodes({ urls: ["http://127.0.0.1:1"], namespace: "test" }, "");
  nodes.post = async () => {
    ms += probeMs;
    if (!isAnswered) throw new Error("no response");
  };
  const { uplink } = nodes;
  const timeOut = async (timeout) => {
    ms += timeout;
    throw new Error("no response");
  };
  for (let i = 0; i < 8; i++) await assert.rejects(uplink.measure(200_000, 5000, timeOut));
  await new Promise(setImmediate); // the probe ends
  return uplink;
}

for (const [probeMs, isAnswered] of [[30_000, false], [300, true]]) {
  test(`lost requests get no long try after a probe of ${probeMs} ms`, async (t) => {
    const uplink = await stall(t, probeMs, isAnswered);
    assert.equal(await uplink.measure(200_000, 5000, async (timeout) => timeout), 5000);
  });
}

test("a node answers the probe of the link", async (t) => {
  const { address } = await startNode();
  const nodes = new Nodes({ urls: [`http://${address}`], namespace: "test" }, "");
  const keepAlive = setInterval(() => {}, 1000); // a probe does not keep the process alive
  t.after(() => clearInterval(keepAlive));
  assert.match(String(await nodes.uplink.sendProbe(" \t\r\n", 60_000)), /clusterId/);
});

test("a quick probe abandons a lost long try", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const uplink = await stall(t, 3000, true);
  let abandoned;
  void uplink.measure(200_000, 5000, (_timeout, signal) => new Promise(() => (abandoned = signal)));
  const probeAt = async (seconds, took) => {
    t.mock.method(process, "uptime", () => seconds);
    uplink.sendProbe = async () => void (seconds += took);
    t.mock.timers.tick(1000);
    await new Promise(setImmediate);
  };
  await probeAt(50, 3);
  assert.equal(abandoned.aborted, false);
  await probeAt(60, 0.9); // the round trips to a distant node
  await probeAt(62, 0.9);
  assert.equal(abandoned.aborted, false);
  await probeAt(72, 0.9);
  assert.equal(abandoned.aborted, true);
});

test("a quick answer in a stall abandons the long tries", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] }); // the try never ends, and would probe forever
  const uplink = await stall(t, 3000, true);
  let abandoned;
  void uplink.measure(200_000, 5000, (_timeout, signal) => new Promise(() => (abandoned = signal)));
  assert.equal(abandoned.aborted, false);
  await uplink.measure(200_000, 5000, async () => {});
  assert.equal(abandoned.aborted, true);
});

for (const [outage, warnedAt] of [[10, []], [70, [30, 60]]]) {
  test(`a download that fails for ${outage} s warns ${warnedAt.length} times`, async (t) => {
    t.mock.timers.enable({ apis: ["setTimeout"] }); // the lease's timer would keep the process alive
    const nodes = failingNodes(t, outage, () => true);
    const setup = { memory: new Shared().memory, hello: { queues: [{ queue: "q", slots: 1 }] }, maxPrefetch: 0 };
    const assignment = { fence: "F", task: "T", job: "J", queue: "q", input: "", large: true };
    const warnings = [];
    await new Promise((resolve) => {
      const session = new Session(setup, nodes, ([type, text]) => {
        if (type === "warn") warnings.push(text);
        if (type === "tasks") resolve();
      });
      session.welcome({ session: 1n, ttlMs: 600_000 }, 0);
      session.receive({ acks: [], revokes: [], assignments: [assignment] });
    });
    const expected = (n) => `still retrying the download of the input of job J: UNAVAILABLE: rejection ${n}`;
    assert.deepEqual(warnings, warnedAt.map(expected));
  });
}
