// The timeout of a try is short, so that a frozen node holds up no result. But on a slow uplink, or one
// that many uploads share, every try of a large request would time out. So once such requests have done
// nothing else for a while, they get more time, for as long as they need it.
import { now } from "../duration";

const largeRequest = 32 << 10;
const slowAfter = 10_000; // outlasts a failover
const slowAfterTimeouts = 8; // a proxy hardly chooses one frozen node so often in a row
/** The kernel goes on sending what an abandoned try has written, so each one delays the next. */
const allowanceStep = 10_000;
const maxAllowance = 120_000; // a node waits no longer for the body of a request
const quickTry = 250; // ends the allowance
const slowTry = 2000; // renews it
const allowanceLasts = 60_000;
const fullTry = 5000;

/** What a worker has learned about the time that its large requests need. */
export class Uplink {
  /** In a row. */
  #timeouts = 0;
  /** When the first of them began. */
  #stalledSince = 0;
  #stalledSize = 0;
  #allowance = 0;
  #slowUntil = -Infinity;

  /** Makes a try of `size` bytes. `send` gets its timeout, which is at least `usual`. */
  async measure<T>(size: number, usual: number, send: (timeout: number) => Promise<T>): Promise<T> {
    if (size < largeRequest) return send(usual);
    const began = now();
    const timeout = Math.max(usual, this.#leastTimeout());
    try {
      const response = await send(timeout);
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

  #leastTimeout(): number {
    if (now() < this.#slowUntil) return this.#allowance;
    return this.#timeouts >= slowAfterTimeouts ? fullTry : 0; // short tries would only fill the link further
  }

  #noteTimeout(size: number, began: number): void {
    if (this.#timeouts === 0) [this.#stalledSince, this.#stalledSize] = [began, size];
    this.#timeouts++;
    if (this.#timeouts < slowAfterTimeouts || now() - this.#stalledSince < slowAfter) return;
    this.#allowance = Math.min(this.#timeouts * allowanceStep, maxAllowance);
    this.#slowUntil = now() + allowanceLasts;
  }

  #noteAnswer(size: number, began: number): void {
    if (this.#timeouts > 0 && size < this.#stalledSize / 2) return; // it says little about much larger requests
    this.#timeouts = 0;
    const took = now() - began;
    if (took < quickTry) this.#slowUntil = -Infinity;
    else if (took > slowTry && began < this.#slowUntil) this.#slowUntil = now() + allowanceLasts;
  }
}
