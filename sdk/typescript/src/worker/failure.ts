// Turns whatever a handler throws into a report. Nothing here may throw: an attempt that is not
// reported would hold its lease forever.
import { inspect } from "node:util";
import { NoEffect, Permanent, RateLimited, RetryAfter, Snooze } from "../errors";
import { clip, exceeds, stringify } from "../values";
import type { Failure } from "../wire/messages";

const maxErrors = 8; // that one report describes
const maxStack = 16 << 10;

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
  for (let cause; chain.length < maxErrors && (cause = member(chain.at(-1), "cause")) && !chain.includes(cause); ) chain.push(cause);
  return chain;
}

/** Returns the first errors within an AggregateError, or the two of a SuppressedError. */
function partsOf(thrown: unknown): unknown[] {
  if (text(thrown, "name") === "SuppressedError") return [member(thrown, "error"), member(thrown, "suppressed")];
  const aggregate = text(thrown, "name") === "AggregateError" || safely(() => thrown instanceof AggregateError);
  return (aggregate && safely(() => Array.from((thrown as AggregateError).errors.slice(0, maxErrors) as unknown[]))) || [];
}

function ownMessageOf(thrown: unknown): string {
  const message = member(thrown, "message");
  if (typeof message === "string") return message;
  return typeof thrown === "string" ? thrown : (safely(() => inspect(thrown instanceof Error ? message : thrown)) ?? "");
}

/** An aggregate's own message says little, and is empty when Node.js has failed to connect. */
function messageOf(thrown: unknown): string {
  const parts = partsOf(thrown).map((part) => clip(ownMessageOf(part), 500) || typeOf(part));
  return [ownMessageOf(thrown), parts.join("; ")].filter(Boolean).join(": ");
}

/** Returns the stacks of `thrown` and of the errors behind it, the nearest first. */
function stackOf(thrown: unknown): string {
  const labels = new Map([[thrown, ""]]);
  for (const error of labels.keys()) {
    const cause = member(error, "cause");
    const behind = partsOf(error).map((part): [unknown, string] => [part, "Includes: "]);
    if (cause !== undefined && cause !== null) behind.unshift([cause, "Caused by: "]);
    for (const [other, label] of behind) if (labels.size < maxErrors && !labels.has(other)) labels.set(other, label);
  }
  const share = Math.min(maxStack / 2, Math.floor(maxStack / labels.size)) - 1;
  const stacks = [...labels].map(([error, label]) => clip(label + (text(error, "stack") || (label && ownMessageOf(error))), share));
  return stacks.filter(Boolean).join("\n");
}

function typeOf(thrown: unknown): string {
  const name = text(thrown, "name");
  if (name && name !== "Error") return name;
  return (safely(() => thrown instanceof Error) && text(member(thrown, "constructor"), "name")) || "Error";
}

function directiveOf(thrown: unknown): Failure {
  if (thrown instanceof Permanent) return { permanent: true, noEffect: thrown instanceof NoEffect };
  if (!(thrown instanceof RetryAfter)) return {};
  const delay = Number.isSafeInteger(thrown.delay) ? Math.max(1, thrown.delay) : 1;
  return thrown instanceof RateLimited ? { rateLimitedMs: delay } : { retryAfterMs: delay, snooze: thrown instanceof Snooze };
}

export function failureOf(thrown: unknown): Failure {
  const declared = chainOf(thrown).find((error) => text(error, "fanfoldCode"));
  const type = text(declared, "fanfoldCode") || typeOf(thrown);
  const details = member(declared, "details") === undefined ? "" : (safely(() => stringify(member(declared, "details"), "details")) ?? "");
  return {
    ...safely(() => directiveOf(thrown)),
    error: {
      type: clip(type, 255),
      message: clip(messageOf(thrown) || type, 4 << 10),
      stack: stackOf(thrown),
      details: exceeds(details, 4 << 10) ? "" : details,
    },
  };
}
