// A worker's state across reconnects: its leases, their expiry, and its shutdown. It follows
// docs/internals/sessions.md. connection.ts connects it to the leader.
import { randomBytes } from "node:crypto";
import { after, now } from "../duration";
import type { StopKind } from "../errors";
import { exceeds } from "../values";
import { download } from "../wire/blobs";
import { asFanfoldError, isTransient } from "../wire/connect";
import type { Assignment, Hello, Welcome, WorkRequest, WorkResponse } from "../wire/messages";
import type { Nodes } from "../wire/nodes";
import { Lane } from "./lane";
import { Outbox, type Place } from "./outbox";
import { answerTimeout, type FromSession, maxSlots, type Outcome, type Setup, Shared, type Ticket, type ToSession, unstarted } from "./protocol";
import { Uploads } from "./uploads";
import { smallValue } from "./window";

/** How long log lines and progress wait for a message. */
const updateInterval = 250;

/** How long a drain waits before it says for what. */
const drainWarning = 2000;

/** How long before the end of a drain its handlers are stopped. */
const stopMargin = 5000;

/** How often a shutdown looks whether the uploads are over. */
const uploadCheck = 20;

/** An attempt that has not been reported. */
interface Lease extends Place {
  ticket: Ticket;
  lane: Lane<Lease>;
  since: number;
  bytes: number;
  kind: string;
  job: string;
  mayOverlap: boolean;
  atMostOnce: boolean;
  /** The leader no longer knows the attempt, so it needs no report. */
  revoked: boolean;
  /** The leader would reject its result. */
  futile?: boolean;
  stuck: boolean;
}

/** What the session needs of its connection. */
export interface Listener {
  /** There is something to send. If it is not `urgent`, more will follow in a moment. */
  wake(urgent: boolean): void;
  /** The lease has run out. */
  suspect(): void;
}

export class Session {
  listener: Listener | undefined;
  /** The session's secret key, or 0 before the first welcome. */
  key = 0n;
  heartbeatInterval = 5000;
  /** The drain is over, and the goodbye is due. */
  leaving = false;
  goodbyeSent = false;
  ttl = 0;
  /** As far as it is known. */
  clusterVersion = 0;
  readonly uploads: Uploads = new Uploads(this);
  readonly outbox: Outbox;
  readonly #shared: Shared;
  readonly #lanes = new Map<string, Lane<Lease>>();
  readonly #byTicket = new Map<Ticket, Lease>();
  readonly #byFence = new Map<string, Lease>();
  #ticket = 0;
  #nonce = randomBytes(16);
  #hellos = 0;
  #expiry: NodeJS.Timeout | undefined;
  #heartbeatDue = false;
  /** Only one heartbeat is unanswered at a time, so that each answer has its send time. */
  #heartbeatSent: number | undefined;
  #updateTimer: NodeJS.Timeout | undefined;
  #updatesDue = false;
  #draining = false;
  #drainSent = false;
  /** The drain is over, but handlers that must not overlap are still running. */
  #lingering = false;
  /** The leader knows of the drain once it has answered a request from this time or later. */
  #unconfirmedSince: number | undefined;
  #answerTimer: NodeJS.Timeout | undefined;
  /** How long to wait for answers while lingering. It is short until `close` may return. */
  #answerTimeout = answerTimeout;

  constructor(readonly setup: Setup, readonly nodes: Nodes, readonly post: (message: FromSession) => void) {
    this.#shared = new Shared(setup.memory);
    this.outbox = new Outbox(this.uploads, post, () => this.#wake());
    const queues = setup.hello.queues!;
    const spare = Math.floor((maxSlots - queues.reduce((sum, { slots }) => sum + slots!, 0)) / queues.length);
    for (const { queue, slots } of queues) {
      this.#lanes.set(queue!, new Lane<Lease>(slots!, Math.min(setup.maxPrefetch, spare), (leases) => this.#releaseUnstarted(leases)));
    }
  }

  #wake(): void {
    let backlog = false;
    for (const lane of this.#lanes.values()) backlog ||= lane.backlog;
    this.listener?.wake(!backlog);
  }

  /** The attempts that are waiting, running, or reported but not acknowledged. */
  held(): string[] {
    return [...new Set([...this.#byFence.keys(), ...this.outbox.fences.keys()])];
  }

  hello(): Hello {
    const resume = { session: this.key, nonce: this.#nonce, sequence: ++this.#hellos, held: this.held() };
    return { ...this.setup.hello, ...resume, isolate: true, reportsLostLeases: true };
  }

  /** `sent` is a time just before the hello was sent. */
  welcome(welcome: Welcome, sent: number): void {
    this.key = welcome.session;
    this.ttl = welcome.ttlMs;
    this.heartbeatInterval = welcome.heartbeatMs || Math.max(welcome.ttlMs / 3, 100);
    this.#heartbeatSent = undefined;
    this.#drainSent = this.goodbyeSent = false;
    if (!welcome.resumed) this.#nonce = randomBytes(16);
    this.renew(sent, welcome.resumed ? welcome.drop : this.held());
    for (const lane of this.#lanes.values()) {
      if (!welcome.resumed) lane.prefetch = 0;
      lane.changed = welcome.resumed && lane.limit > 0; // the last change may have been lost
    }
    this.outbox.resend(true);
    this.post(["connected"]);
  }

  /** Unlike in an outage, the leader is there to give this worker's tasks to others, so they must stop. */
  rejected(error: { code: string; message: string }): void {
    this.#releaseUnstarted(this.#byFence.values());
    this.post(["rejected", error.code, error.message]);
  }

  /** Extends the lease from the time at which an answered request was sent, except for the `lost` attempts. */
  renew(sent: number, lost: readonly string[] = []): void {
    if (sent >= (this.#unconfirmedSince ?? 0)) this.#unconfirmedSince = undefined;
    for (const fence of lost) this.#revoke(fence, "LEASE_LOST", "");
    this.extend(sent);
  }

  /** The part of `renew` that also holds for a piece of an upload. */
  extend(sent: number): void {
    this.#shared.leaseUntil = Math.max(this.#shared.leaseUntil, sent + this.ttl);
    this.#expiry ??= setTimeout(() => this.#expire(), Math.max(0, this.#shared.leaseUntil - now()));
  }

  /**
   * The worker cannot tell an outage, after which it still has its leases, from a partition, in which
   * it has lost them. So it stops only the tasks that must not overlap with their successors.
   */
  #expire(): void {
    this.#expiry = undefined;
    if (!this.#shared.leaseOver) {
      this.#expiry = setTimeout(() => this.#expire(), this.#shared.leaseUntil - now());
      return;
    }
    this.#releaseUnstarted(this.#byFence.values());
    for (const lease of this.#byFence.values()) {
      if (!lease.mayOverlap) this.post(["stop", lease.ticket, "lost", "the cluster has not renewed the worker's lease in time", false]);
    }
    this.listener?.suspect();
  }

  receive(message: WorkResponse): void {
    this.clusterVersion = Math.max(this.clusterVersion, message.clusterVersion);
    for (const ack of message.acks) this.outbox.acknowledge(ack);
    for (const { fence, cause, reason } of message.revokes) this.#revoke(fence, cause, reason);
    if (message.heartbeat && this.#heartbeatSent !== undefined) {
      this.renew(this.#heartbeatSent);
      this.#heartbeatSent = undefined;
    }
    if (message.assignments.length > 0) this.#assign(message.assignments);
    this.#checkDrained();
  }

  #assign(assignments: readonly Assignment[]): void {
    const accepts = !this.#draining && !this.#shared.leaseOver;
    const since = now();
    const tickets: Ticket[] = [];
    const inline: Assignment[] = [];
    for (const assignment of assignments) {
      const { fence, task, kind, job, mayOverlap, atMostOnce, input } = assignment;
      if (this.#byFence.has(fence) || this.outbox.fences.has(fence)) continue; // repeated after a reconnect
      const lane = this.#lanes.get(assignment.queue);
      if (!accepts || !lane) {
        this.outbox.report(assignment, unstarted);
        continue;
      }
      do this.#ticket = (this.#ticket % 0x7fffffff) + 1;
      while (this.#byTicket.has(this.#ticket) || !this.#shared.offer(this.#ticket));
      const lease = {
        fence, task, kind, job, ticket: this.#ticket, lane, since, bytes: input.length, mayOverlap, atMostOnce, revoked: false, stuck: false,
      };
      this.#byTicket.set(lease.ticket, lease);
      this.#byFence.set(fence, lease);
      lane.add(lease);
      if (assignment.large) {
        void this.#download(lease, assignment);
      } else {
        tickets.push(lease.ticket);
        inline.push(assignment);
      }
    }
    if (inline.length > 0) this.post(["tasks", tickets, inline]);
  }

  async #download(lease: Lease, assignment: Assignment): Promise<void> {
    while (this.#byTicket.has(lease.ticket)) {
      try {
        assignment.input = await download(this.nodes, assignment.job, { task: assignment.task }, now() + 30_000);
        lease.bytes = assignment.input.length;
        return this.post(["tasks", [lease.ticket], [assignment]]);
      } catch (thrown) {
        const { code, message } = asFanfoldError(thrown);
        // A temporary error arrives only at the deadline, which outlasts a failover and spaces the warnings.
        if (isTransient(code) && this.#byTicket.has(lease.ticket)) {
          this.post(["warn", `still retrying the download of the input of job ${lease.job}: ${code}: ${message}`]);
        }
        if (isTransient(code) || !this.#shared.claim(lease.ticket)) continue;
        // A release would bring the task back forever.
        this.#finish(lease, { failure: { error: { type: "fanfold.UnreadableInput", message: `${code}: ${message}` } } });
      }
    }
  }

  #revoke(fence: string, cause: string, reason: string): void {
    const [kind, text] = causes[cause] ?? ["lost", "the worker has lost the attempt's lease"];
    this.outbox.revoke(fence, kind);
    const lease = this.#byFence.get(fence);
    if (!lease) return;
    lease.futile = true;
    if (kind === "lost") {
      lease.revoked = true;
      lease.lane.delete(lease);
      this.#byFence.delete(fence);
    }
    // After any other cause, the leader counts the slot until the attempt is reported.
    if (!this.#releaseUnstarted([lease])) this.post(["stop", lease.ticket, kind, reason ? `${text}: ${reason}` : text, lease.revoked]);
  }

  #releaseUnstarted(leases: Iterable<Lease>): boolean {
    let any = false;
    for (const lease of leases) {
      if (!this.#shared.claim(lease.ticket)) continue;
      this.#finish(lease, unstarted);
      any = true;
    }
    return any;
  }

  #finish(lease: Lease, outcome: Outcome, notify = false): void {
    this.#byTicket.delete(lease.ticket);
    if (lease.revoked) {
      this.outbox.forget(lease.fence);
      if (notify) this.post(["acknowledged", lease.ticket, false, false]);
    } else {
      lease.lane.delete(lease);
      this.#byFence.delete(lease.fence);
      const isInVain = lease.futile && typeof outcome === "string" && exceeds(outcome, smallValue);
      if (isInVain) outcome = { release: true, leaseLost: true };
      this.outbox.report(lease, outcome, notify ? lease.ticket : undefined);
    }
    this.#checkDrained();
  }

  /** Handles a message from the application's thread. */
  handle(message: ToSession): void {
    if (message[0] === "close") return this.#drain(message[1]);
    if (message[0] === "log") this.#shared.receiveLog(message[3]);
    const lease = this.#byTicket.get(message[1]);
    if (!lease) return; // the drain has released it
    switch (message[0]) {
      case "done":
        lease.lane.measure(message[4], message[5], lease.bytes);
        return this.#finish(lease, message[2], message[3]);
      case "stuck":
        lease.stuck = true;
        if (!lease.revoked) {
          this.outbox.report(lease, { failure: { ...message[2], stuck: true } }, message[3] ? lease.ticket : undefined);
        } else if (message[3]) {
          this.post(["acknowledged", lease.ticket, false, false]);
        }
        return this.#checkDrained();
      case "progress":
        this.outbox.progress({ fence: lease.fence, done: message[2], total: message[3], note: message[4] });
        break;
      case "log":
        this.outbox.log(lease, message[2], message[3], message[4]);
    }
    this.#updateTimer ??= setTimeout(() => {
      this.#updateTimer = undefined;
      this.#updatesDue = true;
      this.#wake();
    }, updateInterval);
  }

  #drain(limit: number): void {
    this.#draining = true;
    this.#releaseUnstarted(this.#byFence.values());
    after(Math.min(drainWarning, limit / 2), () => {
      if (this.leaving || this.#lingering || limit === 0) return;
      const what = describe([...this.#byTicket.values()]) || "the cluster to answer its reports";
      this.post(["warn", `the shutdown waits for ${what}: the grace period of its supervisor must exceed the drain of ${limit} ms`]);
    });
    after(Math.max(limit / 2, limit - stopMargin), () => this.#stopForShutdown());
    after(limit, () => {
      const released = [...this.#byTicket.values()].filter((lease) => !this.#keeps(lease));
      const count = released.filter((lease) => !lease.revoked).length;
      if (count > 0) this.post(["warn", `the shutdown is requeuing ${count} tasks whose handlers are still running`]);
      for (const lease of released) this.#finish(lease, { release: true, leaseLost: false });
      if (this.uploads.areAwaited) {
        this.post(["warn", "the shutdown waits for uploads: the grace period of its supervisor must cover them"]);
      }
      this.#afterUploads(() => this.#endDrain());
    });
    this.#checkDrained();
    this.#wake();
  }

  /** The work is done, so results outlast the drain for as long as their uploads advance. */
  #afterUploads(next: () => void): void {
    if (this.uploads.areAwaited) setTimeout(() => this.#afterUploads(next), uploadCheck);
    else next();
  }

  /** Stopping an at-most-once task would only make it fail. */
  #stopForShutdown(): void {
    for (const { ticket, atMostOnce } of this.#byTicket.values()) {
      if (!atMostOnce) this.post(["stop", ticket, "shutdown", "the worker is shutting down", false]);
    }
  }

  /** The process may live on after `close`, so a release would start a second copy beside the handler. */
  #keeps(lease: Lease): boolean {
    return (!lease.mayOverlap || lease.atMostOnce) && !lease.revoked;
  }

  #kept(): Lease[] {
    return [...this.#byTicket.values()].filter((lease) => this.#keeps(lease));
  }

  #checkDrained(): void {
    if (!this.#draining) return;
    if (this.#lingering) {
      if (this.outbox.fences.size === 0 && this.#unconfirmedSince === undefined) this.#linger();
      else this.#answerTimer ??= setTimeout(() => this.#linger(), this.#answerTimeout);
    } else if (this.outbox.fences.size === 0 && [...this.#byTicket.values()].every((lease) => lease.stuck)) {
      this.#endDrain();
    }
  }

  #endDrain(): void {
    if (this.#lingering) return;
    const kept = this.#kept();
    if (kept.length === 0) return this.#leave();
    this.post(["warn", `the worker has closed, but keeps the lease of ${describe(kept)} until the handler returns or the process ends`]);
    this.#lingering = true;
    this.#drainSent = false;
    this.#unconfirmedSince = now();
    this.heartbeat();
    this.#checkDrained();
  }

  /** Is called whenever a lingering session has no more answers to wait for. */
  #linger(): void {
    clearTimeout(this.#answerTimer);
    if (this.uploads.areAwaited) {
      this.#answerTimer = setTimeout(() => this.#linger(), uploadCheck);
      return;
    }
    this.#unconfirmedSince = undefined;
    [this.#answerTimer, this.#answerTimeout] = [undefined, this.ttl];
    const kept = this.#kept();
    if (kept.length === 0) this.#leave();
    else this.post(["lingering", kept.map((lease) => lease.ticket)]);
  }

  #leave(): void {
    this.leaving = true;
    this.#wake();
  }

  heartbeat(): void {
    this.#heartbeatDue = true;
    this.outbox.resend(false);
    this.#wake();
  }

  /** Returns the next message for the leader, if there is one. */
  take(): WorkRequest | undefined {
    if (this.goodbyeSent) return undefined;
    const message: WorkRequest = this.outbox.take(this.#updatesDue);
    message.finished = this.uploads.takeFinished();
    this.#updatesDue &&= this.outbox.hasUpdates;
    const beat = this.#heartbeatDue; // an empty message counts too, if the last heartbeat is unanswered
    this.#heartbeatDue = false;
    if (this.#heartbeatSent === undefined && (beat || this.#shared.leaseOver)) {
      message.heartbeat = true;
      this.#heartbeatSent = now();
    }
    for (const [queue, lane] of this.#lanes) {
      if (lane.changed && !this.#draining) message.prefetch = [...(message.prefetch ?? []), { queue, slots: lane.prefetch }];
      lane.changed = false;
    }
    if (this.#draining && !this.#drainSent) message.drain = this.#drainSent = true;
    if (message.drain && this.#lingering) message.stopped = true;
    if (this.leaving && this.outbox.allSent) {
      message.goodbye = this.goodbyeSent = true;
      // Any other lease is then an assignment that has crossed the drain.
      message.unstarted = this.#byFence.size === 0 && this.outbox.onlyUnstarted;
    }
    const { reports, logs, progress, finished, heartbeat, prefetch, drain, goodbye } = message;
    const hasNews = reports?.length || logs?.length || progress?.length || finished.length;
    return beat || heartbeat || prefetch || drain || goodbye || hasNews ? message : undefined;
  }
}

function describe(leases: Lease[]): string {
  const names = leases.slice(0, 10).map(({ kind, job }) => `task ${kind} of job ${job}`).join(", ");
  return leases.length > 10 ? `${names} and ${leases.length - 10} more` : names;
}

const causes: Record<string, [StopKind, string]> = {
  TIMEOUT: ["timeout", "the cluster has timed the attempt out"],
  JOB_CANCELED: ["canceled", "the job was canceled"],
  JOB_EXPIRED: ["canceled", "the job has expired"],
  JOB_FAILED: ["canceled", "the job has failed"],
};
