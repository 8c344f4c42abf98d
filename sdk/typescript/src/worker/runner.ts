// Runs handlers in the application's thread, each in a slot of its queue.
import { after, now } from "../duration";
import { NoEffect, type StopKind, Stopped } from "../errors";
import type { Handler } from "../task";
import { parse, stringify } from "../values";
import type { Assignment, Failure } from "../wire/messages";
import { Attempt, currentAttempt, type Host } from "./attempt";
import type { Context } from "./context";
import { failureOf } from "./failure";
import { type Outcome, type Ticket, unstarted } from "./protocol";

/** How long a handler may outlast its timeout before the attempt fails without it. */
const timeoutGrace = 10_000;

/** How long handlers may block the event loop before it gets a turn. */
const maxSlice = 5;

interface Lane {
  slots: number;
  /** Handlers that have ignored their timeout, and still run. */
  stuck: number;
  free: number;
  waiting: { ticket: Ticket; assignment: Assignment }[];
}

interface Running {
  attempt: Attempt;
  /** Undefined once the leader considers the slot free. */
  lane: Lane | undefined;
}

export interface RunnerHost extends Host {
  /** With `always`, the limit on warnings does not apply. */
  warn(message: string, always?: boolean): void;
  /** Is told of each result or error, and returns whether it wants the acknowledgment. */
  finished(ticket: Ticket, context: Context, value: unknown, failure?: Failure): boolean;
}

export class Runner {
  readonly #lanes = new Map<string, Lane>();
  readonly #running = new Map<Ticket, Running>();
  #slice = 0;

  constructor(readonly host: RunnerHost, readonly handlers: Map<string, Handler<unknown, unknown>>, slots: Map<string, number>) {
    for (const [queue, free] of slots) this.#lanes.set(queue, { slots: free, stuck: 0, free, waiting: [] });
  }

  add(tickets: Ticket[], assignments: Assignment[]): void {
    assignments.forEach((assignment, i) => this.#lanes.get(assignment.queue)!.waiting.push({ ticket: tickets[i]!, assignment }));
    this.#startAll();
  }

  stop(ticket: Ticket, kind: StopKind, message: string, revoked: boolean): void {
    const running = this.#running.get(ticket);
    if (!running) return;
    Attempt.stop(running.attempt, new Stopped(kind, message));
    // The leader sends another task for the slot, which must not wait for a handler that may never return.
    if (revoked) this.#vacate(running);
  }

  get stuck(): boolean {
    return [...this.#lanes.values()].some((lane) => lane.stuck >= lane.slots);
  }

  runs(ticket: Ticket): boolean {
    return this.#running.has(ticket);
  }

  /** Is called when the session has ended, or was rejected. */
  stopAll(): void {
    for (const lane of this.#lanes.values()) lane.waiting = [];
    for (const ticket of this.#running.keys()) this.stop(ticket, "shutdown", "the worker has stopped", false);
  }

  #startAll(): void {
    for (const lane of this.#lanes.values()) this.#start(lane);
  }

  #start(lane: Lane): void {
    const { shared } = this.host;
    while (lane.free > 0 && lane.waiting.length > 0 && this.#slice < maxSlice) {
      const { ticket, assignment } = lane.waiting.shift()!;
      if (!shared.claim(ticket)) continue; // the session has released it
      if (shared.leaseOver) this.host.post(["done", ticket, unstarted, false, 0, 0]);
      else void this.#run(lane, ticket, assignment);
    }
  }

  #vacate(running: Running): void {
    const { lane } = running;
    if (!lane) return;
    running.lane = undefined;
    lane.free++;
    this.#start(lane);
  }

  /** Without such a pause, I/O and the results of earlier handlers would wait for all later ones. */
  #countBlocked(ms: number): void {
    if (this.#slice >= maxSlice || (this.#slice += ms) < maxSlice) return;
    setImmediate(() => {
      this.#slice = 0;
      this.#startAll();
    });
  }

  async #run(lane: Lane, ticket: Ticket, assignment: Assignment): Promise<void> {
    const attempt = new Attempt(this.host, ticket, assignment);
    const running = { attempt, lane };
    lane.free--;
    this.#running.set(ticket, running);
    const { timeoutMs, hardTimeoutMs } = assignment;
    const watch = timeoutMs > 0 ? this.#watch(lane, ticket, attempt, timeoutMs) : undefined;
    // The leader revokes the attempt then, but it may be out of reach.
    const cancelHard = hardTimeoutMs > 0 ? after(hardTimeoutMs, () => Attempt.stop(attempt, timedOut(hardTimeoutMs)), false) : undefined;
    const started = now();
    const call = this.#call(assignment, attempt);
    const blocked = now() - started;
    this.#countBlocked(blocked);

    let value: unknown;
    let outcome: Outcome;
    let returned = false;
    try {
      value = await call;
      // A handler that knows its signal may have caught the abort, and skipped the rest of its work.
      const reason = Attempt.hasSignal(attempt) ? Attempt.stopReason(attempt) : undefined;
      if (reason && reason.kind !== "canceled") throw reason;
      returned = true;
      outcome = stringify(value, "the result");
    } catch (thrown) {
      value = thrown;
      outcome = { failure: returned ? invalidResult(thrown) : failureOf(thrown) };
    }
    const took = now() - started;
    watch?.cancel();
    cancelHard?.();
    const stopped = Attempt.end(attempt);
    if (watch?.stuck) {
      lane.stuck--;
      outcome = { failure: timeoutFailure((value = timedOut(timeoutMs))) };
    } else if (typeof outcome !== "string") {
      // The clock counts as well as the timer, which does not fire while the event loop is blocked.
      if (stopped && stopped.kind !== "timeout") outcome = { release: true, leaseLost: stopped.kind === "lost" };
      else if (stopped || (watch && took > timeoutMs)) outcome = { failure: afterTimeout(outcome.failure) };
    }
    const failure = typeof outcome !== "string" && "failure" in outcome ? outcome.failure : undefined;
    const counts = typeof outcome === "string" || (failure !== undefined && !failure.snooze && !failure.rateLimitedMs);
    const notify = counts && !watch?.stuck && this.host.finished(ticket, attempt, value, failure);
    this.host.post(["done", ticket, outcome, notify, took, blocked]);
    this.#running.delete(ticket);
    this.#vacate(running);
  }

  /** Never throws, so that a slot is not freed while its lane is starting handlers. */
  #call(assignment: Assignment, context: Attempt): unknown {
    try {
      context.input = decodeInput(assignment.input);
      assignment.input = "";
      return currentAttempt.run(context, this.handlers.get(assignment.kind)!, context.input, context);
    } catch (thrown) {
      return Promise.reject(thrown as Error);
    }
  }

  /** Signals the timeout, and fails the attempt if the handler ignores that. It keeps its slot. */
  #watch(lane: Lane, ticket: Ticket, attempt: Attempt, timeout: number): { stuck: boolean; cancel(): void } {
    const giveUp = (): void => {
      watch.stuck = true;
      lane.stuck++;
      this.host.warn(`task ${attempt.task} of job ${attempt.job} ignores its timeout, and keeps its slot until it returns`);
      const reason = timedOut(timeout);
      const failure = timeoutFailure(reason);
      this.host.post(["stuck", ticket, failure, this.host.finished(ticket, attempt, reason, failure)]);
    };
    const watch = {
      stuck: false,
      cancel: after(timeout, () => {
        watch.cancel = after(timeoutGrace, giveUp, false);
        Attempt.stop(attempt, timedOut(timeout));
      }, false),
    };
    return watch;
  }
}

/** The handler is not called, and every attempt would get the same input. */
function decodeInput(json: string): unknown {
  try {
    return parse(json);
  } catch (cause) {
    throw new NoEffect(`the input cannot be decoded: ${(cause as Error).message}`, { cause });
  }
}

/** A result that cannot be stored fails the task at once: another attempt would repeat its effects in vain. */
function invalidResult(error: unknown): Failure {
  return { error: { ...failureOf(error).error, type: "fanfold.InvalidResult" }, permanent: true };
}

function timedOut(timeout: number): Stopped {
  return new Stopped("timeout", `the attempt has exceeded its timeout of ${timeout} ms`);
}

function timeoutFailure(reason: Stopped): Failure {
  return { error: { type: "fanfold.Timeout", message: reason.message }, timeout: true };
}

/** Node.js wraps a signal's reason in an AbortError. Any other error keeps its type. */
function afterTimeout(failure: Failure): Failure {
  const aborted = failure.error?.type === "Stopped" || failure.error?.type === "AbortError";
  return { ...failure, error: { ...failure.error, ...(aborted && { type: "fanfold.Timeout" }) }, timeout: true };
}
