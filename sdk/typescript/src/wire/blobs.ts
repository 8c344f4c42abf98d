// Transfers the values that are too large for a message. `deadline` is asked for each request.
import { createHash, randomBytes } from "node:crypto";
import { maxInline } from "../values";
import { envelope, messagesOf } from "./connect";
import { PutChunkRequest, ReadValueRequest, ReadValueResponse, type Value } from "./messages";
import type { Nodes } from "./nodes";

export async function upload(nodes: Nodes, json: string, result: boolean, deadline: () => number): Promise<Value> {
  const whole = Buffer.from(json);
  const id = randomBytes(16);
  const sums = createHash("sha256");
  for (let index = 0; index * maxInline < whole.length; index++) {
    const data = whole.subarray(index * maxInline, (index + 1) * maxInline);
    const request = PutChunkRequest.encode({ blob: id, index, data, result });
    await nodes.retry(deadline(), false, (node, timeout) => nodes.post(node, "PutChunk", request, timeout));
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
