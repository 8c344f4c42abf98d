// Large results go ahead of their reports, in pieces. Time is simulated.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { createServer } from "node:net";
import { test } from "node:test";
import timers from "node:timers/promises";
import { FanfoldError } from "../dist/errors.js";
import { Nodes } from "../dist/wire/nodes.js";
import { PollChannel } from "../dist/worker/channel.js";
import { Shared } from "../dist/worker/protocol.js";
import { Session } from "../dist/worker/session.js";
import { Window } from "../dist/worker/window.js";

const kib = 1 << 10;
const empty = { acks: [], revokes: [], assignments: [], clusterVersion: 0 };
const complete = { offset: 100 * kib, blob: { id: "Qg==" } };
const release = { fence: "0", task: "T", release: true, leaseLost: true };
const fences = (parts = []) => parts.map(({ fence }) => fence);
const proxyError = (code, proxyStatus) => Object.assign(new FanfoldError(code, "the proxy says no"), { proxyStatus });

/** Returns a session whose handlers have returned results of those sizes. `answer` ends its oldest piece. */
function sessionWith(t, sizes) {
  let ms = 0;
  t.mock.method(process, "uptime", () => ms / 1000);
  t.mock.timers.enable({ apis: ["setTimeout", "setInterval"] });
  t.mock.method(timers, "setTimeout", (pause) => new Promise((resolve) => setTimeout(resolve, pause)));
  const nodes = new Nodes({ urls: ["http://127.0.0.1:1"], namespace: "test" }, "");
  const pieces = [];
  nodes.backOff = async () => {};
  nodes.post = (_node, path, data) => new Promise((resolve, reject) => {
    const query = Object.fromEntries(new URL(path, "http://node").searchParams);
    pieces.push({ ...query, bytes: [query.size, query.offset, data.length].map((n) => n / kib), resolve, reject });
  });
  const shared = new Shared();
  const setup = { memory: shared.memory, hello: { queues: [{ queue: "q", slots: 1 }] }, maxPrefetch: 0 };
  const warnings = [];
  const session = new Session(setup, nodes, ([type, text]) => type === "warn" && warnings.push(text));
  session.welcome({ session: 1n, ttlMs: 15_000 }, 0);
  for (const [i, size] of sizes.entries()) session.outbox.report({ fence: `${i}`, task: "T", job: "J" }, "1".repeat(size));
  const pass = async (seconds) => {
    for (const end = ms + seconds * 1000; ms < end; ) {
      ms += 100;
      t.mock.timers.tick(100);
      await new Promise(setImmediate);
    }
  };
  const answer = (response) => {
    const { resolve, reject } = pieces.shift();
    if (response instanceof Error) reject(response);
    else resolve(JSON.stringify(response));
    return pass(0.1);
  };
  return { session, shared, pieces, warnings, pass, answer, inFlight: () => pieces.map(({ bytes }) => bytes) };
}

test("the oldest result fills the window, and continues at the leader's offset", async (t) => {
  const { shared, answer, inFlight } = sessionWith(t, [100 * kib, 200 * kib]);
  assert.deepEqual(inFlight(), [[100, 0, 32]]);
  await answer({ offset: 32 * kib });
  assert.deepEqual(inFlight(), [[100, 32, 64]]);
  await answer(new Error("no response"));
  assert.deepEqual(inFlight(), [[100, 32, 32]]);
  await answer({ offset: 0 }); // a failover
  assert.deepEqual(inFlight(), [[100, 0, 64]]);
  assert.equal(shared.leaseUntil, 15_200);
});

test("a full window takes about a second", () => {
  const sizes = [250, 800, 1500, 4000, 60_000].map((took) => {
    const window = new Window();
    window.adjust(32 * kib, 32 * kib, took, 2500);
    return window.size / kib;
  });
  assert.deepEqual(sizes, [64, 40, 32, 8, 4]);
});

test("reports hold only a window of results", (t) => {
  const { session, inFlight } = sessionWith(t, [20 * kib, 21 * kib, kib]);
  assert.deepEqual(fences(session.take().reports), ["0", "2"]);
  assert.deepEqual(inFlight(), [[21, 0, 21]]);
});

test("a result passes a body limit in smaller pieces", async (t) => {
  const { session, answer, inFlight } = sessionWith(t, [20 * kib]);
  session.outbox.setAside(session.take().reports[0]);
  await answer(proxyError("TOO_LARGE", 413));
  await answer({ offset: 10 * kib });
  assert.deepEqual(inFlight(), [[20, 10, 10]]);
});

test("the leader hears of a slow upload on each link, and after it has lost it", async (t) => {
  const { session, pieces, pass, answer } = sessionWith(t, [100 * kib]);
  const [{ id }] = pieces;
  assert.equal(session.take(), undefined);
  await pass(0.1);
  assert.deepEqual([fences(session.take().finished), session.take()], [["0"], undefined]);
  assert.deepEqual(session.hello().held, ["0"]);
  session.welcome({ session: 1n, ttlMs: 15_000, resumed: true, drop: [] }, 0);
  const { finished, reports } = session.take();
  assert.deepEqual([fences(finished), reports], [["0"], []]);
  await answer(complete);
  assert.equal(String(session.take().reports[0].result.blob.id), "B");
  session.receive({ ...empty, acks: Array(2).fill({ fence: "0", code: "NOT_FOUND" }) });
  assert.deepEqual(pieces.map((piece) => [piece.offset, piece.id === id]), [["0", false]]);
  await pass(0.1);
  assert.deepEqual(fences(session.take().finished), ["0"]);
});

for (const cause of ["JOB_CANCELED", "TIMEOUT", "LEASE_LOST", "a new session"]) {
  test(`an upload ends in a release after ${cause}`, async (t) => {
    const { session, pieces, warnings, answer } = sessionWith(t, [100 * kib]);
    if (cause === "a new session") session.welcome({ session: 2n, ttlMs: 15_000 }, 0);
    else session.receive({ ...empty, revokes: [{ fence: "0", cause }] });
    await answer(complete);
    assert.deepEqual([session.take().reports, pieces], [[release], []]);
    assert.equal(warnings.length, cause === "JOB_CANCELED" ? 0 : 1);
  });
}

test("the result of a revoked attempt is not uploaded", (t) => {
  const { session, shared, pieces } = sessionWith(t, []);
  session.receive({ ...empty, assignments: [{ fence: "0", task: "T", job: "J", queue: "q", input: "" }] });
  assert.ok(shared.claim(1));
  session.receive({ ...empty, revokes: [{ fence: "0", cause: "JOB_CANCELED" }] });
  session.handle(["done", 1, "1".repeat(100 * kib), false, 1, 1]);
  assert.deepEqual([session.take().reports, pieces], [[release], []]);
});

test("a rejected piece is repeated, and holds up no other", async (t) => {
  const { warnings, pass, answer, inFlight } = sessionWith(t, [100 * kib, 200 * kib]);
  await pass(10);
  await answer(proxyError("HTTP", 403));
  assert.deepEqual(inFlight(), [[200, 0, 32]]);
  await answer(proxyError("HTTP", 403));
  assert.deepEqual(inFlight(), []);
  await pass(2);
  assert.deepEqual(inFlight(), [[100, 0, 32]]);
  assert.deepEqual(warnings, ["the upload of the result of job J keeps failing, and is retried: the proxy says no"]);
});

for (const [name, response, stillWaits] of [
  ["an acknowledgment", { offset: 32 * kib }, true],
  ["a node's NO_LEADER", new FanfoldError("NO_LEADER", "wait"), true],
  ["a proxy's 429", proxyError("OVERLOADED", 429), false],
]) {
  test(`a drain ${stillWaits ? "outlasts" : "ends after"} four leases with ${name}`, async (t) => {
    const { session, pass, answer } = sessionWith(t, [100 * kib]);
    session.handle(["close", 0]);
    await pass(59);
    await answer(response);
    assert.equal(session.leaving, false);
    await pass(2);
    assert.equal(session.leaving, !stillWaits);
  });
}

for (const [clusterVersion, sizes] of [[11, [100 * kib]], [12, []]]) {
  test(`after a 404, a cluster at version ${clusterVersion} gets ${sizes.length} results like inputs`, async (t) => {
    const { session, answer } = sessionWith(t, [100 * kib]);
    session.receive({ ...empty, clusterVersion });
    await answer(new FanfoldError("UNAVAILABLE", "404", { cause: proxyError("HTTP", 404) }));
    assert.deepEqual(session.take().reports.map(({ result }) => result.inline.length), sizes);
  });
}

test("an error of /v1/ that says to wait is not taken for a proxy's", async (t) => {
  const server = createHttpServer((_request, response) => {
    response.writeHead(503, { Connection: "close" }).end('{"code":"NO_LEADER","message":"m","retryAfterMs":250}');
  }).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const nodes = new Nodes({ urls: [`http://127.0.0.1:${server.address().port}`], namespace: "test" }, "");
  const { code, retryAfter, proxyStatus } = await nodes.post(nodes.pick(), "/v1/x", "", 60_000).catch((error) => error);
  assert.deepEqual([code, retryAfter, proxyStatus], ["NO_LEADER", 250, undefined]);
});

test("a shutdown warns of unconfirmed results", (t) => {
  const { session, warnings } = sessionWith(t, [100 * kib, 100 * kib, 10]);
  session.receive({ ...empty, revokes: ["1", "2"].map((fence) => ({ fence, cause: "JOB_FAILED" })) });
  session.outbox.warnOfUndelivered();
  assert.match(warnings.join(), /ended with 1 unconfirmed results/);
});

/** Polls with the next message, gets no response, and returns the sizes of its requests so far. */
function sendInVain(session) {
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
  const channel = new PollChannel(session, "node", {}, () => {});
  channel.answered = true;
  void channel.send(session.take());
  return sizes;
}

for (const [name, size, losesPoll, seconds, tries] of [
  ["a small report", 10, false, 14, 1],
  ["a small report", 10, true, 14, 4],
  ["a report that a slow link needs 2 s for", 20_000, true, 2.5, 1],
]) {
  const situation = losesPoll ? "a node seems frozen" : "all polls pass";
  test(`the tries of ${name} reach ${tries} in ${seconds} s while ${situation}`, async (t) => {
    const { session, pass } = sessionWith(t, [size]);
    session.nodes.mayHitFrozenNode = () => losesPoll;
    const sizes = sendInVain(session);
    await pass(seconds);
    assert.equal(sizes.filter((sent) => sent >= sizes[0]).length, tries);
  });
}

test("a polled message that times out is sent in halves", async (t) => {
  const { session, pass } = sessionWith(t, Array(40).fill(kib));
  const sizes = sendInVain(session);
  await pass(5);
  assert.deepEqual(sizes.map((size) => Math.floor(size / kib)), [40, 20]);
});

test("the rest of an abandoned upload is discarded", async (t) => {
  const server = createServer().listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const nodes = new Nodes({ urls: [`http://127.0.0.1:${server.address().port}`], namespace: "test" }, "");
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const upload = nodes.post(nodes.pick(), "/v1/worker/upload", Buffer.alloc(40_000), 5000);
  const [far] = await once(server, "connection");
  for (let size = 0; size < 40_000; ) size += (await once(far, "data"))[0].length;
  t.mock.timers.tick(5000);
  await assert.rejects(upload, /no response within 5000 ms/);
  await assert.rejects(once(far, "close"), { code: "ECONNRESET" });
});
