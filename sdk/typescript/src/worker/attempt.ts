import { AsyncLocalStorage } from "node:async_hooks";
import { format } from "node:util";
import { now } from "../duration";
import type { Stopped } from "../errors";
import { clip } from "../values";
import { type Assignment, Fence, Task } from "../wire/messages";
import type { Context } from "./context";
import type { Shared, Ticket, ToSession } from "./protocol";

const progressInterval = 100;

export interface Host {
  shared: Shared;
  post(message: ToSession): void;
}

/** The attempt whose handler has started the current code. That code may outlive the attempt. */
export const currentAttempt = new AsyncLocalStorage<Attempt>();

/** One run of a handler, and its context. What most handlers never use is created on demand. */
export class Attempt implements Context {
  readonly job: string;
  readonly task: string;
  readonly queue: string;
  readonly attempt: number;
  readonly lastAttempt: boolean | undefined;
  input: unknown;
  readonly #host: Host;
  readonly #ticket: Ticket;
  readonly #assignment: Assignment;
  #controller: AbortController | undefined;
  #stopped: Stopped | undefined;
  #ended = false;
  #progress: ToSession | undefined;
  #nextProgress = 0;
  #droppedLines = 0;

  constructor(host: Host, ticket: Ticket, assignment: Assignment) {
    this.job = assignment.job;
    this.task = assignment.kind;
    this.queue = assignment.queue;
    this.attempt = assignment.attempt;
    this.#host = host;
    this.#ticket = ticket;
    this.#assignment = assignment;
    this.lastAttempt = assignment.maxAttempts > 0 ? assignment.attempt >= assignment.maxAttempts : undefined;
    for (const [name, getter] of getters) Object.defineProperty(this, name, getter);
  }

  /** A logged context shows neither the job's data nor the fencing token, which JSON cannot hold. */
  toJSON(): object {
    return { job: this.job, task: this.task, queue: this.queue, attempt: this.attempt };
  }

  // These are static, so that handlers do not find them on their context.

  /** Aborts the signal. The first reason stays. */
  static stop(attempt: Attempt, reason: Stopped): void {
    attempt.#stopped ??= reason;
    attempt.#controller?.abort(attempt.#stopped);
  }

  /** Marks the handler as finished, and returns why it was told to stop, if it was. */
  static end(attempt: Attempt): Stopped | undefined {
    attempt.#ended = true;
    return attempt.#stopped;
  }

  static hasEnded(attempt: Attempt): boolean {
    return attempt.#ended;
  }

  /** Returns why the handler was told to stop. The caller throws that, so it counts as a use of the signal. */
  static stopReason(attempt: Attempt): Stopped | undefined {
    return attempt.#stopped && (attempt.signal.reason as Stopped);
  }

  /** Reports whether the handler has asked for its signal. */
  static hasSignal(attempt: Attempt): boolean {
    return attempt.#controller !== undefined;
  }

  get key(): string {
    const { job, step, task, undone } = this.#assignment;
    return `${job}/${step}/${Task.decode(Buffer.from(task, "latin1")).shard}${undone > 0 ? `/${undone}` : ""}`;
  }

  get fence(): bigint {
    const { index, pos } = Fence.decode(Buffer.from(this.#assignment.fence, "latin1"));
    return (index << 20n) | pos;
  }

  get headers(): Record<string, string> {
    return Object.fromEntries(this.#assignment.headers.map(({ key, value }) => [key, value]));
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#stopped) this.#controller.abort(this.#stopped);
    return this.#controller.signal;
  }

  readonly progress = (done: number, total = 0, note = ""): void => {
    const whole = (n: number): number => Math.min(Math.max(Math.round(n), 0), Number.MAX_SAFE_INTEGER) || 0;
    if (typeof done !== "number" || typeof total !== "number") throw new TypeError("progress takes (done, total, note): two numbers and a text");
    const waiting = this.#progress !== undefined;
    this.#progress = ["progress", this.#ticket, whole(done), whole(total), clip(String(note), 255)];
    // A timer alone would not fire while the handler blocks the event loop.
    if (now() >= this.#nextProgress) this.#sendProgress();
    else if (!waiting) setTimeout(() => this.#sendProgress(), progressInterval).unref();
  };

  #sendProgress(): void {
    if (this.#progress && !this.#ended) this.#host.post(this.#progress);
    this.#progress = undefined;
    this.#nextProgress = now() + progressInterval;
  }

  readonly log = (...values: unknown[]): void => {
    if (this.#ended) return;
    const text = clip(format(...values), 4 << 10);
    if (!this.#host.shared.sendLog(text)) {
      this.#droppedLines++;
      return;
    }
    this.#host.post(["log", this.#ticket, Date.now(), text, this.#droppedLines]);
    this.#droppedLines = 0;
  };
}

/** Each context has these as its own properties, because a copy omits those of the prototype. */
const getters = Object.entries(Object.getOwnPropertyDescriptors(Attempt.prototype))
  .filter(([, descriptor]) => "get" in descriptor)
  .map(([name, descriptor]): [string, PropertyDescriptor] => [name, { ...descriptor, enumerable: true }]);
