// A polling worker's requests have short timeouts, so that a frozen node holds up no report. On a slow link, a
// large report would never meet them. So when its tries have timed out, it is uploaded in the background, where
// nothing small waits behind it. It gets one patient request. That one may be lost, so short duplicates follow at
// growing intervals.
import { now } from "../duration";
import type { WorkRequest, WorkResponse } from "../wire/messages";
import { tryTimeout } from "../wire/nodes";
import { type Entry, messageOf } from "./outbox";
import type { Session } from "./session";
import type { SlowUpload } from "./slow-upload";

const patientTimeout = 120_000; // a node waits no longer for the body of a request
/** An upload that takes longer shows a slow link. It is also the first interval. */
const quick = 1000;
const maxInterval = 15_000; // the cluster repeats a task that is not reported 20 s after its timeout
const warnAfter = 5000; // outlasts a failover

/** Its duration leaves out the requests that were lost before it, which say nothing about the link's speed. */
interface Answer {
  response: WorkResponse;
  took: number;
}

/** It outlives links, because a full uplink can break one after another. Its queue is the outbox's `background`. */
export class BackgroundUpload {
  /** Is set while the queue is being uploaded. */
  #running: AbortController | undefined;
  /** Of the request that delivered the previous report; 0 before that. */
  #lastTook = 0;

  constructor(readonly session: Session, readonly beside: SlowUpload) {}

  /** A goodbye keeps its reports, because it would end the session before them. */
  largeReports({ reports = [], goodbye }: WorkRequest): Entry[] {
    return goodbye ? [] : this.session.outbox.largeAmong(reports);
  }

  /**
   * Returns a message without the reports that are now queued, or were revoked. A new report joins only after a
   * timeout, or while the link is slow.
   */
  take(whole: WorkRequest, timedOut: boolean): WorkRequest {
    const work = this.session.outbox.withoutRevoked(whole);
    const queue = this.session.outbox.background;
    if (!timedOut && queue.size === 0) return work;
    const takesNew = timedOut || this.#lastTook === 0 || this.#lastTook > quick;
    const taken = this.largeReports(work).filter((entry) => takesNew || queue.has(entry));
    const { reports = [], logs = [] } = work;
    for (const entry of taken) {
      // The log went ahead if the message was sent in parts.
      if (entry.log && !logs.includes(entry.log)) entry.log = undefined;
      queue.add(entry);
    }
    if (!this.#running) void this.#uploadAll();
    const gone = new Set<unknown>(taken.flatMap(({ report, log }) => [report, log]));
    return { ...work, reports: reports.filter((one) => !gone.has(one)), logs: logs.filter((one) => !gone.has(one)) };
  }

  /** Drops the queue. */
  end(): void {
    this.#running?.abort();
    this.#running = undefined;
    this.session.outbox.background.clear();
  }

  async #uploadAll(): Promise<void> {
    const { session } = this;
    const queue = session.outbox.background;
    const running = new AbortController();
    this.#running = running;
    this.#lastTook = 0;
    for (const entry of queue) {
      const began = now();
      const answer = await this.#upload(entry, running.signal);
      if (running.signal.aborted) return;
      if (!queue.has(entry)) continue; // its attempt was revoked
      if (!answer && now() - began < patientTimeout * 0.99) break; // a timer can fire a little early
      queue.delete(entry);
      if (!answer) {
        queue.add(entry); // the others may pass
        continue;
      }
      this.#lastTook = Math.max(answer.took, 1);
      session.answeredAt = now();
      session.acknowledge([entry], answer.response.acks);
    }
    session.outbox.requeue(queue); // the link knows what to do about an error
    this.end();
    session.listener?.wake(true); // a goodbye may be waiting
  }

  /** Returns the first answer, or undefined if the patient request fails before that. */
  async #upload(entry: Entry, ended: AbortSignal): Promise<Answer | undefined> {
    const { promise, resolve } = Promise.withResolvers<Answer | undefined>();
    entry.endUpload = () => resolve(undefined);
    const over = new AbortController();
    const abandoned = AbortSignal.any([ended, over.signal]);
    const send = async (timeout: number): Promise<void> => {
      const sent = now();
      const response = await this.beside.send(messageOf([entry]), timeout, abandoned);
      resolve({ response, took: now() - sent });
    };
    const began = now();
    let interval = Math.min(Math.max(this.#lastTook, quick), maxInterval);
    const duplicate = (): void => {
      interval = Math.min(2 * interval, maxInterval);
      timer = setTimeout(duplicate, interval);
      if (now() - began >= warnAfter) this.session.outbox.warnOfStalledUpload(entry);
      // On a full link, the patient request is under way.
      if (!this.beside.isLinkFull) send(Math.min(interval, tryTimeout(0))).catch(() => {});
    };
    let timer = setTimeout(duplicate, interval);
    send(patientTimeout).catch(() => resolve(undefined));
    const answer = await promise;
    clearTimeout(timer);
    over.abort();
    return answer;
  }
}
