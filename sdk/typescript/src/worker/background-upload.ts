// A polling worker's requests have short timeouts, so that a frozen node holds up no report. On a slow link, a
// large report would never meet them. So after its first timeout it is uploaded in the background, where nothing
// small waits behind it. It gets one patient request. That one may be lost, so short duplicates follow at growing
// intervals.
import { now } from "../duration";
import type { WorkRequest, WorkResponse } from "../wire/messages";
import { tryTimeout } from "../wire/nodes";
import { type Entry, messageOf } from "./outbox";
import type { Session } from "./session";
import type { SlowUpload } from "./slow-upload";

const patientTimeout = 120_000; // a node waits no longer for the body of a request
/** An upload or a heartbeat that takes longer shows a slow link. It is also the first interval. */
const quick = 1000;
const maxInterval = 15_000; // the cluster repeats a task that is not reported 20 s after its timeout
const warnAfter = 5000; // outlasts a failover

/** It outlives links, because a full uplink can break one after another. Its queue is the outbox's `background`. */
export class BackgroundUpload {
  /** Is set while the queue is being uploaded. */
  #running: AbortController | undefined;
  /** Of the previous report; 0 before the first has passed. */
  #lastTook = 0;

  constructor(readonly session: Session, readonly beside: SlowUpload) {}

  /** A goodbye keeps its reports, because it would end the session before them. */
  largeReports({ reports = [], goodbye }: WorkRequest): Entry[] {
    return goodbye ? [] : this.session.outbox.largeAmong(reports);
  }

  /**
   * Returns a message without the reports that are now queued. A new report joins only after a timeout, or while
   * the link is slow.
   */
  take(work: WorkRequest, timedOut: boolean): WorkRequest {
    const queue = this.session.outbox.background;
    if (!timedOut && queue.size === 0) return work;
    const takesNew = timedOut || this.#lastTook === 0 || this.#lastTook > quick;
    const taken = this.largeReports(work).filter((entry) => takesNew || queue.has(entry));
    for (const entry of taken) queue.add(entry);
    if (!this.#running) void this.#uploadAll();
    const gone = new Set<unknown>(taken.flatMap(({ report, log }) => [report, log]));
    const { reports = [], logs = [] } = work;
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
      const response = await this.#upload(entry, running.signal);
      if (running.signal.aborted) return;
      this.#lastTook = now() - began;
      if (!response && this.#lastTook < patientTimeout * 0.99) break; // a timer can fire a little early
      queue.delete(entry);
      if (!response) {
        queue.add(entry); // the others may pass
        continue;
      }
      session.answeredAt = now();
      session.acknowledge([entry], response.acks);
    }
    session.outbox.requeue(queue); // the link knows what to do about an error
    this.end();
    session.listener?.wake(true); // a goodbye may be waiting
  }

  /** Returns the first response, or undefined if the patient request fails before that. */
  async #upload(entry: Entry, ended: AbortSignal): Promise<WorkResponse | undefined> {
    const { promise, resolve } = Promise.withResolvers<WorkResponse | undefined>();
    const over = new AbortController();
    const abandoned = AbortSignal.any([ended, over.signal]);
    const send = (timeout: number): Promise<void> =>
      this.beside.send(messageOf([entry]), timeout, abandoned).then(resolve);
    const began = now();
    let interval = Math.min(Math.max(this.#lastTook, quick), maxInterval);
    const duplicate = (): void => {
      interval = Math.min(2 * interval, maxInterval);
      timer = setTimeout(duplicate, interval);
      if (now() - began >= warnAfter) this.session.outbox.warnOfStalledUpload(entry);
      // After a slow heartbeat, the patient request is filling the link.
      if (this.beside.delay < quick) send(Math.min(interval, tryTimeout(0))).catch(() => {});
    };
    let timer = setTimeout(duplicate, interval);
    send(patientTimeout).catch(() => resolve(undefined));
    const response = await promise;
    clearTimeout(timer);
    over.abort();
    return response;
  }
}
