// Waits for any number of jobs on one stream, or with polls behind a proxy, through any outage.
import { now } from "../duration";
import type { FanfoldError } from "../errors";
import { asFanfoldError, isTransient } from "./connect";
import { AwaitJobsRequest, AwaitJobsResponse, type JobResult, PollJobsRequest } from "./messages";
import { type Nodes, tryTimeout } from "./nodes";
import type { Notes } from "./notes";
import { Stream } from "./stream";

const maxIds = 20_000; // in one request, which a proxy must accept
const pollWait = 250; // short, because a job that is awaited meanwhile joins only the next poll
const idleTimeout = 5000;
const askAgainAfter = 15_000;
const askAgainPerJob = 1; // added for each job, so that many waits do not load the leader

export type Listener = (outcome: JobResult | FanfoldError) => void;

export class Waiter {
  /** Why the cluster cannot be reached, while that is so. */
  outage: FanfoldError | undefined;
  readonly #listeners = new Map<string, Set<Listener>>();
  /** The listeners that give up if no node has ever been reached, and when they began. */
  readonly #impatient = new Map<Listener, number>();
  #running = false;
  #stream: Stream | undefined;
  #idle: NodeJS.Timeout | undefined;
  #askAgain: NodeJS.Timeout | undefined;
  #unsent: string[] = [];
  /** Waits that were given up. The node remembers them until the stream ends. */
  #abandoned = 0;

  constructor(readonly nodes: Nodes, readonly notes: Notes) {}

  /** Calls `listener` once, unless the returned function is called first. That function must be called in any case. */
  watch(id: string, listener: Listener, patient: boolean): () => void {
    if (!patient && this.nodes.failsFast) this.#impatient.set(listener, now());
    let listeners = this.#listeners.get(id);
    if (!listeners) {
      this.#listeners.set(id, (listeners = new Set()));
      if (this.#stream && this.#unsent.push(id) === 1) process.nextTick(() => this.#ask(this.#unsent));
    }
    listeners.add(listener);
    if (!this.#running) void this.#run();
    return () => {
      this.#impatient.delete(listener);
      if (!listeners.delete(listener) || listeners.size > 0 || this.#listeners.get(id) !== listeners) return;
      this.#listeners.delete(id);
      if (++this.#abandoned > maxIds) this.#stream?.close();
      this.#noteIdle();
    };
  }

  #ask(ids: string[]): void {
    this.#unsent = [];
    this.#stream?.keepProcessAlive(this.#listeners.size > 0);
    for (let i = 0; i < ids.length; i += maxIds) {
      void this.#stream?.send(AwaitJobsRequest.encode({ ids: ids.slice(i, i + maxIds), namespace: this.nodes.namespace }));
    }
  }

  /**
   * Asks for all jobs, now and from time to time. Keep-alive messages show only that the stream works,
   * so a lost message would go unnoticed. The node answers at once for a job that has finished.
   */
  #askForAll(): void {
    this.#ask([...this.#listeners.keys()]);
    this.#askAgain = setTimeout(() => this.#askForAll(), askAgainAfter + this.#listeners.size * askAgainPerJob).unref();
  }

  #noteIdle(): void {
    if (this.#listeners.size > 0) return;
    this.#stream?.keepProcessAlive(false);
    this.#idle?.refresh();
  }

  async #run(): Promise<void> {
    this.#running = true;
    for (let tries = 0; this.#listeners.size > 0; tries++) {
      let node = this.nodes.pick();
      try {
        const route = await this.nodes.survey(node, 10, tries);
        node = route.node;
        await (route.proxied ? this.#poll(node, tries) : this.#read(node));
      } catch (thrown) {
        if (this.#listeners.size === 0) break;
        const error = asFanfoldError(thrown);
        if (!isTransient(error.code) && !error.routeLost) {
          for (const id of [...this.#listeners.keys()]) this.#deliver(id, error);
          continue;
        }
        // A proxy's error must not be silent, because only its operator can fix it.
        if (error.routeLost) this.notes.log(`still waiting for jobs: ${error.message}`);
        if (!this.outage) tries = 0;
        this.outage = error;
        for (const [listener, started] of this.#impatient) {
          if (!this.nodes.unreachable(started)) break;
          listener(this.nodes.givenUp(error, false));
        }
        await this.nodes.backOff(node, error, tries);
      }
    }
    this.outage = undefined;
    this.#running = false;
  }

  async #read(node: string): Promise<void> {
    if (this.#listeners.size === 0) return;
    const stream: Stream = new Stream(this.nodes, node, "AwaitJobs", true, () => stream.close());
    this.#stream = stream;
    this.#abandoned = 0;
    this.#idle = setTimeout(() => this.#listeners.size === 0 && stream.close(), idleTimeout).unref();
    this.#askForAll();
    try {
      for await (const message of stream.messages) this.#receive(message);
    } finally {
      clearTimeout(this.#idle);
      clearTimeout(this.#askAgain);
      this.#stream = undefined;
    }
  }

  async #poll(node: string, tries: number): Promise<void> {
    while (this.#listeners.size > 0 && this.nodes.pick() === node) {
      const all = [...this.#listeners.keys()];
      for (let i = 0; i < all.length; i += maxIds) {
        const request = PollJobsRequest.encode({ ids: all.slice(i, i + maxIds), namespace: this.nodes.namespace, waitMs: pollWait });
        this.#receive(await this.nodes.post(node, "PollJobs", request, tryTimeout(tries)));
      }
    }
  }

  #receive(message: Buffer): void {
    this.outage = undefined;
    for (const result of AwaitJobsResponse.decode(message).results) this.#deliver(result.id, result);
    this.#noteIdle();
  }

  #deliver(id: string, outcome: JobResult | FanfoldError): void {
    const listeners = this.#listeners.get(id) ?? [];
    this.#listeners.delete(id);
    for (const listener of listeners) listener(outcome);
  }
}
