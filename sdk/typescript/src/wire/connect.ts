// The Connect protocol's errors and stream framing (https://connectrpc.com/docs/protocol).
import type { IncomingMessage } from "node:http";
import { FanfoldError } from "../errors";
import { ErrorInfo } from "./messages";

const maxMessage = 128 << 20;
const transientCodes = new Set(["NOT_LEADER", "NO_LEADER", "OVERLOADED", "OUTCOME_UNKNOWN", "UNAVAILABLE"]);

/** Reports whether the same request may succeed later. */
export function isTransient(code: string): boolean {
  return transientCodes.has(code);
}

/** Reports whether an error judges the request itself, and so holds for its earlier tries too. */
export function isVerdict(code: string): boolean {
  return ["INVALID", "CONFLICT", "EXISTS", "NOT_FOUND"].includes(code);
}

/** Reports whether a node has rejected the credentials, which says nothing about the job. */
export function isDenial(code: string): boolean {
  return code === "UNAUTHENTICATED" || code === "FORBIDDEN";
}

/** Reports whether a proxy has written an error that would otherwise be permanent. */
export function isFromProxy(status: number | undefined, code: string): boolean {
  // A gateway's JSON can have a code too, but a node uses these statuses only for denials.
  return code === "HTTP" || ((status === 401 || status === 403) && !isDenial(code) && !isTransient(code));
}

export function isOverBodyLimit(error: unknown): boolean {
  return error instanceof FanfoldError && error.proxyStatus === 413;
}

export function errorOf(info: ErrorInfo): FanfoldError {
  return Object.assign(new FanfoldError(info.code, info.message), { leader: info.leader, retryAfter: info.retryAfterMs });
}

/** Treats any other error, such as a broken connection, as a request without a response. */
export function asFanfoldError(cause: unknown): FanfoldError {
  return cause instanceof FanfoldError ? cause : new FanfoldError("OUTCOME_UNKNOWN", String(cause), { cause });
}

interface ConnectError {
  code?: unknown;
  message?: string;
  /** Only in the errors of /v1/. */
  retryAfterMs?: number;
  details?: { type: string; value: string }[];
}

const connectCodes: Record<string, string> = {
  invalid_argument: "INVALID",
  resource_exhausted: "TOO_LARGE",
  permission_denied: "FORBIDDEN",
  unavailable: "OUTCOME_UNKNOWN",
  canceled: "OUTCOME_UNKNOWN",
  deadline_exceeded: "OUTCOME_UNKNOWN",
  unknown: "OUTCOME_UNKNOWN",
};

function infoOf(error: ConnectError): { value: string } | undefined {
  return error.details?.find((detail) => detail.type === "fanfold.v1.ErrorInfo");
}

/** Reports whether an error in the format of /v1/ says to wait. */
function saysToWait({ code }: ConnectError): boolean {
  return code === "NO_LEADER" || code === "OVERLOADED";
}

function connectError(error: ConnectError): FanfoldError {
  const info = infoOf(error);
  if (info) return errorOf(ErrorInfo.decode(Buffer.from(info.value, "base64")));
  const code = String(error.code);
  const retryAfter = Math.min(Number(error.retryAfterMs) || 0, 60_000);
  return Object.assign(new FanfoldError(connectCodes[code] ?? code.toUpperCase(), error.message ?? code), { retryAfter });
}

/** Reports whether a node has written an error's body. Nodes use the same statuses as proxies. */
export function isNodeError(body: Buffer): boolean {
  try {
    const error = JSON.parse(body.toString()) as ConnectError;
    return infoOf(error) !== undefined || saysToWait(error) || Object.hasOwn(connectCodes, String(error.code));
  } catch {
    return false;
  }
}

/** Returns the error of a response whose status is not 200. It may come from a proxy. */
export function responseError(response: IncomingMessage, body: Buffer): FanfoldError {
  const status = response.statusCode ?? 0;
  if (status === 413) {
    // Nodes never send this status to a call, whatever its body says.
    return new FanfoldError("TOO_LARGE", "a proxy rejected the request as too large: raise its limit");
  }
  try {
    const error = JSON.parse(body.toString()) as ConnectError;
    // Gateways write JSON with a code too, and their outage must not look like a rejection.
    const mayBeOutage = status === 404 || status >= 500;
    if (typeof error.code === "string" && (!mayBeOutage || infoOf(error) || saysToWait(error))) return connectError(error);
  } catch {
    // It is not a node's response.
  }
  const code = status === 429 ? "OVERLOADED" : status >= 500 || status === 408 ? "OUTCOME_UNKNOWN" : "HTTP";
  const error = new FanfoldError(code, `unexpected HTTP status ${status}: ${JSON.stringify(body.toString("utf8", 0, 200))}`);
  error.retryAfter = Math.min(Number(response.headers["retry-after"]) || 0, 60) * 1000;
  return error;
}

export async function readBody(response: IncomingMessage, onData?: () => void): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let size = 0;
  await new Promise((resolve, reject) => {
    response.on("error", reject).on("end", resolve);
    response.on("data", (chunk: Buffer) => {
      chunks.push(chunk);
      onData?.();
      if ((size += chunk.length) > maxMessage) response.destroy(new FanfoldError("TOO_LARGE", "the response is too large"));
    });
  });
  return chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks);
}

export function envelope(message: Buffer): Buffer {
  const framed = Buffer.allocUnsafe(5 + message.length);
  framed[0] = 0;
  framed.writeUInt32BE(message.length, 1);
  message.copy(framed, 5);
  return framed;
}

/** Yields the messages of a stream. It throws unless the node ends the stream without an error. */
export async function* messagesOf(chunks: AsyncIterable<Buffer> | Buffer[], onData?: () => void): AsyncGenerator<Buffer> {
  let pending: Buffer[] = [];
  let size = 0;
  let needed = 5;
  for await (const chunk of chunks) {
    onData?.();
    pending.push(chunk);
    if ((size += chunk.length) < needed) continue;
    let data = pending.length === 1 ? chunk : Buffer.concat(pending);
    for (; data.length >= (needed = data.length < 5 ? 5 : 5 + data.readUInt32BE(1)); data = data.subarray(needed)) {
      const message = data.subarray(5, needed);
      if (data[0]! & 2) {
        const { error } = JSON.parse(message.toString()) as { error?: ConnectError };
        if (error) throw connectError(error);
        return;
      }
      yield message;
    }
    if (needed > maxMessage) throw new Error(`a message of the stream has ${needed} bytes`);
    pending = data.length > 0 ? [data] : [];
    size = data.length;
  }
  throw new Error("the stream ended unexpectedly");
}
