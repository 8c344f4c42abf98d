// A worker has two threads. Handlers run in the application's (worker.ts). The session with the
// leader runs in its own (thread.ts), so a handler that blocks the event loop keeps its lease. This
// file defines what passes between them.
import { now } from "../duration";
import type { StopKind } from "../errors";
import type { Assignment, Failure, Hello } from "../wire/messages";
import type { Target } from "../wire/target";

export interface Setup {
  target: Target;
  /** The CAs that the application's thread trusts, if the target uses TLS. */
  authorities: string[] | undefined;
  hello: Hello;
  maxPrefetch: number;
  memory: SharedArrayBuffer;
}

/** The worker's own number for an attempt. */
export type Ticket = number;

/** A string is the JSON of a result. */
export type Outcome = string | { failure: Failure } | { release: true; leaseLost: boolean; unstarted?: true };

/** The outcome of an attempt whose handler was not called. */
export const unstarted: Outcome = { release: true, leaseLost: false, unstarted: true };

export type FromSession =
  | ["tasks", Ticket[], Assignment[]]
  // With the last element, the leader considers the attempt's slot free.
  | ["stop", Ticket, StopKind, message: string, revoked: boolean]
  | ["acknowledged", Ticket, accepted: boolean, dead: boolean]
  | ["connected"]
  // The cluster or a proxy has turned the worker away. The session keeps trying.
  | ["rejected", code: string, message: string]
  | ["warn", string]
  // The drain is over, and the session remains only to renew the leases of these attempts.
  | ["lingering", Ticket[]]
  | ["ended", error?: { code: string; message: string }];

export type ToSession =
  // `took` is the handler's duration, and `blocked` its synchronous beginning.
  | ["done", Ticket, Outcome, notify: boolean, took: number, blocked: number]
  | ["stuck", Ticket, Failure, notify: boolean]
  | ["progress", Ticket, done: number, total: number, note: string]
  | ["log", Ticket, time: number, text: string, dropped: number]
  | ["close", drain: number];

/** The limit on a worker's slots, including prefetch. */
export const maxSlots = 10_000;

const cells = 1 << 15; // well above maxSlots
const maxLogBacklog = 8 << 20;

/** What the threads must agree on while one of them is busy. */
export class Shared {
  readonly #leaseUntil: BigInt64Array;
  readonly #logBacklog: Int32Array;
  /** The tickets of the attempts that have not started, each at its remainder. */
  readonly #unstarted: Int32Array;

  constructor(readonly memory = new SharedArrayBuffer(12 + 4 * cells)) {
    this.#leaseUntil = new BigInt64Array(memory, 0, 1);
    this.#logBacklog = new Int32Array(memory, 8, 1);
    this.#unstarted = new Int32Array(memory, 12, cells);
  }

  /** Marks an attempt as unstarted. It fails if another ticket occupies the cell. */
  offer(ticket: Ticket): boolean {
    return Atomics.compareExchange(this.#unstarted, ticket % cells, 0, ticket) === 0;
  }

  /** Takes an unstarted attempt, either to run it or to release it. Only one caller succeeds. */
  claim(ticket: Ticket): boolean {
    return Atomics.compareExchange(this.#unstarted, ticket % cells, ticket, 0) === ticket;
  }

  /** The earliest time at which the leader may give this worker's tasks to others. */
  get leaseUntil(): number {
    return Number(Atomics.load(this.#leaseUntil, 0));
  }

  set leaseUntil(time: number) {
    Atomics.store(this.#leaseUntil, 0, BigInt(Math.floor(time)));
  }

  get leaseOver(): boolean {
    return now() >= this.leaseUntil;
  }

  /** Counts a log line on its way to the session. It fails if the session is too far behind. */
  sendLog(text: string): boolean {
    if (Atomics.load(this.#logBacklog, 0) > maxLogBacklog) return false;
    Atomics.add(this.#logBacklog, 0, text.length + 64);
    return true;
  }

  receiveLog(text: string): void {
    Atomics.sub(this.#logBacklog, 0, text.length + 64);
  }
}

/** How long `close` waits for the leader's answers after the drain. */
export const answerTimeout = 2000;
