// The entry point of the session's thread; see protocol.ts.
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import { parentPort, workerData } from "node:worker_threads";
import { asFanfoldError } from "../wire/connect";
import { Nodes } from "../wire/nodes";
import { Connection } from "./connection";
import type { FromSession, Setup, ToSession } from "./protocol";
import { Session } from "./session";

const port = parentPort!;
const setup = workerData as Setup;
// A thread inherits neither --use-system-ca nor setDefaultCACertificates. An equal list stays, because the CAs of
// --use-openssl-ca are not in it, and would be lost.
if (setup.authorities && !isDeepStrictEqual(setup.authorities, getCACertificates())) {
  setDefaultCACertificates(setup.authorities);
}
const post = (message: FromSession): void => port.postMessage(message);
const nodes = new Nodes(setup.target, setup.target.workerToken);
const session = new Session(setup, nodes, post);

function end(error?: unknown): never {
  if (!error) session.outbox.warnOfUndelivered();
  const { code, message } = asFanfoldError(error);
  post(error ? ["ended", { code, message }] : ["ended"]);
  process.exit(); // it ends only this thread
}

port.on("message", (message: ToSession) => session.handle(message));
new Connection(session, nodes).run().then(() => end(), end);
