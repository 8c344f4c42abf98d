// The timeout of a try is short, so that a frozen node holds up no result. But on a slow uplink, or one
// that many uploads share, every try of a large request would time out. So once such requests have done
// nothing else for a while, they get more time, for as long as they need it.
//
// Such a stall can also mean that requests are being lost. So each new try gets twice the time of the one
// before, and the first ones soon test the route again. If one then passes without need for more time,
// those that still wait are abandoned.
import { now } from "../duration";

const largeRequest = 32 << 10;
const slowAfter = 10_000; // outlasts a failover
const slowAfterTimeouts = 8; // a proxy hardly chooses one frozen node so often in a row
/** The kernel goes on sending what an abandoned try has written, so few tries may be that short. */
const minAllowance = 10_000;
const maxAllowance = 120_000; // a node waits no longer for the body of a request
const quickTry = 250; // ends the allowance
const slowTry = 2000; // renews it
const allowanceLasts = 60_000;

/** Makes a try with that timeout. If it gets a signal, that can end it sooner. */
type Send<T> = (timeout: number, abandoned?: AbortSignal) => Promise<T>;

/** What a worker has learned about the time that its large requests need. */
export class Uplink {
  /** In a row. */
  #timeouts = 0;
  /** When the first of them began. */
  #stalledSince = 0;
  #stalledSize = 0;
  #allowance = 0;
  #slowUntil = -Infinity;
  readonly #longTries = new Set<AbortController>();

  /** `fullTry` is the longest timeout without an allowance. */
  constructor(readonly fullTry: number) {}

  /** Makes a try of `size` bytes. `send` gets its timeout, which is at least `usual`. */
  async measure<T>(size: number, usual: number, send: Send<T>): Promise<T> {
    if (size < largeRequest) return send(usual);
    const began = now();
    const timeout = Math.max(usual, this.#begin());
    try {
      const response = await (timeout < minAllowance ? send(timeout) : this.#sendLong(timeout, send));
      this.#noteAnswer(size, began);
      return response;
    } catch (error) {
      const timedOut = now() - began > timeout * 0.99; // a timer can fire a little early
      if (timedOut) this.#noteTimeout(size, began);
      else this.#noteAnswer(size, began);
      throw error;
    }
  }

  /** Learns of any request that a node leaves unanswered. If that is small, the link is not to blame. */
  silent(size: number): void {
    if (size < largeRequest) this.#timeouts = 0;
  }

  /** Returns the least timeout for a new try. */
  #begin(): number {
    // Short tries would only fill the link further.
    if (now() >= this.#slowUntil) return this.#timeouts >= slowAfterTimeouts ? this.fullTry : 0;
    if (this.#timeouts > 0) this.#allowance = Math.min(2 * this.#allowance, maxAllowance);
    this.#allowance = Math.max(this.#allowance, minAllowance);
    return this.#allowance;
  }

  async #sendLong<T>(timeout: number, send: Send<T>): Promise<T> {
    const controller = new AbortController();
    this.#longTries.add(controller);
    try {
      return await send(timeout, controller.signal);
    } finally {
      this.#longTries.delete(controller);
    }
  }

  #noteTimeout(size: number, began: number): void {
    if (this.#timeouts === 0) {
      [this.#stalledSince, this.#stalledSize] = [began, size];
      if (began > this.#slowUntil) this.#allowance = 0;
    }
    this.#timeouts++;
    if (this.#timeouts < slowAfterTimeouts || now() - this.#stalledSince < slowAfter) return;
    this.#slowUntil = now() + allowanceLasts;
  }

  #noteAnswer(size: number, began: number): void {
    if (this.#timeouts > 0 && size < this.#stalledSize / 2) return; // it says little about much larger requests
    const took = now() - began;
    const wereLost = this.#timeouts >= slowAfterTimeouts && took < slowTry;
    this.#timeouts = 0;
    if (wereLost) for (const controller of this.#longTries) controller.abort();
    if (wereLost || took < quickTry) this.#slowUntil = -Infinity;
    else if (took > slowTry && began < this.#slowUntil) this.#slowUntil = now() + allowanceLasts;
  }
}
