// The timeout of a try is short, so that a frozen node holds up no result. But on a slow uplink, or one
// that many uploads share, every try of a large request would time out. So once such requests have done
// nothing else for a while, they get more time, for as long as they need it.
//
// Such a stall can also mean that requests are being lost. So a try gets only as much time as the
// stall has lasted, and is abandoned if another one shows that the link is fast.
import { now } from "../duration";

const largeRequest = 32 << 10;
const slowAfter = 10_000; // outlasts a failover
const slowAfterTimeouts = 8; // a proxy hardly chooses one frozen node so often in a row
const maxAllowance = 120_000; // a node waits no longer for the body of a request
const quickTry = 250; // ends the allowance
const slowTry = 2000; // renews it
const allowanceLasts = 60_000;
const warnEvery = 60_000;
const headroom = 4; // a renewed allowance is at most this many times what the try has needed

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
  #nextWarning = 0;
  readonly #longTries = new Set<AbortController>();

  /** `fullTry` is the longest timeout without an allowance. */
  constructor(readonly fullTry: number) {}

  /** Makes a try of `size` bytes. `send` gets its timeout, which is from `usual` to `most`. */
  async measure<T>(size: number, usual: number, send: Send<T>, most = maxAllowance): Promise<T> {
    if (size < largeRequest) return send(usual);
    const began = now();
    const timeout = Math.max(usual, Math.min(this.#leastTimeout(), most));
    try {
      const response = await (timeout < slowAfter ? send(timeout) : this.#sendLong(timeout, send));
      this.#noteAnswer(size, began);
      return response;
    } catch (error) {
      const timedOut = now() - began > timeout * 0.99; // a timer can fire a little early
      if (timedOut) this.#noteTimeout(size, began);
      else this.#noteAnswer(size, began);
      throw error;
    }
  }

  /** Whether a request of that size currently gets more time. */
  isTooSlowFor(size: number): boolean {
    return size >= largeRequest && now() < this.#slowUntil;
  }

  /** Whether the user should now learn that a request of that size keeps timing out. */
  isWarningDue(size: number): boolean {
    if (!this.isTooSlowFor(size) || now() < this.#nextWarning) return false;
    this.#nextWarning = now() + warnEvery;
    return true;
  }

  /** Learns of any request that a node leaves unanswered. If that is small, the link is not to blame. */
  silent(size: number): void {
    if (size < largeRequest) this.#timeouts = 0;
  }

  #leastTimeout(): number {
    if (now() < this.#slowUntil) return this.#allowance;
    return this.#timeouts >= slowAfterTimeouts ? this.fullTry : 0; // short tries would only fill the link further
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
    if (this.#timeouts === 0) [this.#stalledSince, this.#stalledSize] = [began, size];
    this.#timeouts++;
    let allowance = now() - this.#stalledSince;
    if (began < this.#slowUntil) allowance = Math.max(allowance, this.#allowance);
    else if (this.#timeouts < slowAfterTimeouts || allowance < slowAfter) return;
    this.#allowance = Math.min(allowance, maxAllowance);
    this.#slowUntil = now() + allowanceLasts;
  }

  #noteAnswer(size: number, began: number): void {
    const took = now() - began;
    // What the stalled request would have taken at this speed.
    const projected = took * Math.max(this.#stalledSize / size, 1);
    if (projected < (this.#timeouts >= slowAfterTimeouts ? slowTry : quickTry)) {
      this.#slowUntil = -Infinity;
      for (const controller of this.#longTries) controller.abort();
    } else if (this.#timeouts > 0 && size < this.#stalledSize / 2) {
      return; // it says little about much larger requests
    } else if (took > slowTry && began < this.#slowUntil) {
      this.#allowance = Math.min(this.#allowance, Math.max(headroom * projected, slowAfter));
      this.#slowUntil = now() + allowanceLasts;
    }
    this.#timeouts = 0;
  }
}
