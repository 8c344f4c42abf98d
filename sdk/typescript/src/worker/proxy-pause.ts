// A proxy's rate limit may count the requests that it denies, so fast retries would keep it exceeded forever.
import { now } from "../duration";
import type { FanfoldError } from "../errors";

const outageAfter = 500; // the errors of one bad backend add no pause
/** It is short, because a proxied worker has just 10 s to reconnect, and other clients may be exceeding the limit. */
const outagePause = 300;
/** This soon after other errors, the workers' own retries have probably exceeded the limit. */
const selfInflictedWithin = 30_000;
const throttledPause = 2000; // they then send fewer requests than when they are connected
const throttledFor = 10_000; // beyond a welcome, because the limit may have had room for just one request
const lockoutAfter = 15_000; // if the cluster is running, a default lease has ended by then
const lockoutPause = 3000;

/** Spaces a worker's tries to reconnect through a proxy. */
export class ProxyPause {
  /** Of the last failed try without a response 429. */
  #otherErrorAt = -Infinity;
  #throttledUntil = -Infinity;

  /** Returns what to add to the pause after a failed try, `outage` ms into an outage. */
  after({ proxyStatus = 0 }: FanfoldError, outage: number): number {
    if (proxyStatus === 429) return this.#atRateLimit(outage);
    this.#otherErrorAt = now();
    const isDown = [502, 503, 504].includes(proxyStatus);
    return isDown && outage >= outageAfter ? outagePause : 0;
  }

  #atRateLimit(outage: number): number {
    const selfInflicted = now() - this.#otherErrorAt < selfInflictedWithin;
    if (outage >= outageAfter && selfInflicted) this.#throttledUntil = now() + throttledFor;
    if (outage >= lockoutAfter) return lockoutPause;
    if (now() < this.#throttledUntil) return throttledPause;
    return outage >= outageAfter ? outagePause : 0;
  }
}
