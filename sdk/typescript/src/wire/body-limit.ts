// A proxy's backends can have different body limits, so one response 413 proves little. But most
// proxies have one limit. Repeats then only occupy the link, and a proxy may block a client that causes
// many errors. So all requests share a few repeats, unless their size has passed before.
import { setTimeout as sleep } from "node:timers/promises";
import { now } from "../duration";
import { FanfoldError } from "../errors";

const sharedRepeats = 3;
const period = 60_000;
const repeatWindow = 1000; // for shared repeats, from a request's first try
const triesOfKnownSize = 12;
const lastPause = 200; // before a request gives up, it waits to see whether others pass

export function isOverBodyLimit(error: unknown): boolean {
  return error instanceof FanfoldError && error.proxyStatus === 413;
}

export class BodyLimit {
  #largestPassed = 0;
  #repeatsLeft = 0;
  #refillAt = -Infinity;

  /** Calls `send`, and repeats it while a proxy may be wrong to find its `size` too large. */
  async confirm<T>(size: number, send: () => Promise<T>): Promise<T> {
    const began = now();
    for (let tries = 1; ; tries++) {
      try {
        const response = await send();
        this.#largestPassed = Math.max(this.#largestPassed, size);
        if (tries > 1) this.#repeatsLeft = sharedRepeats; // the limits do differ
        return response;
      } catch (error) {
        if (!isOverBodyLimit(error) || !(await this.#awaitRepeat(size, tries, began))) throw error;
      }
    }
  }

  /** Returns whether a request that was rejected this often gets another try. */
  async #awaitRepeat(size: number, tries: number, began: number): Promise<boolean> {
    if (tries >= triesOfKnownSize) {
      this.#largestPassed = 0; // the limit has been lowered
      return false;
    }
    if (this.#mayRepeat(size, began)) return true;
    await sleep(lastPause);
    return this.#mayRepeat(size, began);
  }

  #mayRepeat(size: number, began: number): boolean {
    return size <= this.#largestPassed || (now() - began < repeatWindow && this.#takeRepeat());
  }

  #takeRepeat(): boolean {
    if (now() > this.#refillAt) {
      this.#repeatsLeft = sharedRepeats;
      this.#refillAt = now() + period;
    }
    this.#repeatsLeft--;
    return this.#repeatsLeft >= 0;
  }
}
