// A proxy's backends can have different body limits, so one response 413 proves little. But most
// proxies have one limit. Repeats then only occupy the link, and a proxy may block a client that causes
// many errors. So all requests share a few repeats.
//
// A request that passes after one of at most its size was rejected shows that the limits do differ. Up to
// its size, repeats are then called checks, and continue until so many fail that the limit must have been
// lowered.
import { setTimeout as sleep } from "node:timers/promises";
import { now } from "../duration";
import { FanfoldError } from "../errors";

const sharedRepeats = 3;
const period = 60_000;
const repeatWindow = 1000; // for shared repeats, from a request's first try
const sharedChecks = 11;
const checkWait = 5000; // for the checks of other requests, which an outage can hold up
const checkWaitStep = 10;
const maxTries = 24;
const lastPause = 200; // before a request gives up, it waits to see whether others pass

export function isOverBodyLimit(error: unknown): boolean {
  return error instanceof FanfoldError && error.proxyStatus === 413;
}

export class BodyLimit {
  #smallestRejected = Infinity;
  /** Of the requests that show that the limits differ. */
  #largestPassed = 0;
  #repeatsLeft = 0;
  #refillAt = -Infinity;
  #checksRunning = 0;
  /** Sizes. They start over when a request passes that is as large as one of them. */
  #failedChecks: number[] = [];

  /** Calls `send`, and repeats it while a proxy may be wrong to find its `size` too large. */
  async confirm<T>(size: number, send: () => Promise<T>): Promise<T> {
    const began = now();
    for (let tries = 1, isCheck = false; ; tries++) {
      try {
        const response = await (isCheck ? this.#check(size, send) : send());
        if (size >= this.#smallestRejected) this.#largestPassed = Math.max(this.#largestPassed, size);
        if (size >= Math.min(...this.#failedChecks)) this.#failedChecks = [];
        if (tries > 1) this.#repeatsLeft = sharedRepeats; // the limits do differ
        return response;
      } catch (error) {
        if (!isOverBodyLimit(error)) throw error;
        this.#smallestRejected = Math.min(this.#smallestRejected, size);
        const lowered = isCheck && size > this.#largestPassed;
        if (lowered || !(await this.#awaitRepeat(size, tries, began))) throw error;
        isCheck = size <= this.#largestPassed;
        if (isCheck && !(await this.#awaitCheck(size))) throw error;
      }
    }
  }

  /** Begins a check, unless those of other requests show first that the limit was lowered. */
  async #awaitCheck(size: number): Promise<boolean> {
    const deadline = now() + checkWait;
    while (size <= this.#largestPassed) {
      if (this.#checksRunning + this.#failedChecks.length < sharedChecks || now() > deadline) {
        this.#checksRunning++;
        return true;
      }
      await sleep(checkWaitStep);
    }
    return false;
  }

  async #check<T>(size: number, send: () => Promise<T>): Promise<T> {
    try {
      return await send();
    } catch (error) {
      if (isOverBodyLimit(error)) this.#failedChecks.push(size);
      if (this.#failedChecks.length >= sharedChecks) [this.#largestPassed, this.#failedChecks] = [0, []];
      throw error;
    } finally {
      this.#checksRunning--;
    }
  }

  /** Returns whether a request that was rejected this often gets another try. */
  async #awaitRepeat(size: number, tries: number, began: number): Promise<boolean> {
    if (tries >= maxTries) {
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
