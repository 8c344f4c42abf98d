import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import { test } from "node:test";
import { Fanfold } from "fanfold";
import { envelope, messagesOf } from "../dist/wire/connect.js";
import messages from "../dist/wire/messages.js";
import { bool, bytes, opaque, text, uint, uint64 } from "../dist/wire/protobuf.js";
import { targetOf } from "../dist/wire/target.js";

test("every field has the number and type that the API defines", () => {
  const directory = new URL("../../api/v1/", import.meta.url);
  const files = readdirSync(directory).filter((name) => name.endsWith(".proto"));
  const proto = files.map((name) => readFileSync(new URL(name, directory), "utf8")).join("").replace(/\/\/.*/g, "");
  const scalars = { string: [text], bytes: [bytes, text], bool: [bool], uint32: [uint, uint64], int64: [uint], uint64: [uint, uint64] };
  for (const [name, { fields }] of Object.entries(messages).filter(([name]) => name !== "MapEntry")) {
    const body = proto.split(/^message /m).find((part) => part.startsWith(`${name} {`)).replaceAll("map<string, string>", "repeated MapEntry");
    for (const [field, [number, kind]] of Object.entries(fields)) {
      const snake = field.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
      const [, repeated, type] = new RegExp(`(repeated )?(\\w+) ${snake} = ${number};`).exec(body) ?? assert.fail(`${name}.${field} = ${number}`);
      assert.equal(Boolean(kind.repeated), Boolean(repeated), `${name}.${field}`);
      assert.ok((scalars[type] ?? [messages[type], opaque]).some((allowed) => allowed.read === kind.read), `${name}.${field} is ${type}`);
    }
  }
});

test("nested messages of every length class, and unknown fields", () => {
  for (const size of [0, 120, 125, 126, 127, 128, 16_380, 16_384, 2_100_000]) {
    const inline = "x".repeat(size);
    const unknown = Buffer.from("f8075dfa07026162fd0701020304", "hex");
    const job = messages.Job.decode(Buffer.concat([unknown, messages.Job.encode({ input: { inline }, retainMs: 2 ** 53 - 1 })]));
    assert.deepEqual([job.input.inline, job.retainMs], [inline, 2 ** 53 - 1]);
  }
  assert.equal(messages.Welcome.encode({ session: 2n ** 64n - 1n, ttlMs: 300 }).toString("hex"), "08ffffffffffffffffff0110ac02");
  assert.throws(() => messages.Job.decode(Buffer.from("0a05ab", "hex")), RangeError);
});

test("a stream's messages do not depend on how it is split", async () => {
  const sent = ["one", "", "three"];
  const end = Buffer.from("\x02\0\0\0\x02{}");
  const whole = Buffer.concat([...sent.map((message) => envelope(Buffer.from(message))), end]);
  const read = async (chunks) => {
    const received = [];
    for await (const message of messagesOf(chunks)) received.push(String(message));
    return received;
  };
  for (let size = 1; size <= whole.length; size++) {
    const chunks = Array.from({ length: Math.ceil(whole.length / size) }, (_, i) => whole.subarray(i * size, (i + 1) * size));
    assert.deepEqual(await read(chunks), sent);
  }
  await assert.rejects(read([whole.subarray(0, -1)]), /ended unexpectedly/);
});

test("addresses and tokens", () => {
  const env = { FANFOLD_ADDR: "a:1, https://b/prefix/,[::1]:80", FANFOLD_TOKEN: "app\n", FANFOLD_WORKER_TOKEN: "work" };
  const { urls, token, workerToken } = targetOf({}, env);
  assert.deepEqual([urls, token, workerToken], [["https://a:1", "https://b/prefix", "http://[::1]"], "app", "work"]);
  assert.equal(targetOf({ token: "only" }, {}).workerToken, "only");
  assert.equal(targetOf({ workerToken: "only" }, {}).token, "only");
  for (const address of ["host", "redis://a:1", "http://user@a:1", "", []]) assert.throws(() => targetOf({ address }, {}), { code: "INVALID" });
  assert.throws(() => targetOf({ token: "se\ncret" }, {}), ({ message }) => !message.includes("cret"));
});

test("with a token, no scheme means TLS except on loopback", () => {
  const urlOf = (options) => targetOf(options, {}).urls[0];
  for (const address of ["a:1", "10.0.0.1:1", "[fd00::1]:1", "127.0.0.1.example:1", "localhost.example:1"]) {
    assert.equal(urlOf({ address, token: "t" }), `https://${address}`);
    assert.equal(urlOf({ address, workerToken: "t" }), `https://${address}`);
    assert.equal(urlOf({ address }), `http://${address}`);
    assert.equal(urlOf({ address: `http://${address}`, token: "t" }), `http://${address}`);
  }
  for (const address of ["127.9.9.9:1", "[::1]:1", "localhost:1"]) assert.equal(urlOf({ address, token: "t" }), `http://${address}`);
});

test("a node without TLS fails at once, and gets no token", async (t) => {
  let requests = 0;
  const server = createServer(() => requests++).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const address = `127.0.0.1:${server.address().port}`;
  const client = new Fanfold({ address: `https://${address}`, token: "t", certificates: "" });
  t.after(() => client.close());
  await assert.rejects(client.call("ListTokens"), { code: "TLS", message: new RegExp(`write http://${address}`) });
  assert.equal(requests, 0);
});
