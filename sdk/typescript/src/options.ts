// The options of tasks and jobs, and their translation into the API's terms.
import { randomFillSync } from "node:crypto";
import { inspect } from "node:util";
import { type Duration, millis, waitMillis } from "./duration";
import { invalid } from "./errors";
import type * as api from "./wire/messages";

/** How a task runs. An option that is left out takes the value that the task's workers declare. */
export interface TaskOptions {
  /** The default is `"default"`. */
  queue?: string;
  /** From 0, which goes first, to 9. The default is 5. */
  priority?: number;
  /** Including the first. The default is 25. */
  attempts?: number;
  /** A duration is a fixed delay. By default, the delays are n⁴ + 15 seconds. */
  backoff?: Duration | Backoff;
  /** Of one attempt. 0, the default, is none. */
  timeout?: Duration;
  /** Fails the task instead of running it again after an error, a crash or a shutdown. It overrides `attempts`. */
  atMostOnce?: boolean;
}

/** Exponential backoff. */
export interface Backoff {
  first: Duration;
  /** The default is 2. */
  factor?: number;
  /** The longest delay. The default is a day. */
  cap?: Duration;
  /** Each delay is shortened by up to this fraction. The default is 0.1. */
  jitter?: number;
}

/** What a submission and a schedule can set for their jobs. */
export interface JobOptions {
  /** Overrides the priority of all the job's tasks. */
  priority?: number;
  /** The job fails if it has not finished by then. */
  jobTimeout?: Duration;
  /** How long the finished job is kept. The default is a day, or a week after a failure. */
  retain?: Duration;
  /** The fairness key, such as a customer. Queues are shared fairly among these keys. */
  partition?: string;
  /** Up to 32 strings for the job's handlers, such as a trace ID. */
  headers?: Record<string, string>;
}

/** The options of a submission. It can have one of `unique`, `throttle`, `debounce` and `keepLatest`. */
export interface AddOptions extends JobOptions {
  delay?: Duration;
  at?: Date;
  /**
   * An idempotency key: for a day, adding the same key and input again returns the same job. Inputs
   * are compared as JSON text, so the order of their properties counts.
   */
  key?: string;
  /** A ULID from `newId`. Adding the same ID and input again returns the same job. */
  id?: string;
  /** Allows one unfinished job for each key, or with `onConflict: "wait"` one running job. */
  unique?: string | Unique;
  /** Creates at most one job for each key and period. */
  throttle?: { key: string; period: Duration };
  /** Starts one job with the latest input, `wait` after the last submission or `maxWait` after the first. */
  debounce?: { key: string; wait: Duration; maxWait?: Duration };
  /** Runs one job for each key while the latest other one waits. */
  keepLatest?: string;
}

export interface Unique {
  key: string;
  /**
   * What a submission does while another job holds the key. The default is `"existing"`. With
   * `"wait"`, the jobs of a key run one at a time, in the order of their submission.
   */
  onConflict?: "existing" | "replace" | "reject" | "wait";
  /** With `"wait"` or `"reject"`: all tasks and workflows that name this scope share their keys. */
  sharedScope?: string;
  /** The default is `"until-done"`. */
  scope?: "until-done" | "until-success" | "until-start";
  /** Releases the key after this time, even if the job is unfinished. */
  ttl?: Duration;
}

/** @internal */
export const taskOptionNames = ["queue", "priority", "attempts", "backoff", "timeout", "atMostOnce"];
/** @internal */
export const jobOptionNames = ["priority", "jobTimeout", "retain", "partition", "headers"];
/** @internal */
export const addOptionNames = [...jobOptionNames, "delay", "at", "key", "id", "unique", "throttle", "debounce", "keepLatest"];

/** @internal Rejects unknown options, which JavaScript would let pass. */
export function only<T extends object>(options: T, names: readonly string[], what: string): T {
  if (typeof options !== "object" || options === null) throw invalid(`${what} takes an object of options, not ${inspect(options)}`);
  for (const name in options) {
    if (!names.includes(name)) throw invalid(`${what} has no option "${name}"; it has ${[...new Set(names)].join(", ")}`);
  }
  return options;
}

/** @internal */
export function checkName(name: string, what: string): string {
  if (typeof name === "string" && /^[\w./-]{1,255}$/.test(name)) return name;
  throw invalid(`${what} ${inspect(name)}: a name must have 1 to 255 characters from A-Z a-z 0-9 . _ / -`);
}

/** @internal */
export function checkText(text: string, what: string): string {
  // UTF-8 has no lone surrogates, so different keys would become the same.
  if (typeof text === "string" && !/\p{Surrogate}/u.test(text)) return text;
  throw invalid(`${what} ${inspect(text)} is not a well-formed string`);
}

function checkKey(key: string, what: string): string {
  if (key === "") throw invalid(`${what} is empty`);
  return checkText(key, what);
}

/** @internal */
export function checkInteger(n: number, low: number, high: number, what: string): number {
  if (Number.isInteger(n) && n >= low && n <= high) return n;
  throw invalid(`${what} ${inspect(n)} is not an integer from ${low} to ${high}`);
}

/** @internal */
export function checkBoolean(value: boolean, what: string): boolean {
  if (typeof value === "boolean") return value;
  throw invalid(`${what} ${inspect(value)} is not true or false`);
}

function scaled(n: number, low: number, high: number, scale: number, what: string): number {
  if (typeof n === "number" && n >= low && n <= high) return Math.round(n * scale);
  throw invalid(`${what} ${inspect(n)} is not a number from ${low} to ${high}`);
}

/** @internal */
export function unixMillis(at: Date, what: string): number {
  if (at instanceof Date && at.getTime() >= 0) return at.getTime();
  throw invalid(`${what} ${inspect(at)} is not a valid Date`);
}

/** @internal Converts an option if it is set. */
export function optional<T, R>(value: T | undefined, convert: (value: T, what: string) => R, what: string): R | undefined {
  return value === undefined ? undefined : convert(value, what);
}

const priorityOf = (n: number, what: string): number => checkInteger(n, 0, 9, what) + 1;

/** @internal Returns the options of a graph's step (docs/reference/graphs.md). */
export function stepOptions({ queue, priority, attempts, backoff, timeout, atMostOnce }: TaskOptions): object {
  const retry = {
    max_attempts: optional(attempts, (n, what) => checkInteger(n, 1, 10_000, what), "attempts"),
    ...optional(backoff, backoffOf, "backoff"),
  };
  return {
    queue: optional(queue, checkName, "queue"),
    priority: optional(priority, priorityOf, "priority"),
    timeout_ms: optional(timeout, millis, "timeout") || undefined,
    retry: attempts === undefined && backoff === undefined ? undefined : retry,
    at_most_once: optional(atMostOnce, checkBoolean, "atMostOnce") || undefined,
  };
}

function backoffOf(backoff: Duration | Backoff): object {
  const exponential = typeof backoff === "object" ? backoff : { first: backoff, factor: 1 };
  const { first, factor = 2, cap, jitter } = only<Backoff>(exponential, ["first", "factor", "cap", "jitter"], "backoff");
  return {
    first_ms: Math.max(1, millis(first, "backoff")),
    factor_milli: scaled(factor, 1, 1000, 1000, "factor"),
    cap_ms: optional(cap, (duration, what) => Math.max(1, millis(duration, what)), "cap"),
    jitter_percent: optional(jitter, (n, what) => scaled(n, 0, 1, 100, what) || -1, "jitter"),
  };
}

/** @internal Returns the fields of a job that its options decide. */
export function jobFields(given: AddOptions & TaskOptions): api.Job {
  const delay = optional(given.delay, waitMillis, "delay");
  if (delay !== undefined && given.at !== undefined) throw invalid("a job can have either delay or at");
  return {
    id: optional(given.id, checkKey, "id"),
    key: optional(given.key, checkKey, "key"),
    notBeforeMs: optional(given.at, unixMillis, "at"),
    retainMs: optional(given.retain, (duration, what) => Math.max(1, millis(duration, what)), "retain"),
    options: {
      partition: optional(given.partition, checkText, "partition"),
      priority: optional(given.priority, priorityOf, "priority"),
      timeoutMs: optional(given.jobTimeout, millis, "jobTimeout"),
      noDefaults: optional(given.timeout, millis, "timeout") === 0 ? ["timeout_ms"] : undefined,
      startInMs: delay,
      unique: uniqueOf(given),
      headers: optional(given.headers, headersOf, "headers"),
    },
  };
}

function headersOf(headers: Record<string, string>): { key: string; value: string }[] {
  if (Object.prototype.toString.call(headers) !== "[object Object]") throw invalid("headers must be a plain object of strings");
  return Object.entries(headers).map(([key, value]) => ({ key, value: checkText(value, `header ${key}`) }));
}

function uniqueOf({ unique, throttle, debounce, keepLatest }: AddOptions): api.Unique | undefined {
  if ([unique, throttle, debounce, keepLatest].filter((mode) => mode !== undefined).length > 1) {
    throw invalid("a job can have only one of unique, throttle, debounce and keepLatest");
  }
  if (unique !== undefined) {
    const full = typeof unique === "string" ? { key: unique } : unique;
    const { key, onConflict, sharedScope, scope, ttl } = only<Unique>(full, ["key", "onConflict", "sharedScope", "scope", "ttl"], "unique");
    return {
      key: checkKey(key, "the unique key"),
      onConflict: optional(onConflict, checkText, "onConflict"),
      sharedScope: optional(sharedScope, checkName, "sharedScope"),
      scope: optional(scope, checkText, "scope"),
      periodMs: optional(ttl, millis, "ttl"),
    };
  }
  if (throttle !== undefined) {
    const { key, period } = only(throttle, ["key", "period"], "throttle");
    return { mode: "throttle", key: checkKey(key, "the throttle key"), periodMs: millis(period, "period") };
  }
  if (debounce !== undefined) {
    const { key, wait, maxWait } = only(debounce, ["key", "wait", "maxWait"], "debounce");
    const maxMs = optional(maxWait, millis, "maxWait");
    return { mode: "debounce", key: checkKey(key, "the debounce key"), periodMs: millis(wait, "wait"), maxMs };
  }
  return optional(keepLatest, (key, what) => ({ mode: "keep-latest", key: checkKey(key, what) }), "keepLatest");
}

const alphabet = Buffer.from("0123456789ABCDEFGHJKMNPQRSTVWXYZ");
const digits = new Uint8Array(26);
const text = Buffer.alloc(26);
let digitsTime = 0;

/** Returns a new job ID, a ULID. The IDs of one millisecond increase. */
export function newId(): string {
  const time = Date.now();
  if (time !== digitsTime) {
    digitsTime = time;
    randomFillSync(digits, 10);
    for (let i = 9, n = time; i >= 0; i--, n = Math.floor(n / 32)) digits[i] = n % 32;
  } else {
    let i = 25;
    while (++digits[i]! % 32 === 0 && i > 10) i--;
  }
  for (let i = 0; i < 26; i++) text[i] = alphabet[digits[i]! % 32]!;
  return text.toString("latin1");
}
