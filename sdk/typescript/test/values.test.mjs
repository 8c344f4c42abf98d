import assert from "node:assert/strict";
import { test } from "node:test";
import { millis } from "../dist/duration.js";
import { newId } from "../dist/options.js";
import { clip, parse, stringify } from "../dist/values.js";

test("integers beyond 2^53 keep their digits, wherever they are", () => {
  assert.equal(parse("9007199254740991"), 9007199254740991);
  assert.equal(parse("9007199254740992"), 9007199254740992n);
  assert.deepEqual(parse('{"a": [-9223372036854775808,18446744073709551615]}'), { a: [-(2n ** 63n), 2n ** 64n - 1n] });
  assert.deepEqual(parse(String.raw`["\\", 12345678901234567890, "\", 12345678901234567890"]`), [
    "\\", 12345678901234567890n, '", 12345678901234567890',
  ]);
  assert.equal(stringify({ id: 2n ** 63n + 1n, small: 5n }), '{"id":9223372036854775809,"small":5}');
});

test("a number that JavaScript cannot hold is an error", () => {
  for (const json of ["1e400", "[-1.5E+999]", "9".repeat(5000), `${"9".repeat(400)}.5`]) assert.throws(() => parse(json), { code: "INVALID" });
});

test("random values survive the round trip", (t) => {
  let state = Number(process.env.SEED ?? Date.now() % 2 ** 31);
  t.diagnostic(`SEED=${state}`);
  const below = (n) => (state = (state * 48271 + 1) % 2147483647) % n;
  const pieces = ['"', "\\", ":", ",", " ", "1e400", "12345678901234567890", "\ud800", "\0", "😀", "__proto__"];
  const string = () => Array.from({ length: below(5) }, () => pieces[below(pieces.length)]).join("");
  const scalars = [
    string,
    () => [null, true, false][below(3)],
    () => (below(2) ? 1 : -1) * (below(1e6) + 1) * 10 ** (below(600) - 300),
    () => 2 ** 53 + below(9) - 4,
    () => (below(2) ? 1n : -1n) * (2n ** BigInt(53 + below(80)) + BigInt(below(1000))),
  ];
  const value = (depth) => {
    const members = () => Array.from({ length: below(4) }, () => value(depth - 1));
    const kind = below(depth > 0 ? 8 : 5);
    return scalars[kind]?.() ?? (kind < 5 ? null : kind === 5 ? members() : Object.fromEntries(members().map((member) => [string(), member])));
  };
  for (let i = 0; i < 3000; i++) {
    const sent = value(3);
    assert.deepEqual(parse(stringify(sent, "it")), sent);
  }
});

test("what JSON would lose is rejected, and named", () => {
  const cycle = {};
  cycle.self = cycle;
  const lossy = [NaN, -Infinity, new Map(), new Set(), /a/, new Error(), new Uint8Array(1), Promise.resolve(), new Date(NaN), Symbol(), () => {}];
  for (const bad of lossy) assert.throws(() => stringify({ bad }, "the input"), { code: "INVALID", message: /^the input .* "bad" is / });
  assert.throws(() => stringify(cycle, "it"), { code: "INVALID" });
});

test("toJSON, class instances and undefined are written as JSON.stringify writes them", () => {
  const value = { at: new Date(0), point: new (class { x = 1; })(), absent: undefined, list: [undefined] };
  assert.equal(stringify(value, "it"), JSON.stringify(value));
  assert.equal(stringify(undefined, "it"), "null");
});

test("clip does not split a character", () => {
  assert.deepEqual([4, 5, 8].map((bytes) => clip("a😀😀", bytes)), ["a", "a😀", "a😀"]);
});

test("durations", () => {
  assert.deepEqual([0, 0.2, "1.1s", "2m", ".5h", "1d", "7ms"].map((d) => millis(d, "it")), [0, 1, 1100, 120_000, 1_800_000, 86_400_000, 7]);
  for (const bad of [-1, NaN, Infinity, "5", "5 s", "-1s", null, {}]) assert.throws(() => millis(bad, "it"), { code: "INVALID" });
});

test("job IDs are ULIDs that increase", (t) => {
  t.mock.method(Date, "now", () => 2 ** 40 + 33);
  const ids = Array.from({ length: 5000 }, newId);
  assert.match(ids[0], /^0100000011[0-9A-HJKMNP-TV-Z]{16}$/);
  assert.deepEqual([...new Set(ids)].sort(), ids);
});
