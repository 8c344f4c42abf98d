// What a session has to tell the leader: reports until they are acknowledged, log lines and progress.
import { now } from "../duration";
import type { StopKind } from "../errors";
import { isTransient } from "../wire/connect";
import type { Ack, Progress, Report, TaskLog, WorkRequest } from "../wire/messages";
import type { FromSession, Outcome, Ticket } from "./protocol";
import type { Uploads } from "./uploads";
import { smallValue } from "./window";

// A message stays below the limit of proxies even with one more report and its log.
const maxMessageBytes = 512 << 10;
const maxMessageReports = 1000;
const maxTaskLog = 64 << 10;
const maxSessionLog = 2 << 20;

const reportWarnEvery = 30_000;

export interface Place {
  fence: string;
  task: string;
}

/** A report, until it is acknowledged. */
interface Entry {
  job: string;
  report: Report;
  /** The attempt's last lines, which are repeated with its report. */
  log: Log | undefined;
  /** The JSON of a result above `smallValue`, which may have to be uploaded, also a second time. */
  json?: string;
  /** The leader has revoked the attempt, and will reject its result. */
  revoked?: boolean;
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

export class Outbox {
  readonly #entries = new Map<string, Entry>();
  #unsent: Entry[] = [];
  /** The sizes of the reports that were set aside, until they are answered. */
  readonly #oversized = new Map<Entry, number>();
  #nextReportWarning = 0;
  readonly #logs = new Map<string, Log>();
  #logSize = 0;
  readonly #progress = new Map<string, Progress>();

  constructor(readonly uploads: Uploads, readonly post: (message: FromSession) => void, readonly wake: () => void) {}

  /** The fences of the unacknowledged reports. */
  get fences(): { has(fence: string): boolean; keys(): Iterable<string>; size: number } {
    return this.#entries;
  }

  get allSent(): boolean {
    return this.#unsent.length === 0;
  }

  /** No unanswered report is that of a handler that has run. */
  get onlyUnstarted(): boolean {
    return [...this.#entries.values()].every(({ report }) => report.unstarted);
  }

  get hasUpdates(): boolean {
    return this.#logs.size + this.#progress.size > 0;
  }

  report({ fence, task, job }: Place & { job: string }, outcome: Outcome, ticket?: Ticket): void {
    const report = typeof outcome === "string" ? { fence, task, result: { inline: outcome } } : { fence, task, ...outcome };
    const entry: Entry = { job, report, log: this.forget(fence), ticket, state: "uploading" };
    const stuck = this.#entries.get(fence); // the report of a stuck handler is followed by another
    entry.ticket ??= stuck?.ticket;
    if (stuck) this.#oversized.delete(stuck);
    this.#entries.set(fence, entry);
    this.uploads.forget(fence);
    const size = typeof outcome === "string" ? Buffer.byteLength(outcome) : 0;
    if (size > smallValue) entry.json = outcome as string;
    if (this.uploads.admit(fence, size)) this.#queue(entry);
    else this.#upload(entry);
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
    }
    if (all) this.uploads.resend();
    this.#retryOversized();
  }

  /** Is for a session that has ended. The work of those tasks is done, but may be lost. */
  warnOfUndelivered(): void {
    const count = [...this.#entries.values()].filter(({ report, revoked }) => !report.release && !revoked).length;
    if (count === 0) return;
    this.post(["warn", `the shutdown has ended with ${count} unconfirmed results, whose tasks may run again`]);
  }

  /**
   * Handles a report that a proxy rejects as too large, by uploading its result. If that cannot help, the report is
   * kept, because the limit may be raised. Each heartbeat tries only the smallest, since a proxy may block a client
   * that causes many errors. If that passes, the next one follows.
   */
  setAside({ fence = "" }: Report): void {
    const entry = this.#entries.get(fence);
    if (entry?.state !== "sent") return; // it has been answered or replaced
    entry.log = undefined; // it went ahead of the report
    if (entry.json && !this.uploads.has(fence)) return this.#upload(entry);
    entry.state = "oversized";
    this.#oversized.set(entry, sizeOfOutcome(entry.report));
    if (now() < this.#nextReportWarning) return;
    this.#nextReportWarning = now() + reportWarnEvery;
    const advice = "raise the proxy's limit, such as nginx's client_max_body_size"; // or the job would seem to hang
    this.post(["warn", `a proxy rejects the result of job ${entry.job} as too large; still retrying: ${advice}`]);
  }

  #retryOversized(): void {
    const [smallest] = [...this.#oversized].sort(([, a], [, b]) => a - b)[0] ?? [];
    if (smallest?.state === "oversized") this.#queue(smallest);
  }

  /** Gives up a result that was set aside or is being uploaded. The leader would reject it, and others wait. */
  revoke(fence: string, kind: StopKind): void {
    const entry = this.#entries.get(fence);
    if (!entry) return;
    // A lease is also lost when its report has just been accepted.
    entry.revoked ||= kind !== "lost" && entry.report.result !== undefined;
    const isUploading = entry.state === "uploading";
    const wasSetAside = this.#oversized.delete(entry);
    if (!isUploading && !wasSetAside) return;
    if (isUploading && kind !== "canceled") {
      this.post(["warn", `a result was rejected because its lease had ended: job ${entry.job}, during the upload`]);
    }
    this.#substitute(entry, { release: true, leaseLost: true }); // the task has run
  }

  #substitute(entry: Entry, outcome: Exclude<Outcome, string>): void {
    const { fence = "", task } = entry.report;
    this.#notify(entry, false, false);
    this.uploads.forget(fence);
    entry.report = { fence, task, ...outcome };
    entry.json = undefined;
    entry.revoked = false;
    if (entry.state !== "unsent") this.#queue(entry);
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
    }
    return { reports, logs, progress };
  }

  acknowledge({ fence, accepted, code, message, dead }: Ack): void {
    const entry = this.#entries.get(fence);
    if (entry?.state !== "sent") return; // it answers an earlier report
    if (this.#oversized.delete(entry)) this.#retryOversized();
    if (!accepted && isTransient(code)) {
      entry.state = "deferred";
      this.uploads.toldToWait = now();
    } else if (code === "NOT_FOUND" && this.uploads.has(fence)) {
      this.#upload(entry); // the leader has lost it, as in a failover
    } else if (accepted || code === "STALE" || code === "CANCELED" || entry.report.release) {
      this.#entries.delete(fence);
      this.uploads.forget(fence);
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
    const { result, failure } = entry.report;
    const error = { type: "fanfold.Rejected", message: `the ${result ? "result" : "error"} was rejected: ${code}: ${why.slice(0, 1000)}` };
    this.post(["warn", error.message]);
    const releases = code === "NOT_FOUND" || failure?.error?.type === error.type;
    if (releases) this.#substitute(entry, { release: true, leaseLost: Boolean(result) });
    else this.#substitute(entry, { failure: { error, permanent: Boolean(result) || failure?.permanent } });
  }

  #queue(entry: Entry): void {
    entry.state = "unsent";
    this.#unsent.push(entry);
    this.wake();
  }

  #upload(entry: Entry): void {
    const { fence = "", task = "" } = entry.report;
    entry.state = "uploading";
    this.uploads.start({ fence, task }, entry.job, entry.json!, (result) => {
      entry.report = { fence, task, result };
      this.#queue(entry);
    });
  }
}
