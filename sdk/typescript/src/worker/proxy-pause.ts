// A proxy's rate limit may count the requests that it denies, so fast retries would keep it exceeded forever.
import { now } from "../duration";
import type { FanfoldError } from "../errors";

const outageAfter = 500; // the errors of one bad backend add no pause
/** It is short, because a proxied worker has just 10 s to reconnect, and other clients may be exceeding the limit. */
const outagePause = 300;
/** If the first 429 in a while follows this many other errors in one outage, the workers' retries have caused it. */
const ownRetries = 3;
const aWhile = 60_000;
const throttledPause = 2000; // they then send fewer requests than when they are connected
const throttledFor = 30_000; // beyond a welcome, because the limit may have had room for just one request
const lockoutAfter = 15_000; // if the cluster is running, a default lease has ended by then
const lockoutPause = 3000;

/** Spaces a worker's tries to reconnect through a proxy. */
export class ProxyPause {
  /** Failed tries without a response 429, since the last welcome. */
  #otherErrors = 0;
  /** Of the last response 429. */
  #limitedAt = -Infinity;
  #throttledUntil = -Infinity;

  welcomed(): void {
    this.#otherErrors = 0;
  }

  /** Returns what to add to the pause after a failed try, `outage` ms into an outage. */
  after({ proxyStatus = 0 }: FanfoldError, outage: number): number {
    if (proxyStatus === 429) return this.#atRateLimit(outage);
    this.#otherErrors++;
    const isDown = [502, 503, 504].includes(proxyStatus);
    return isDown && outage >= outageAfter ? outagePause : 0;
  }

  #atRateLimit(outage: number): number {
    const selfInflicted = this.#otherErrors >= ownRetries && now() - this.#limitedAt > aWhile;
    if (selfInflicted) this.#throttledUntil = now() + throttledFor;
    this.#limitedAt = now();
    if (outage >= lockoutAfter) return lockoutPause;
    if (now() < this.#throttledUntil) return throttledPause;
    return outage >= outageAfter ? outagePause : 0;
  }
}
