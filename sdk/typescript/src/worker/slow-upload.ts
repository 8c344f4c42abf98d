// On a slow link, heartbeats and small reports wait behind large results. The lease would run out, which
// stops the tasks that must not overlap, and the tasks of those reports would time out and run again.
// So the worker sends both beside its link, in requests of their own.
import { now } from "../duration";
import { SendWorkRequest, type WorkRequest, WorkResponse } from "../wire/messages";
import { type Entry, isFinal, messageOf } from "./outbox";
import type { Session } from "./session";

/** Limits that time, because nothing proves that the upload advances. */
const maxWait = 300_000;
const checksPerTtl = 15;
/**
 * The heartbeats do not wait for each other: a full link loses packets, and TCP then takes longer than the lease
 * to repeat one.
 */
const beatsPerTtl = 8;
/** How long a measured delay is assumed. It spans several of those heartbeats. */
const delayLasts = 15_000;
/** How long the connection of a heartbeat is assumed. A proxy closes an unused one after about a minute. */
const connectionLasts = 30_000;
/** How long a message waits for that connection, which a proxy may have given to a frozen node. */
const maxHold = 1000;

export class SlowUpload {
  /** Of the link that was welcomed last. */
  #route = { node: "", polls: false };
  #checks: NodeJS.Timeout | undefined;
  /** When the first check found large reports. */
  #largeSince = Infinity;
  #lastBeat = -Infinity;
  /** A request with small reports is unanswered. */
  #overtaking = false;
  #delay = { took: 0, noted: -Infinity };

  constructor(readonly session: Session) {}

  /** Is called for each link that is welcomed. */
  follow(node: string, polls: boolean): void {
    if (node !== this.#route.node) this.#lastBeat = -Infinity;
    this.#route = { node, polls };
    clearInterval(this.#checks);
    this.#checks = setInterval(() => void this.#check(), this.session.ttl / checksPerTtl).unref();
  }

  /** How long a small request has recently taken during an upload, or 0. */
  get delay(): number {
    return now() - this.#delay.noted < delayLasts ? this.#delay.took : 0;
  }

  /** A frozen node has no such effect: it answers nothing, and the other nodes answer at once. */
  get isLinkFull(): boolean {
    return this.delay >= 1000;
  }

  /** Makes one request by the route of the latest link, which may end meanwhile. */
  async send(work: WorkRequest, timeout: number, abandoned?: AbortSignal): Promise<WorkResponse> {
    const { session } = this;
    const { nodes } = session;
    const held = work.heartbeat ? session.held() : [];
    const request = SendWorkRequest.encode({ session: session.key, namespace: nodes.namespace, work, held });
    return WorkResponse.decode(await nodes.post(this.#route.node, "SendWork", request, timeout, false, abandoned));
  }

  /**
   * The first heartbeat starts with large reports. If it probably needs a new connection, the message must wait for
   * the result: on a full link, a TLS handshake can outlast the lease.
   */
  noteMessage({ goodbye }: WorkRequest): Promise<void> | undefined {
    if (!this.session.outbox.tookMuch || !this.#isBeatDue) return undefined;
    const isCold = now() - this.#lastBeat > connectionLasts;
    const beat = this.#check();
    if (!beat || !isCold || goodbye) return undefined;
    return new Promise((resolve) => {
      setTimeout(resolve, Math.min(this.session.ttl / checksPerTtl, maxHold)).unref();
      void beat.then(resolve);
    });
  }

  get #isBeatDue(): boolean {
    return now() - this.#lastBeat >= this.session.ttl / beatsPerTtl;
  }

  get #waited(): number {
    return now() - Math.max(this.#largeSince, this.session.answeredAt);
  }

  /** Returns the heartbeat that it has started, if any. */
  #check(): Promise<void> | undefined {
    const { outbox, ttl, leaseLeft, heardAt } = this.session;
    const { polls } = this.#route;
    outbox.forgetArrivedLogs();
    if (!outbox.isLarge) {
      this.#largeSince = Infinity;
      return undefined;
    }
    this.#largeSince = Math.min(this.#largeSince, now());
    // The assignments on a stream that has stalled may be out of date, so its lease must end.
    const isStalled = !polls && now() - heardAt > ttl;
    if (isStalled || leaseLeft <= 0 || this.#waited > maxWait) return undefined;
    const beat = this.#isBeatDue ? this.#beat() : undefined;
    if (polls || this.#overtaking || this.#waited < ttl / checksPerTtl) return beat;
    // Copies of a backlog of small reports would only make that longer.
    const small = outbox.hasLargeReport ? outbox.oldestSmall() : [];
    if (small.length > 0) void this.#overtake(small);
    return beat;
  }

  async #beat(): Promise<void> {
    const { session } = this;
    const sent = now();
    this.#lastBeat = sent;
    const response = await this.send({ heartbeat: true }, session.ttl).catch(() => undefined);
    if (!response) return;
    this.#delay = { took: now() - sent, noted: now() };
    // The response overtakes the link's revocations, so it repeats them.
    session.apply({ ...response, heartbeat: false });
    session.extend(sent);
    if (this.#waited > session.ttl / 2 && session.outbox.isLarge) session.outbox.warnOfSlowUpload();
  }

  /** After a failure, the next check sends the reports again. */
  async #overtake(entries: Entry[]): Promise<void> {
    this.#overtaking = true;
    const message = messageOf(entries, this.session.outbox.heldUpLogs(entries));
    const response = await this.send(message, 2 * this.session.ttl).catch(() => undefined);
    this.#overtaking = false;
    // A rejection is left to the original, or both would be handled.
    this.session.acknowledge(entries, response?.acks.filter(isFinal) ?? []);
  }
}
