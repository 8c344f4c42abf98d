// What a session has to tell the leader: reports until they are acknowledged, log lines and progress.
import { now } from "../duration";
import type { FanfoldError, StopKind } from "../errors";
import { exceeds, maxInline } from "../values";
import { upload } from "../wire/blobs";
import { asFanfoldError, isTransient } from "../wire/connect";
import type { Ack, Progress, Report, TaskLog, WorkRequest } from "../wire/messages";
import type { Nodes } from "../wire/nodes";
import type { FromSession, Outcome, Ticket } from "./protocol";

// A message stays below the limit of proxies even with one more report and its log.
const maxMessageBytes = 512 << 10;
const maxMessageReports = 1000;
const maxTaskLog = 64 << 10;
const maxSessionLog = 2 << 20;

const uploadWarnAfter = 15_000; // longer than a failover
const uploadWarnEvery = 60_000;
const largeReport = 32 << 10; // a smaller one passes any link on which the worker can connect
const reportWarnAfter = 5000;
const reportWarnEvery = 30_000;

export interface Place {
  fence: string;
  task: string;
}

/** A report, until it is acknowledged. */
export interface Entry {
  job: string;
  report: Report;
  /** The attempt's last lines, which are repeated with its report. */
  log: Log | undefined;
  /** The JSON of a large result. The cluster deletes an upload that is not claimed within an hour. */
  large?: string;
  uploads: number;
  /** The leader has revoked the attempt, and will reject its result. */
  revoked?: boolean;
  /** Ends the requests of its background upload, if that is under way. */
  endUpload?: () => void;
  /** Of the tries of a large report, on any link. */
  timeouts?: number;
  /** When a new link first began with a large report. */
  resentSince?: number;
  /** Set if the application wants to know of the acknowledgment. */
  ticket: Ticket | undefined;
  state: "unsent" | "sent" | "deferred" | "oversized" | "uploading";
}

interface Log extends Place {
  lines: { timeMs: number; text: string }[];
  dropped: number;
  size: number;
}

const sizeOf = (text = ""): number => Buffer.byteLength(text) + 24;
const sizeOfOutcome = ({ result, failure }: Report): number =>
  sizeOf(failure ? Object.values(failure.error ?? {}).join("") : result?.inline);

const sizeOfEntry = ({ report, log }: Entry): number => 64 + sizeOfOutcome(report) + (log?.size ?? 0);

/** Whether an acknowledgment leaves nothing more to send. */
export const isFinal = ({ accepted, code }: Ack): boolean => accepted || code === "STALE" || code === "CANCELED";

export function messageOf(entries: Entry[], earlierLogs: TaskLog[] = []): WorkRequest {
  const finalLogs = entries.flatMap(({ log }) => log ?? []);
  return { reports: entries.map(({ report }) => report), logs: [...earlierLogs, ...finalLogs] };
}

export class Outbox {
  /** See BackgroundUpload. */
  readonly background = new Set<Entry>();
  /** The reports of the latest message were large. */
  tookMuch = false;
  /** The last report of the latest such message. */
  #lastLarge: Entry | undefined;
  /** Each waits in the stream for as long as the report in front of it is unanswered. */
  #heldUpLogs: { log: Log; behind: Entry | undefined }[] = [];
  #heldUpSize = 0;
  readonly #entries = new Map<string, Entry>();
  #unsent: Entry[] = [];
  /** The sizes of the reports that were set aside, until they are answered. */
  readonly #oversized = new Map<Entry, number>();
  #nextReportWarning = 0;
  readonly #logs = new Map<string, Log>();
  #logSize = 0;
  readonly #progress = new Map<string, Progress>();

  constructor(readonly nodes: Nodes, readonly post: (message: FromSession) => void, readonly wake: () => void) {}

  /** The fences of the unacknowledged reports. */
  get fences(): { has(fence: string): boolean; keys(): Iterable<string>; size: number } {
    return this.#entries;
  }

  get allSent(): boolean {
    return this.#unsent.length + this.background.size === 0;
  }

  /** No unanswered report is that of a handler that has run. */
  get onlyUnstarted(): boolean {
    return [...this.#entries.values()].every(({ report }) => report.unstarted);
  }

  /** The unanswered reports could hold up a heartbeat on a slow link. */
  get isLarge(): boolean {
    return this.#deliverable.reduce((size, entry) => size + sizeOfEntry(entry), 0) >= largeReport;
  }

  get hasLargeReport(): boolean {
    return this.#deliverable.some((entry) => sizeOfEntry(entry) >= largeReport);
  }

  get #deliverable(): Entry[] {
    return [...this.#entries.values()].filter((entry) => !this.#oversized.has(entry));
  }

  largeAmong(reports: readonly Report[]): Entry[] {
    return reports.flatMap((report) => {
      const entry = this.#entries.get(report.fence ?? "");
      return entry?.report === report && sizeOfEntry(entry) >= largeReport ? entry : [];
    });
  }

  /** Returns as many small reports as pass a slow link together. */
  oldestSmall(): Entry[] {
    const chosen: Entry[] = [];
    let size = 0;
    for (const entry of this.#deliverable) {
      if (size >= largeReport) break;
      if (sizeOfEntry(entry) >= largeReport || entry.state === "uploading") continue;
      chosen.push(entry);
      size += sizeOfEntry(entry);
    }
    return chosen;
  }

  #isUnanswered(entry: Entry | undefined): boolean {
    return entry !== undefined && this.#entries.get(entry.report.fence ?? "") === entry;
  }

  forgetArrivedLogs(): void {
    this.#heldUpLogs = this.#heldUpLogs.filter(({ behind }) => this.#isUnanswered(behind));
    this.#heldUpSize = this.#heldUpLogs.reduce((size, { log }) => size + log.size, 0);
  }

  /** The leader drops the lines that arrive after their report, so its copy carries them. */
  heldUpLogs(entries: Entry[]): TaskLog[] {
    const fences = new Set(entries.map(({ report }) => report.fence));
    return this.#heldUpLogs.map(({ log }) => log).filter(({ fence }) => fences.has(fence));
  }

  /** Gives the reports of a background upload back to the link. */
  requeue(entries: Iterable<Entry>): void {
    for (const entry of entries) {
      if (entry.state === "sent") this.#queue(entry);
    }
  }

  get hasUpdates(): boolean {
    return this.#logs.size + this.#progress.size > 0;
  }

  report({ fence, task, job }: Place & { job: string }, outcome: Outcome, ticket?: Ticket): void {
    const report = typeof outcome === "string" ? { fence, task, result: { inline: outcome } } : { fence, task, ...outcome };
    const entry: Entry = { job, report, log: this.forget(fence), uploads: 0, ticket, state: "uploading" };
    const stuck = this.#entries.get(fence); // the report of a stuck handler is followed by another
    entry.ticket ??= stuck?.ticket;
    if (stuck) this.#oversized.delete(stuck);
    this.#entries.set(fence, entry);
    if (typeof outcome === "string" && exceeds(outcome, maxInline)) {
      entry.large = outcome;
      void this.#upload(entry);
    } else {
      this.#queue(entry);
    }
  }

  log({ fence, task }: Place, timeMs: number, text: string, dropped: number): void {
    let log = this.#logs.get(fence);
    if (!log) this.#logs.set(fence, (log = { fence, task, lines: [], dropped: 0, size: 0 }));
    log.dropped += dropped;
    this.#logSize -= log.size;
    log.lines.push({ timeMs, text });
    log.size += sizeOf(text);
    for (; log.size > Math.max(0, Math.min(maxTaskLog, maxSessionLog - this.#logSize)); log.dropped++) {
      log.size -= sizeOf(log.lines.shift()!.text);
    }
    this.#logSize += log.size;
  }

  progress(progress: Progress & { fence: string }): void {
    this.#progress.set(progress.fence, progress);
  }

  /** Drops the progress of an attempt, and takes its unsent lines. */
  forget(fence: string): Log | undefined {
    if (!this.hasUpdates) return undefined;
    const log = this.#logs.get(fence);
    this.#progress.delete(fence);
    this.#logs.delete(fence);
    this.#logSize -= log?.size ?? 0;
    return log;
  }

  /** Queues the reports again that the leader has deferred, or with `all` those that a stream may have lost too. */
  resend(all: boolean): void {
    for (const entry of this.#entries.values()) {
      if (entry.state === "deferred" || (all && entry.state === "sent")) this.#queue(entry);
      if (all) this.#noteResent(entry);
    }
    this.#retryOversized();
  }

  /** Warns of a large report that outlives its links, although the leader is within reach. */
  #noteResent(entry: Entry): void {
    if (sizeOfOutcome(entry.report) < largeReport || this.#oversized.has(entry)) return;
    entry.resentSince ??= now();
    if (now() - entry.resentSince >= reportWarnAfter) this.warnOfStalledUpload(entry);
  }

  warnOfStalledUpload(entry: Entry): void {
    const advice = "check that every node responds; on a slow link, lower the worker's concurrency, or return less";
    this.#warnOfReport(`the upload of the result of job ${entry.job} keeps timing out, and is retried: ${advice}`);
  }

  warnOfSlowUpload(): void {
    const larger = (a: Entry, b: Entry): Entry => (sizeOfOutcome(b.report) > sizeOfOutcome(a.report) ? b : a);
    const { job } = this.#deliverable.reduce(larger);
    const effect = "other large results wait behind it, and their tasks' timeouts keep running";
    const advice = "lower the worker's concurrency, or return less; if its lease runs out, lengthen it";
    this.#warnOfReport(`the upload of the result of job ${job} is slow; ${effect}: ${advice}`);
  }

  /** Is for a session that has ended. The work of those tasks is done, but may be lost. */
  warnOfUndelivered(): void {
    const count = [...this.#entries.values()].filter(({ report, revoked }) => !report.release && !revoked).length;
    if (count === 0) return;
    const warning = `the shutdown has ended with ${count} unconfirmed results, whose tasks may run again`;
    this.post(["warn", `${warning}: on a slow link, lengthen the drain`]);
  }

  /** Without a warning, the report's job would seem to hang in its task. */
  #warnOfReport(warning: string): void {
    if (now() < this.#nextReportWarning) return;
    this.#nextReportWarning = now() + reportWarnEvery;
    this.post(["warn", warning]);
  }

  /**
   * Keeps a report that a proxy rejects as too large, because the limit may be raised. Each heartbeat tries only
   * the smallest, since a proxy may block a client that causes many errors. If that passes, the next one follows.
   */
  setAside({ fence = "" }: Report): void {
    const entry = this.#entries.get(fence);
    if (entry?.state !== "sent") return; // it has been answered or replaced
    entry.state = "oversized";
    entry.log = undefined; // it went ahead of the report
    this.#oversized.set(entry, sizeOfOutcome(entry.report));
    const advice = "raise the proxy's limit, such as nginx's client_max_body_size";
    this.#warnOfReport(`a proxy rejects the result of job ${entry.job} as too large; still retrying: ${advice}`);
  }

  #retryOversized(): void {
    const [smallest] = [...this.#oversized].sort(([, a], [, b]) => a - b)[0] ?? [];
    if (smallest?.state === "oversized") this.#queue(smallest);
  }

  /**
   * Gives up the attempt's result if it was set aside, goes in chunks, or is in the background upload. The leader
   * would reject it, and the results behind it could time out.
   */
  revoke(fence: string, kind: StopKind): void {
    const entry = this.#entries.get(fence);
    if (!entry) return;
    // A lease is also lost when its report has just been accepted.
    entry.revoked ||= kind !== "lost" && entry.report.result !== undefined;
    const wasQueued = entry.revoked && this.background.delete(entry);
    if (wasQueued) entry.endUpload?.();
    const isUploading = wasQueued || entry.state === "uploading";
    const wasSetAside = this.#oversized.delete(entry);
    if (!isUploading && !wasSetAside) return;
    if (isUploading && kind !== "canceled") {
      this.post(["warn", `a result was rejected because its lease had ended: job ${entry.job}, during the upload`]);
    }
    this.#giveUp(entry);
    if (entry.state !== "unsent") this.#queue(entry);
  }

  #giveUp(entry: Entry): void {
    const { fence, task } = entry.report;
    this.#notify(entry, false, false);
    entry.report = { fence, task, release: true, leaseLost: true }; // the task has run
    entry.uploads = 0;
    entry.revoked = false;
  }

  /** Returns a polling worker's message with releases in place of the large reports of revoked attempts. */
  withoutRevoked(work: WorkRequest): WorkRequest {
    const entries = this.largeAmong(work.reports ?? []).filter((entry) => entry.revoked);
    const revoked = new Map(entries.map((entry) => [entry.report, entry]));
    if (revoked.size === 0) return work;
    for (const entry of revoked.values()) this.#giveUp(entry);
    return { ...work, reports: work.reports!.map((report) => revoked.get(report)?.report ?? report) };
  }

  /** Returns as much as fits into one message. Running attempts contribute only with `updates`. */
  take(updates: boolean): Pick<WorkRequest, "reports" | "logs" | "progress"> {
    const reports: Report[] = [];
    const logs: TaskLog[] = [];
    const progress: Progress[] = [];
    let size = 0;
    for (const entry of this.#unsent) {
      if (size > maxMessageBytes || reports.length === maxMessageReports) break;
      entry.state = "sent";
      reports.push(entry.report);
      size += sizeOfEntry(entry);
      if (entry.log) logs.push(entry.log);
    }
    this.tookMuch = size >= largeReport;
    if (this.tookMuch) this.#lastLarge = this.#unsent[reports.length - 1];
    this.#unsent = this.#unsent.slice(reports.length);
    for (const [fence, latest] of updates ? this.#progress : []) {
      if ((size += sizeOf(latest.note)) > maxMessageBytes) break;
      progress.push(latest);
      this.#progress.delete(fence);
    }
    for (const [fence, log] of updates ? this.#logs : []) {
      if (size > maxMessageBytes) break;
      size += 64 + log.size;
      logs.push(this.forget(fence)!);
      if (!this.#isUnanswered(this.#lastLarge) || this.#heldUpSize > maxSessionLog) continue;
      this.#heldUpLogs.push({ log, behind: this.#lastLarge });
      this.#heldUpSize += log.size;
    }
    return { reports, logs, progress };
  }

  /** Handles the answer to a request beside the link, which can come before the link has sent the report. */
  acknowledgeBeside(sent: Entry[], ack: Ack): void {
    const entry = this.#entries.get(ack.fence);
    if (!entry || !sent.includes(entry) || entry.state === "uploading") return;
    if (entry.state === "unsent") this.#unsent = this.#unsent.filter((other) => other !== entry);
    entry.state = "sent";
    this.acknowledge(ack);
  }

  acknowledge(ack: Ack): void {
    const { fence, accepted, code, message, dead } = ack;
    const entry = this.#entries.get(fence);
    if (entry?.state !== "sent") return; // it answers an earlier report
    if (this.#oversized.delete(entry)) this.#retryOversized();
    if (!accepted && isTransient(code)) {
      entry.state = "deferred";
    } else if (!accepted && code === "NOT_FOUND" && entry.uploads === 1) {
      void this.#upload(entry);
    } else if (isFinal(ack) || entry.report.release) {
      this.#entries.delete(fence);
      this.#notify(entry, accepted, dead);
      if (code === "STALE" && entry.report.result) this.post(["warn", `a result was rejected because its lease had ended: ${message}`]);
    } else {
      this.#replace(entry, code, message);
    }
  }

  #notify(entry: Entry, accepted: boolean, dead: boolean): void {
    if (entry.ticket !== undefined) this.post(["acknowledged", entry.ticket, accepted, dead]);
    entry.ticket = undefined;
  }

  /** Substitutes a rejected report, or the task would stay leased. A release is the last resort, because it does not count. */
  #replace(entry: Entry, code: string, why: string): void {
    const { fence, task, result, failure } = entry.report;
    const error = { type: "fanfold.Rejected", message: `the ${result ? "result" : "error"} was rejected: ${code}: ${why.slice(0, 1000)}` };
    this.post(["warn", error.message]);
    this.#notify(entry, false, false);
    if (code === "NOT_FOUND" || failure?.error?.type === error.type) entry.report = { fence, task, release: true, leaseLost: Boolean(result) };
    else entry.report = { fence, task, failure: { error, permanent: Boolean(result) || failure?.permanent } };
    entry.uploads = 0;
    this.#queue(entry);
  }

  #queue(entry: Entry): void {
    entry.state = "unsent";
    this.#unsent.push(entry);
    this.wake();
  }

  /** The work is done, so the upload is repeated through any outage. */
  async #upload(entry: Entry): Promise<void> {
    entry.state = "uploading";
    entry.uploads++;
    const { report } = entry;
    const isWanted = (): boolean => entry.report === report; // see revoke
    let warnAt: number | undefined;
    const onRetry = ({ code, message }: FanfoldError): void => {
      warnAt ??= now() + uploadWarnAfter;
      if (now() < warnAt || !isWanted()) return;
      warnAt = now() + uploadWarnEvery;
      const warning = `still retrying the upload of the result of job ${entry.job}: ${code}: ${message}`;
      // Too many uploads at once make each other time out. Prefetched tasks upload outside the slots.
      this.post(["warn", `${warning}; on a slow link, lower the worker's concurrency, and set prefetch to 0`]);
    };
    try {
      report.result = await upload(this.nodes, entry.large!, true, () => Infinity, onRetry, isWanted);
      if (isWanted()) this.#queue(entry);
    } catch (thrown) {
      const { code, message } = asFanfoldError(thrown);
      if (isWanted()) this.#replace(entry, code, message);
    }
  }
}
