import { inspect } from "node:util";
import { invalid } from "./errors";

/** Milliseconds, or a number with a unit, such as `"1.5s"`. */
export type Duration = number | `${number}${"ms" | "s" | "m" | "h" | "d"}`;

const units: Record<string, number> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const maxDuration = 100 * 365 * 86_400_000;
const maxTimer = 2 ** 31 - 1;

/** @internal Returns whole milliseconds. It rounds up, because zero often means "no limit". */
export function millis(duration: Duration, what: string): number {
  const parts = typeof duration === "string" ? /^(\d*\.?\d+)(ms|s|m|h|d)$/.exec(duration) : null;
  const ms = parts ? Number((Number(parts[1]) * units[parts[2]!]!).toPrecision(15)) : duration;
  if (typeof ms !== "number" || !(ms >= 0 && ms <= maxDuration)) {
    throw invalid(`${what} ${inspect(duration)} is not a duration: pass milliseconds, or a string such as "30s"`);
  }
  return Math.ceil(ms);
}

/** @internal Like millis, for a wait. One until a time in the past is none. */
export function waitMillis(duration: Duration, what: string): number {
  return typeof duration === "number" && duration < 0 ? 0 : millis(duration, what);
}

/** @internal Monotonic milliseconds. Unlike `performance.now`, all threads share their origin. */
export function now(): number {
  return process.uptime() * 1000;
}

/** @internal Returns a function that cancels the call. `setTimeout` fires at once beyond 24 days. */
export function after(ms: number, call: () => void, keepProcessAlive = true): () => void {
  let timer: NodeJS.Timeout;
  const wait = (left: number): void => {
    timer = left > maxTimer ? setTimeout(wait, maxTimer, left - maxTimer) : setTimeout(call, left);
    if (!keepProcessAlive) timer.unref();
  };
  wait(ms);
  return () => clearTimeout(timer);
}
