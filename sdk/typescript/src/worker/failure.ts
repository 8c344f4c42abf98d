// Turns whatever a handler throws into a report. Nothing here may throw: an attempt that is not
// reported would hold its lease forever.
import { inspect } from "node:util";
import { Permanent, RateLimited, RetryAfter, Snooze } from "../errors";
import { clip, exceeds, stringify } from "../values";
import type { Failure } from "../wire/messages";

/** Returns undefined if `read` throws, as getters and proxies can. */
function safely<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

function member(value: unknown, name: string): unknown {
  return safely(() => (value as Record<string, unknown>)[name]);
}

function text(value: unknown, name: string): string {
  const found = member(value, name);
  return typeof found === "string" ? found : "";
}

/** Returns the errors that led to `thrown`, starting with itself. */
function chainOf(thrown: unknown): unknown[] {
  const chain = [thrown];
  for (let cause; chain.length < 8 && (cause = member(chain.at(-1), "cause")) && !chain.includes(cause); ) chain.push(cause);
  return chain;
}

function typeOf(thrown: unknown): string {
  const name = text(thrown, "name");
  if (name && name !== "Error") return name;
  return (safely(() => thrown instanceof Error) && text(member(thrown, "constructor"), "name")) || "Error";
}

function directiveOf(thrown: unknown): Failure {
  if (thrown instanceof Permanent) return { permanent: true };
  if (!(thrown instanceof RetryAfter)) return {};
  const delay = Number.isSafeInteger(thrown.delay) ? Math.max(1, thrown.delay) : 1;
  return thrown instanceof RateLimited ? { rateLimitedMs: delay } : { retryAfterMs: delay, snooze: thrown instanceof Snooze };
}

export function failureOf(thrown: unknown): Failure {
  const chain = chainOf(thrown);
  const declared = chain.find((error) => text(error, "fanfoldCode"));
  const type = text(declared, "fanfoldCode") || typeOf(thrown);
  const shown = (): string => (typeof thrown === "string" ? thrown : inspect(thrown instanceof Error ? thrown.message : thrown));
  const message = text(thrown, "message") || (member(thrown, "message") === "" ? type : safely(shown)) || type;
  const stacks = chain.map((error) => clip(text(error, "stack"), 8 << 10)).filter(Boolean);
  const details = member(declared, "details") === undefined ? "" : (safely(() => stringify(member(declared, "details"), "details")) ?? "");
  return {
    ...safely(() => directiveOf(thrown)),
    error: {
      type: clip(type, 255),
      message: clip(message, 4 << 10),
      stack: clip(stacks.join("\nCaused by: "), 16 << 10),
      details: exceeds(details, 4 << 10) ? "" : details,
    },
  };
}
