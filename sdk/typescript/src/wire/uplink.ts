// The timeout of a try is short, so that a frozen node holds up no result. But on a slow uplink, or one
// that many uploads share, every try of a large request would time out. So once such requests have done
// nothing else for a while, they get more time, for as long as they need it.
//
// Such a stall can also mean that requests are being lost. A long try would then miss the route's recovery,
// and its task could time out and run again. So only a probe can grant that time: a padded request that
// changes nothing must get a late answer. A long try is abandoned if a probe or another try shows that it
// should have passed.
import { randomBytes } from "node:crypto";
import { now } from "../duration";
import { maxInline } from "../values";

export const largeRequest = 32 << 10;
/** The timeout of a try that may reach a frozen node, and is repeated at once. */
export const shortTry = 1000;
/** So many of those hardly fail in a row, unless the link is too slow for them. */
export const shortTries = 3;
const slowAfter = 10_000; // outlasts a failover
const slowAfterTimeouts = 8; // a proxy hardly chooses one frozen node so often in a row
const maxAllowance = 120_000; // a node waits no longer for the body of a request
const slowTry = 2000; // a quicker try ends the allowance, and a slower one renews it
const allowanceLasts = 60_000;
const headroom = 4; // an allowance is this many times what a request has needed
const slowProbe = 3000; // longer than the round trips of a new connection to a distant node
const probeTimeout = 60_000;
const probePause = 5000;
const probeTick = 1000; // at which a long try checks whether a probe is due
const lostAfter = 2; // times what the try needs at the speed of a probe
// The first size passes a full link soon, and the last is below the usual body limit.
const probeSizes = [largeRequest, 128 << 10, 512 << 10];
const suspectFor = 30_000;
const whitespace = " \t\r\n";

/** Sends a probe, and fails unless a node answers it. */
type SendProbe = (padding: string, timeout: number) => Promise<unknown>;

/** Makes a try with that timeout. If it gets a signal, that can end it sooner. */
type Send<T> = (timeout: number, abandoned?: AbortSignal) => Promise<T>;

/** What a worker has learned about the time that its large requests need. */
export class Uplink {
  /** At the speed of the latest large request that passed, a short try is enough for a chunk. */
  isFast = false;
  /** In a row. */
  #timeouts = 0;
  /** When the first of them began. */
  #stalledSince = 0;
  #stalledSize = 0;
  /** It is 0 unless a probe has granted it. */
  #allowance = 0;
  #slowUntil = -Infinity;
  /** In a stall. */
  #nextProbe = 0;
  /** When the latest probe during a long try was sent. */
  #probeSent = -Infinity;
  /** The latest probe that was answered. */
  #latestProbe = { began: -Infinity, took: 0 };
  /** When a small request last went unanswered. */
  #smallLost = -Infinity;
  readonly #longTries = new Set<AbortController>();

  /** `fullTry` is the longest timeout without an allowance. */
  constructor(readonly fullTry: number, readonly sendProbe: SendProbe) {}

  /** Makes a try of `size` bytes. `send` gets its timeout, which is from `usual` to `most`. */
  async measure<T>(size: number, usual: number, send: Send<T>, most = maxAllowance): Promise<T> {
    if (size < largeRequest) return send(usual);
    const began = now();
    const timeout = Math.max(usual, Math.min(this.#leastTimeout(), most));
    try {
      const response = await (timeout < slowAfter ? send(timeout) : this.#sendLong(size, timeout, send));
      this.#noteAnswer(size, began);
      this.isFast = (now() - began) * Math.max(maxInline / size, 1) < shortTry;
      return response;
    } catch (error) {
      const timedOut = now() - began > timeout * 0.99; // a timer can fire a little early
      if (timedOut) this.#noteTimeout(size, began);
      else this.#noteAnswer(size, began);
      throw error;
    }
  }

  /** Whether a request of that size currently stalls or needs more time. */
  isTooSlowFor(size: number): boolean {
    return size >= largeRequest && now() < this.#slowUntil;
  }

  /** Whether large requests keep timing out or need more time, so that a short try would only fill the link. */
  get isStalled(): boolean {
    return this.#leastTimeout() > 0;
  }

  /** Learns of any request that a node leaves unanswered. If that is small, the link is not to blame. */
  silent(size: number): void {
    if (size >= largeRequest) return;
    this.#timeouts = 0;
    this.#smallLost = now();
  }

  /** Whether a node has seemed frozen lately. A proxy may keep choosing it. */
  get suspectsNode(): boolean {
    return now() < this.#smallLost + suspectFor;
  }

  #leastTimeout(): number {
    if (this.#allowance > 0 && now() < this.#slowUntil) return this.#allowance;
    return this.#timeouts >= slowAfterTimeouts ? this.fullTry : 0; // short tries would only fill the link further
  }

  async #sendLong<T>(size: number, timeout: number, send: Send<T>): Promise<T> {
    const controller = new AbortController();
    this.#longTries.add(controller);
    const began = now();
    let deadline = Infinity;
    const probing = setInterval(() => {
      this.#probeIfDue();
      deadline = Math.min(deadline, this.#deadlineOf(size, began));
      if (now() >= Math.max(deadline, began + this.fullTry)) this.#endAllowance();
    }, probeTick);
    try {
      return await send(timeout, controller.signal);
    } finally {
      clearInterval(probing);
      this.#longTries.delete(controller);
    }
  }

  #noteTimeout(size: number, began: number): void {
    if (this.#timeouts === 0) [this.#stalledSince, this.#stalledSize] = [began, size];
    this.#timeouts++;
    const age = now() - this.#stalledSince;
    const wasSlow = began < this.#slowUntil;
    this.#allowance = wasSlow && this.#allowance > 0 ? Math.min(Math.max(this.#allowance, age), maxAllowance) : 0;
    const stalled = this.#timeouts >= slowAfterTimeouts;
    if (wasSlow || (stalled && age >= slowAfter)) this.#slowUntil = now() + allowanceLasts;
    if (stalled && this.#allowance === 0 && now() >= this.#nextProbe) void this.#probeStall();
  }

  /** Sends ever larger probes, until one is late or as large as the stalled request. */
  async #probeStall(): Promise<void> {
    this.#nextProbe = now() + probeTimeout;
    for (const size of new Set(probeSizes.map((size) => Math.min(size, this.#stalledSize)))) {
      const took = await this.#probe(size);
      if (took === undefined) break;
      if (took < slowProbe) continue;
      this.#grant(this.#project(size, took));
      break;
    }
    this.#nextProbe = now() + probePause;
  }

  /** An earlier probe may still be waiting, because it can be lost with the try. */
  #probeIfDue(): void {
    if (now() < this.#probeSent + this.#latestProbe.took + probePause) return; // slow probes must not pile up
    this.#probeSent = now();
    void this.#probe(largeRequest);
  }

  /** When a try ends unless it is lost. Only a probe that began after the try can tell. */
  #deadlineOf(size: number, tryBegan: number): number {
    const { began, took } = this.#latestProbe;
    return began > tryBegan ? began + (lostAfter * took * size) / largeRequest : Infinity;
  }

  /** Returns the duration of one probe, unless no node has answered it. */
  async #probe(size: number): Promise<number | undefined> {
    // A tunnel would compress spaces.
    const padding = Array.from(randomBytes(size), (byte) => whitespace[byte % whitespace.length]).join("");
    const began = now();
    const took = await this.sendProbe(padding, probeTimeout).then(() => now() - began, () => undefined);
    if (took !== undefined && began >= this.#latestProbe.began) this.#latestProbe = { began, took };
    return took;
  }

  #grant(needed: number): void {
    if (this.#timeouts < slowAfterTimeouts) return; // the stall is over, or a node was to blame
    this.#allowance = Math.min(headroom * needed, maxAllowance);
    this.#slowUntil = now() + allowanceLasts;
  }

  #endAllowance(): void {
    this.#slowUntil = -Infinity;
    for (const controller of this.#longTries) controller.abort();
  }

  /** What the stalled request would have taken at the speed of another one. */
  #project(size: number, took: number): number {
    return took * Math.max(this.#stalledSize / size, 1);
  }

  #noteAnswer(size: number, began: number): void {
    const took = now() - began;
    const projected = this.#project(size, took);
    if (projected < slowTry) {
      this.#endAllowance();
    } else if (this.#timeouts > 0 && size < this.#stalledSize / 2) {
      return; // it says little about much larger requests
    } else if (took > slowTry && began < this.#slowUntil) {
      this.#allowance = Math.min(this.#allowance, Math.max(headroom * projected, slowAfter));
      this.#slowUntil = now() + allowanceLasts;
    }
    this.#timeouts = 0;
  }
}
