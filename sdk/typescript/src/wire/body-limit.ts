// A load balancer's backends may differ in their body limits, so one response 413 proves little. But
// most proxies have one limit. So the repeats are few and brief: they occupy the link, heartbeats wait
// behind them, and a proxy may block a client that causes many errors.
import { setTimeout as sleep } from "node:timers/promises";
import { now } from "../duration";
import { FanfoldError } from "../errors";

const maxTries = 3;
const repeatWindow = 1000;
const maxTriesIfMixed = 12;
const lastPause = 200; // before it gives up, a request waits for the repeats of the others

export function isOverBodyLimit(error: unknown): boolean {
  return error instanceof FanfoldError && error.proxyStatus === 413;
}

export class BodyLimit {
  /** A repeat has passed. */
  #mixed = false;

  /** Calls `send`, and repeats it after a 413, so that another backend may accept it. */
  async confirm<T>(send: () => Promise<T>): Promise<T> {
    const deadline = now() + repeatWindow;
    for (let tries = 1; ; tries++) {
      try {
        const response = await send();
        if (tries > 1) this.#mixed = true;
        return response;
      } catch (error) {
        if (!isOverBodyLimit(error) || !(await this.#awaitRepeat(tries, deadline))) throw error;
      }
    }
  }

  /** Returns whether a request that was rejected this often gets another try. */
  async #awaitRepeat(tries: number, deadline: number): Promise<boolean> {
    if (tries === maxTriesIfMixed) {
      this.#mixed = false;
      return false;
    }
    if (this.#mixed || (tries < maxTries && now() < deadline)) return true;
    await sleep(lastPause);
    return this.#mixed;
  }
}
