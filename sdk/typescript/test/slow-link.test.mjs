// A worker keeps its lease and delivers its reports while large ones fill a slow link. Time is simulated.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { createServer } from "node:net";
import { test } from "node:test";
import { upload } from "../dist/wire/blobs.js";
import { Nodes } from "../dist/wire/nodes.js";
import { BackgroundUpload } from "../dist/worker/background-upload.js";
import { PollChannel } from "../dist/worker/channel.js";
import { messageOf } from "../dist/worker/outbox.js";
import { Shared } from "../dist/worker/protocol.js";
import { Session } from "../dist/worker/session.js";
import { SlowUpload } from "../dist/worker/slow-upload.js";

const lost = 3_600_000;
const empty = { acks: [], revokes: [], assignments: [] };

/**
 * Returns a session that has taken reports of those sizes into `message`. For the nth request beside its link that has
 * a large report, `needs` returns the duration, or throws. A small one needs `small`.
 */
function sessionWith(t, sizes, { polls = true, small = 0, needs = () => lost } = {}) {
  let ms = 0;
  t.mock.method(process, "uptime", () => ms / 1000);
  t.mock.timers.enable({ apis: ["setTimeout", "setInterval"] });
  const nodes = new Nodes({ urls: ["http://127.0.0.1:1"], namespace: "test" }, "");
  const setup = { memory: new Shared().memory, hello: { queues: [{ queue: "q", slots: 1 }] }, maxPrefetch: 0 };
  const session = new Session(setup, nodes, () => {});
  session.welcome({ session: 1n, ttlMs: 15_000 }, 0);
  const beside = new SlowUpload(session);
  beside.follow(nodes.pick(), polls);
  const seen = { tries: 0, passed: {} };
  beside.send = async ({ reports = [] }, timeout) => {
    const took = reports[0]?.result.inline.length > 1000 ? needs(++seen.tries, reports[0].fence) : small;
    await new Promise((resolve) => setTimeout(resolve, Math.min(took, timeout)));
    if (took > timeout) throw new Error("no response");
    for (const { fence } of reports) seen.passed[fence] ??= Math.floor(ms / 1000);
    return { ...empty, acks: reports.map(({ fence }) => ({ fence, accepted: true })) };
  };
  for (const [i, size] of sizes.entries()) session.outbox.report({ fence: `${i}`, job: "J" }, "1".repeat(size));
  const pass = async (seconds) => {
    for (const end = ms + seconds * 1000; ms < end; ) {
      await new Promise(setImmediate);
      ms += 100;
      t.mock.timers.tick(100);
    }
  };
  return { session, seen, pass, message: session.take(), background: new BackgroundUpload(session, beside) };
}

for (const [heardFor, earliest, latest] of [[400, 300, 320], [20, 45, 52]]) {
  test(`the lease ends after ${earliest} s beside a stream that is heard for ${heardFor} s`, async (t) => {
    const { session, pass } = sessionWith(t, [200_000], { polls: false, small: 6000 });
    let seconds = 0;
    for (; session.leaseLeft > 0 && seconds <= latest; seconds++) {
      if (seconds <= heardFor) session.receive(empty);
      await pass(1);
    }
    assert.ok(seconds >= earliest && seconds <= latest, `${seconds} s`);
  });
}

for (const [small, expected] of [[300, 300], [lost, 1000]]) {
  test(`a large report waits ${expected} ms for the first heartbeat to a node`, async (t) => {
    const { session, pass, message, background: { beside } } = sessionWith(t, [200_000], { small });
    const waits = [];
    for (const node of ["a", "a", "b"]) {
      beside.follow(node, true);
      const began = process.uptime();
      void Promise.resolve(beside.noteMessage(message)).then(() => waits.push(process.uptime() - began));
      await pass(1.9);
      session.extend(process.uptime() * 1000);
    }
    assert.deepEqual(waits.map((wait) => Math.round(wait * 1000)), [expected, 0, expected]);
  });
}

/** Polls with `message`, gets no response, and returns the sizes of its requests so far. */
function sendInVain(session, background, message) {
  const sizes = [];
  session.nodes.request = () => {
    const request = Promise.withResolvers();
    const end = (body) => {
      sizes.push(body.length);
      return request;
    };
    return { end, destroy: (cause) => request.reject(new Error("failed", { cause })) };
  };
  session.nodes.response = (_, request) => request.promise;
  const channel = new PollChannel(session, "node", {}, () => {}, background);
  channel.answered = true;
  void channel.send(message);
  return sizes;
}

for (const [name, size, losesPoll, seconds, tries] of [
  ["a large report", 100_000, true, 14, 8],
  ["a small report", 10, false, 14, 1],
  ["a small report", 10, true, 14, 4],
  ["a report that a slow link needs 2 s for", 20_000, true, 2.5, 1],
]) {
  const situation = losesPoll ? "a node seems frozen" : "all polls pass";
  test(`the tries of ${name} reach ${tries} in ${seconds} s while ${situation}`, async (t) => {
    const { session, pass, message, background } = sessionWith(t, [size]);
    if (losesPoll) session.nodes.uplink.silent(100);
    const sizes = sendInVain(session, background, message);
    await pass(seconds);
    assert.equal(sizes.filter((sent) => sent >= sizes[0]).length, tries);
  });
}

for (const [situation, proxied, previousTook, secondsSinceLoss, isHurried] of [
  ["while a proxy may choose a frozen node", true, 100, 29, true],
  ["long after a lost poll", true, 100, 31, false],
  ["without a proxy", false, 100, 0, false],
  ["on a slow link", true, 3000, 0, false],
  ["on a link of unknown speed", true, undefined, 0, false],
]) {
  test(`a chunk begins with ${isHurried ? "short tries" : "a long try"} ${situation}`, async (t) => {
    const { session: { nodes }, pass } = sessionWith(t, []);
    const timeouts = [];
    nodes.backOff = async () => {};
    nodes.post = async (_, method, body, timeout) => {
      if (method === "ClusterStatus") return Buffer.from(JSON.stringify({ proxied }));
      if (timeouts.push(timeout) < 5) throw new Error("no response");
    };
    await nodes.survey(nodes.pick(), 0);
    const previous = () => new Promise((resolve) => setTimeout(resolve, previousTook));
    if (previousTook) void nodes.uplink.measure(250_000, 5000, previous);
    await pass(4);
    nodes.uplink.silent(100);
    await pass(secondsSinceLoss);
    await upload(nodes, "1".repeat(100_000), true, () => Infinity);
    assert.deepEqual(timeouts, isHurried ? [1000, 1000, 1000, 2000, 5000] : [5000, 2000, 2000, 2000, 5000]);
  });
}

test("in a drain, a large report gets three tries on all links together", async (t) => {
  const { session, pass, message, background } = sessionWith(t, [100_000]);
  t.mock.getter(session, "isDraining", () => true);
  session.nodes.uplink.silent(100);
  sendInVain(session, background, message);
  await pass(1);
  sendInVain(session, background, message);
  await pass(4.2); // the first link's second try has timed out too
  assert.equal(session.outbox.background.size, 1);
});

test("a shutdown warns of unconfirmed results", (t) => {
  const { session } = sessionWith(t, [100_000, 100_000]);
  session.apply({ ...empty, revokes: [{ fence: "1", cause: "JOB_FAILED" }] });
  const post = t.mock.method(session.outbox, "post");
  session.outbox.warnOfUndelivered();
  assert.match(post.mock.calls[0].arguments[0][1], /ended with 1 unconfirmed results/);
});

for (const [timeouts, tries] of [[0, 3], [7, 3], [8, 1]]) {
  test(`after ${timeouts} timeouts of chunks, the short tries of a large report end at ${tries}`, async (t) => {
    const { session, pass, message, background } = sessionWith(t, [100_000]);
    session.nodes.post = () => Promise.reject(new Error("the probe gets no response"));
    const timeOut = (timeout) => new Promise((_, reject) => setTimeout(reject, timeout, new Error("no response")));
    for (let i = 0; i < timeouts; i++) session.nodes.uplink.measure(250_000, 2000, timeOut).catch(() => {});
    await pass(3);
    const sizes = sendInVain(session, background, message);
    await pass(14);
    assert.equal(sizes.filter((size) => size > 1000).length, tries);
    assert.equal(session.outbox.background.size, 1);
  });
}

test("a polling worker's large reports leave a message that times out", async (t) => {
  const { session, seen, pass, message, background } = sessionWith(t, [200_000, 200_000, 10], {
    small: 1500,
    needs: () => 40_000,
  });
  const sizes = sendInVain(session, background, message);
  await pass(83);
  session.leaving = true;
  assert.equal(session.take()?.goodbye, undefined);
  await pass(2);
  assert.deepEqual(sizes.map((size) => size > 1000), [true, false]);
  assert.deepEqual(seen, { tries: 2, passed: { 0: 44, 1: 84 } });
  assert.ok(session.leaseLeft > 0);
  assert.equal(session.take().goodbye, true);
});

test("a polling worker stops repeating the result of a revoked attempt", async (t) => {
  const { session, pass, message, background } = sessionWith(t, [100_000]);
  const sizes = sendInVain(session, background, message);
  session.apply({ ...empty, revokes: [{ fence: "0", cause: "JOB_FAILED" }] });
  await pass(14);
  assert.deepEqual(sizes.map((size) => size > 1000), [true, false]);
  assert.equal(session.outbox.background.size, 0);
});

test("a background upload ends the requests of a revoked attempt", async (t) => {
  const { session, seen, pass, message, background } = sessionWith(t, [100_000, 100_000], { needs: () => 20_000 });
  const send = t.mock.method(background.beside, "send");
  background.take(message, true);
  await pass(10);
  session.apply({ ...empty, revokes: [{ fence: "0", cause: "JOB_FAILED" }] });
  await pass(0.1);
  assert.ok(send.mock.calls[0].arguments[2].aborted);
  await pass(21);
  assert.equal(seen.passed[1], 30);
});

test("a background upload repeats no log that went ahead", (t) => {
  const { session, background } = sessionWith(t, []);
  for (const fence of ["A", "B"]) {
    session.outbox.log({ fence }, 0, "the last line", 0);
    session.outbox.report({ fence, job: "J" }, "1".repeat(100_000));
  }
  const { reports, logs } = session.take();
  background.take({ reports, logs: logs.slice(1) }, true);
  assert.deepEqual(messageOf([...session.outbox.background]).logs, logs.slice(1));
});

test("a background upload skips the results of revoked attempts", (t) => {
  const { session, message, background } = sessionWith(t, [100_000, 100_000, 100_000, 100_000]);
  background.take(message, true);
  const causes = ["JOB_CANCELED", "JOB_CANCELED", "LEASE_LOST", "TIMEOUT"];
  session.apply({ ...empty, revokes: causes.map((cause, i) => ({ fence: `${i}`, cause })) });
  const release = (fence) => ({ fence, task: undefined, release: true, leaseLost: true });
  assert.deepEqual(session.take().reports, ["0", "1", "3"].map(release));
  assert.deepEqual([...session.outbox.background].map(({ report }) => report.fence), ["2"]);
});

const fail = () => assert.fail("bad gateway");
for (const [name, needs, passed, requeued] of [
  ["a frozen node", (n) => (n === 1 ? lost : 0), { 0: 1, 1: 1 }, 0],
  ["lost requests of two uploads", (n) => (n <= 3 || n === 5 ? lost : 0), { 0: 7, 1: 8 }, 0],
  ["a duplicate's error", (n, fence) => (n === 1 ? 20_000 : fence === "0" ? fail() : 0), { 0: 20, 1: 20 }, 0],
  ["a report that never passes", (n, fence) => (fence === "0" ? lost : 0), { 1: 120 }, 0],
  ["the patient request's error", fail, {}, 2],
]) {
  test(`a background upload outlasts ${name}`, async (t) => {
    const { session, seen, pass, message, background } = sessionWith(t, [200_000, 200_000], { needs });
    assert.deepEqual(background.take(message, true).reports, []);
    await pass(125);
    assert.deepEqual(seen.passed, passed);
    assert.equal(session.take()?.reports.length ?? 0, requeued);
  });
}

test("the rest of an abandoned upload is discarded", async (t) => {
  const server = createServer().listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const nodes = new Nodes({ urls: [`http://127.0.0.1:${server.address().port}`], namespace: "test" }, "");
  const over = new AbortController();
  const upload = nodes.post(nodes.pick(), "SendWork", Buffer.alloc(40_000), lost, false, over.signal);
  const [far] = await once(server, "connection");
  for (let size = 0; size < 40_000; ) size += (await once(far, "data"))[0].length;
  over.abort();
  await assert.rejects(upload, /another request passed/);
  await assert.rejects(once(far, "close"), { code: "ECONNRESET" });
});

test("a ping leaves the connection of the separate heartbeats alone", async (t) => {
  const ports = [];
  const server = createHttpServer((request, response) => {
    ports.push(request.socket.remotePort);
    response.end();
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const nodes = new Nodes({ urls: [`http://127.0.0.1:${server.address().port}`], namespace: "test" }, "");
  t.after(() => {
    nodes.close();
    server.close();
  });
  const beat = () => nodes.post(nodes.pick(), "SendWork", Buffer.alloc(1), lost);
  await beat();
  await nodes.ping(nodes.pick());
  await beat();
  assert.deepEqual(ports.map((port) => port === ports[0]), [true, false, true]);
});
