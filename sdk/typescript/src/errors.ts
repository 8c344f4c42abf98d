import { type Duration, waitMillis } from "./duration";

/** The base of the SDK's errors. `code` is stable; see docs/errors.md. */
export class FanfoldError extends Error {
  override name = "FanfoldError";
  /** With OVERLOADED and OVER_BUDGET: the milliseconds after which to try again. */
  retryAfter = 0;
  /** With OUTCOME_UNKNOWN from `add`: the `id` with which to repeat the call. */
  declare jobId?: string;
  /** @internal With NOT_LEADER: the leader's address. */
  leader = "";
  /** @internal A proxy has responded in place of a cluster that was reached before. */
  declare routeLost?: boolean;
  /** @internal The HTTP status of a response that a proxy has written. */
  declare proxyStatus?: number;

  constructor(readonly code: string, message: string, options?: ErrorOptions) {
    super(message, options);
  }
}

/** @internal */
export function invalid(message: string): FanfoldError {
  return new FanfoldError("INVALID", message);
}

/** The error that ended a job. */
export interface TaskError {
  /** The error's declared code, or else its name. */
  type: string;
  message: string;
  stack: string;
  step: string;
  /** The details of a declared error. */
  details?: unknown;
  /** If a child job failed this one: the type of the child's error. */
  cause?: string;
}

/** An awaited job has failed. */
export class JobFailed extends FanfoldError {
  override name = "JobFailed";

  constructor(readonly job: string, readonly error: TaskError) {
    super("JOB_FAILED", `job ${job} failed${error.step && ` in step ${error.step}`}: ${error.type}: ${error.message}`);
  }
}

/** An awaited job was canceled. */
export class JobCanceled extends FanfoldError {
  override name = "JobCanceled";

  constructor(readonly job: string, readonly reason: string) {
    super("JOB_CANCELED", `job ${job} was canceled${reason && `: ${reason}`}`);
  }
}

/** `addBulk` has failed. Both maps lead from the position of an input to a job's ID. */
export class BulkError extends FanfoldError {
  override name = "BulkError";

  constructor(
    cause: FanfoldError,
    /** The jobs that exist. */
    readonly created: ReadonlyMap<number, string>,
    /** The jobs that may exist. Add them again with these IDs. */
    readonly unknown: ReadonlyMap<number, string>,
  ) {
    const advice = "add those again with their IDs from this error's `unknown`";
    const maybe = unknown.size > 0 ? `, and ${unknown.size} more may exist: ${advice}` : "";
    super(cause.code, `${cause.message}; ${created.size} jobs were created${maybe}`, { cause });
    this.retryAfter = cause.retryAfter;
  }
}

/** Why a handler should stop. `canceled` includes a job that another step has failed. */
export type StopKind = "timeout" | "canceled" | "shutdown" | "lost";

/** The `reason` of a handler's signal. */
export class Stopped extends Error {
  override name = "Stopped";

  constructor(readonly kind: StopKind, message: string) {
    super(message);
  }
}

/** Throw it in a handler to fail the task without further attempts. */
export class Permanent extends Error {
  override name = "Permanent";
}

/**
 * Like Permanent, and states that the attempt was cleanly rejected and has changed nothing. At a
 * task's only attempt, that skips its compensation.
 */
export class NoEffect extends Permanent {
  override name = "NoEffect";
}

/** Throw it in a handler to fail the attempt, and to replace the backoff with `delay`. */
export class RetryAfter extends Error {
  override name = "RetryAfter";
  readonly delay: number;

  constructor(delay: Duration, message?: string, options?: ErrorOptions) {
    super(message, options);
    this.delay = waitMillis(delay, "delay");
  }
}

/** Throw it in a handler to run again after `delay`. It does not count as an attempt. */
export class Snooze extends RetryAfter {
  override name = "Snooze";
}

/** Like Snooze, but no task of this name starts for `delay` in the job's partition. */
export class RateLimited extends RetryAfter {
  override name = "RateLimited";
}
