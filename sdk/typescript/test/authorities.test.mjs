// The worker's thread trusts the CAs that the application's thread trusts.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { promisify } from "node:util";
import { until, unusedAddress } from "./cluster.mjs";

const run = promisify(execFile);
const binary = process.env.FANFOLD_BIN ?? "fanfold";
const program = `
  if (process.env.CA) require("node:tls").setDefaultCACertificates([process.env.CA]);
  const ff = new (require("fanfold").Fanfold)();
  const worker = ff.worker([ff.task("echo", (n) => n)]);
  worker.ready().then(() => worker.close()).then(() => console.log("connected"));
`;

test("a worker trusts the CAs of its process", async (t) => {
  const directory = mkdtempSync(`${tmpdir()}/fanfold-`);
  const secret = `${directory}/secret`;
  await run(binary, ["secret", "create", secret]);
  const { stdout: ca } = await run(binary, ["secret", "ca", secret]);
  writeFileSync(`${directory}/ca.crt`, ca);
  const listen = await unusedAddress();
  const address = listen.replace("127.0.0.1", "localhost");
  const flags = [`--api=${listen}`, `--api-advertise=${address}`, `--raft=${await unusedAddress()}`, "--log=error"];
  const node = spawn(binary, ["server", "--id=n1", `--data=${directory}/data`, `--secret-file=${secret}`, ...flags]);
  const exited = once(node, "exit");
  t.after(async () => {
    node.kill("SIGKILL");
    await exited;
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  });
  const admin = (...words) => run(binary, ["--address", address, "--secret-file", secret, ...words]);
  await until(() => admin("token", "list").catch(() => false));
  const { stdout: token } = await admin("token", "create", "root", "--role", "admin");

  for (const [name, options, variables] of [
    ["--use-system-ca", ["--use-system-ca"], { SSL_CERT_FILE: `${directory}/ca.crt` }],
    ["--use-openssl-ca", ["--use-openssl-ca"], { SSL_CERT_FILE: `${directory}/ca.crt` }],
    ["setDefaultCACertificates", [], { CA: ca }],
  ]) {
    await t.test(name, { skip: process.platform !== "linux" && !variables.CA }, async () => {
      const env = { ...variables, FANFOLD_ADDR: `https://${address}`, FANFOLD_TOKEN: token };
      const { stdout } = await run(process.execPath, [...options, "-e", program], { env });
      assert.equal(stdout, "connected\n");
    });
  }
});
