// Transfers the values that are too large for a message. `deadline` is asked for each request.
import { createHash, randomBytes } from "node:crypto";
import { FanfoldError } from "../errors";
import { maxInline } from "../values";
import { envelope, messagesOf } from "./connect";
import { PutChunkRequest, ReadValueRequest, ReadValueResponse, type Value } from "./messages";
import type { Nodes } from "./nodes";
import { shortTries, shortTry } from "./uplink";

export async function upload(
  nodes: Nodes,
  json: string,
  result: boolean,
  deadline: () => number,
  onRetry?: (error: FanfoldError) => void,
  isWanted = (): boolean => true,
): Promise<Value> {
  const whole = Buffer.from(json);
  const id = randomBytes(16);
  const sums = createHash("sha256");
  for (let index = 0; index * maxInline < whole.length; index++) {
    const data = whole.subarray(index * maxInline, (index + 1) * maxInline);
    const request = PutChunkRequest.encode({ blob: id, index, data, result });
    const attempt = (node: string, timeout: number, tries: number): Promise<Buffer> => {
      if (!isWanted()) throw new FanfoldError("CANCELED", "the value is no longer needed");
      const put = (limit: number, abandoned?: AbortSignal): Promise<Buffer> =>
        nodes.post(node, "PutChunk", request, limit, false, abandoned);
      // A rejected result fails a job whose work is done. The caller can submit an input again.
      if (!result) return put(timeout);
      // If every chunk began with a long try at a frozen node, the task could time out.
      const isHurried = tries < shortTries && nodes.uplink.isFast && nodes.mayHitFrozenNode(node);
      const usual = isHurried ? shortTry : timeout;
      return nodes.bodyLimit.confirm(request.length, () => nodes.uplink.measure(request.length, usual, put));
    };
    await nodes.retry(deadline(), false, attempt, onRetry);
    sums.update(createHash("sha256").update(data).digest());
  }
  return { blob: { id, size: whole.length, sha256: sums.digest() } };
}

/** Reads a job's input or result, or the input of a leased task. */
export function download(nodes: Nodes, job: string, what: { input: true } | { result: true } | { task: string }, deadline: number): Promise<string> {
  const request = envelope(ReadValueRequest.encode({ id: job, namespace: nodes.namespace, ...what }));
  return nodes.retry(deadline, false, async (node, timeout) => {
    const chunks: Buffer[] = [];
    for await (const message of messagesOf([await nodes.post(node, "ReadValue", request, timeout)])) {
      chunks.push(ReadValueResponse.decode(message).data ?? Buffer.alloc(0));
    }
    return Buffer.concat(chunks).toString();
  });
}
