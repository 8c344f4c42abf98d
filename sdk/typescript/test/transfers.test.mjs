// A worker warns while the download of a large input keeps failing.
import assert from "node:assert/strict";
import { test } from "node:test";
import { FanfoldError } from "../dist/errors.js";
import { Nodes } from "../dist/wire/nodes.js";
import { Shared } from "../dist/worker/protocol.js";
import { Session } from "../dist/worker/session.js";

/** Returns nodes that reject requests for `outage` seconds, of which each takes one. */
function failingNodes(t, outage) {
  let seconds = 0;
  t.mock.method(process, "uptime", () => seconds);
  const nodes = new Nodes({ urls: ["http://127.0.0.1:1"], namespace: "test" }, "");
  nodes.backOff = async () => {};
  nodes.post = async () => {
    if (seconds < outage) throw new FanfoldError("UNAVAILABLE", `rejection ${++seconds}`);
    return Buffer.from("\x02\0\0\0\x02{}"); // an empty stream
  };
  return nodes;
}

for (const [outage, warnedAt] of [[10, []], [70, [30, 60]]]) {
  test(`a download that fails for ${outage} s warns ${warnedAt.length} times`, async (t) => {
    t.mock.timers.enable({ apis: ["setTimeout"] }); // the lease's timer would keep the process alive
    const nodes = failingNodes(t, outage);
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
