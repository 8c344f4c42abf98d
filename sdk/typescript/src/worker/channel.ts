// The two ways in which a session talks to the leader. Neither closes a stream or a poll on
// suspicion, because the leader would take that for the death of the process.
import { now } from "../duration";
import { isOverBodyLimit } from "../wire/body-limit";
import { asFanfoldError, readBody } from "../wire/connect";
import {
  type Hello, PollWorkRequest, type Report, SendWorkRequest, type TaskLog, WorkRequest, WorkResponse,
} from "../wire/messages";
import { abandon, type Nodes, type Route, service } from "../wire/nodes";
import { Stream } from "../wire/stream";
import { shortTries, shortTry } from "../wire/uplink";
import type { BackgroundUpload } from "./background-upload";
import type { Entry } from "./outbox";
import type { Session } from "./session";

const pollWait = 2000; // short, because a poll that has reached a frozen node looks the same
const pollGrace = 2000;
const usualSilence = pollWait + pollGrace;
/** All reports wait behind a message, and the cluster repeats a task that is not reported 20 s after its timeout. */
const maxSilence = 15_000;
const backendDown = [502, 503, 504];
const tooSlow = new Error("the reports need more time than a message has");
const isTooSlow = (error: unknown): boolean => error instanceof Error && error.cause === tooSlow;
/** The timeouts of the repeats of a large message, which the proxy may send to another node. */
const largeRepeats = [1000, 1000, 1000, 2000, 1000, 1000, 1000];
/** In bytes per millisecond. A small message's short try outlasts it, or the repeats would fill such a link. */
const slowestLink = 10;

export interface Channel {
  /** A node has begun to respond. */
  readonly answered: boolean;
  /** Returns the next message, or undefined at the end. The first one has the welcome. */
  receive(): Promise<WorkResponse | undefined>;
  send(message: WorkRequest): Promise<void>;
  close(): void;
}

export class StreamChannel implements Channel {
  readonly #stream: Stream;

  constructor(nodes: Nodes, route: Route, hello: Hello, onSilence: () => void) {
    const headers = hello.session ? { "Fanfold-Resume": "1" } : {}; // a node at its limit of streams still admits it
    // Behind a load balancer, a ping may reach another node. Without one, keep-alive messages would
    // make the leader take the worker for proxied, and wait longer after its death.
    this.#stream = new Stream(nodes, route.node, "Work", route.proxied, onSilence, headers);
    void this.send({ hello });
  }

  get answered(): boolean {
    return this.#stream.answered;
  }

  async receive(): Promise<WorkResponse | undefined> {
    const next = await this.#stream.messages.next();
    return next.done ? undefined : WorkResponse.decode(next.value);
  }

  async send(message: WorkRequest): Promise<void> {
    await this.#stream.send(WorkRequest.encode(message));
    if (message.goodbye) this.#stream.end();
  }

  close(): void {
    this.#stream.close();
  }
}

/** Returns a log as smaller ones. A single line is dropped. */
function divideLog({ lines = [], dropped = 0, ...place }: TaskLog): TaskLog[] {
  if (lines.length === 1) return [{ ...place, dropped: dropped + 1 }];
  const half = Math.floor(lines.length / 2);
  return [{ ...place, dropped, lines: lines.slice(0, half) }, { ...place, lines: lines.slice(half) }];
}

/** For proxies that pass only complete requests. A failed request breaks it like a stream. */
export class PollChannel implements Channel {
  answered = false;
  readonly #open = new Set<{ destroy(): void }>();
  /** The attempts that the leader has told the worker to stop. They must not end the next wait. */
  #revoked: string[] = [];
  #finished = false;

  constructor(
    readonly session: Session,
    readonly node: string,
    readonly hello: Hello,
    readonly onSilence: () => void,
    readonly background: BackgroundUpload,
  ) {}

  /** The session must have received the previous result, or the leader sends its assignments again. */
  async receive(): Promise<WorkResponse | undefined> {
    const { session, answered } = this;
    const hello = answered ? { ...this.hello, session: session.key, held: session.held() } : this.hello;
    const request = PollWorkRequest.encode({ hello, resumeOnly: answered, revoked: this.#revoked, waitMs: answered ? pollWait : 0 });
    const sent = now();
    let response: WorkResponse;
    try {
      response = await this.#call("PollWork", request, usualSilence);
    } catch (error) {
      if (this.#finished) return undefined;
      throw error;
    }
    const lost = response.welcome?.drop ?? [];
    if (answered) session.renew(sent, lost);
    this.answered = true;
    this.#revoked = [...lost, ...response.revokes.map((revoke) => revoke.fence)];
    return response;
  }

  async send(whole: WorkRequest): Promise<void> {
    const { session, background } = this;
    const work = background.take(whole, false);
    const request = SendWorkRequest.encode({ session: session.key, namespace: session.nodes.namespace, work });
    const { reports = [], logs = [] } = work;
    const divisible = reports.length + logs.length > 1;
    if (divisible && session.nodes.uplink.isTooSlowFor(request.length)) return this.#sendInParts(work);
    const isLarge = background.largeReports(work).length > 0;
    const call = (): Promise<WorkResponse> => this.#sendWork(request, work, isLarge);
    let response: WorkResponse;
    try {
      response = await (reports.length > 0 ? session.nodes.bodyLimit.confirm(request.length, call) : call());
    } catch (error) {
      if (isTooSlow(error)) return this.send(background.take(work, true));
      if (!isOverBodyLimit(error)) throw error;
      if (divisible) return this.#sendInParts(work);
      if (logs[0]?.lines?.length) return this.send({ ...work, logs: divideLog(logs[0]) });
      if (!reports[0]) throw error;
      session.outbox.setAside(reports[0]);
      return this.send({ ...work, reports: [] });
    }
    session.receive(response);
    if (work.goodbye) this.close();
  }

  /**
   * Repeats a request once if a backend is down. After a new hello, a proxy that takes turns could send it
   * to the same backend every time.
   */
  async #sendWork(request: Buffer, { reports = [], logs = [] }: WorkRequest, isLarge: boolean): Promise<WorkResponse> {
    const { uplink } = this.session.nodes;
    const send = (silence: number, abandoned?: AbortSignal): Promise<WorkResponse> => {
      abandoned?.addEventListener("abort", this.onSilence);
      return isLarge ? this.#sendLarge(request, reports, silence) : this.#sendSmall(request, silence);
    };
    try {
      return await uplink.measure(request.length, usualSilence, send, maxSilence);
    } catch (error) {
      // The node may have got the request, and would store its logs twice.
      if (logs.length > 0 || !backendDown.includes(asFanfoldError(error).proxyStatus ?? 0)) throw error;
    }
    return uplink.measure(request.length, usualSilence, send, maxSilence);
  }

  async #sendLarge(request: Buffer, reports: readonly Report[], firstSilence: number): Promise<WorkResponse> {
    for (const silence of [firstSilence, ...largeRepeats]) {
      try {
        return await this.#call("SendWork", request, silence, true);
      } catch (error) {
        if (!isTooSlow(error)) throw error;
        // Lost polls can replace one link after another before its tries are used up.
        const entries = this.session.outbox.largeAmong(reports);
        for (const entry of entries) entry.timeouts = (entry.timeouts ?? 0) + 1;
        if (this.#isFutile(entries)) throw error;
      }
    }
    throw new Error("no try was answered in time", { cause: tooSlow });
  }

  /** Whether a message with those large reports should get no more short tries. */
  #isFutile(entries: Entry[]): boolean {
    const { nodes: { uplink }, isDraining } = this.session;
    // More tries help against a frozen node. But on a slow link, they would waste most of a drain.
    const limit = uplink.suspectsNode && !isDraining ? 1 + largeRepeats.length : shortTries;
    const isOver = entries.some(({ revoked, timeouts = 0 }) => revoked === true || timeouts >= limit);
    return isOver || this.background.beside.isLinkFull || uplink.isStalled;
  }

  /** Sends a message without large reports. While a node seems frozen, short tries come before the usual one. */
  async #sendSmall(request: Buffer, silence: number): Promise<WorkResponse> {
    const short = shortTry + request.length / slowestLink;
    const mayBeLost = this.session.nodes.uplink.suspectsNode && !this.background.beside.isLinkFull;
    const isHurried = mayBeLost && short < usualSilence;
    for (let tries = 0; isHurried && tries < shortTries; tries++) {
      try {
        return await this.#call("SendWork", request, short, true);
      } catch (error) {
        if (!isTooSlow(error)) throw error;
      }
    }
    return this.#call("SendWork", request, silence);
  }

  /** Logs and progress come before the reports that end their tasks, and a goodbye comes last. */
  async #sendInParts({ logs = [], progress = [], reports = [], ...rest }: WorkRequest): Promise<void> {
    const logHalf = Math.ceil(logs.length / 2);
    const half = logHalf > 0 ? 0 : Math.floor(reports.length / 2);
    await this.send({ logs: logs.slice(0, logHalf), progress, reports: reports.slice(0, half) });
    await this.send({ ...rest, logs: logs.slice(logHalf), reports: reports.slice(half) });
  }

  /** After `silence` ms without a response, the link is in doubt, or a call that `givesUp` fails. */
  async #call(method: string, body: Buffer, silence: number, givesUp = false): Promise<WorkResponse> {
    if (this.#finished) throw new Error("the channel is closed");
    const { nodes } = this.session;
    const request = nodes.request(this.node, service + method, { "Content-Type": "application/proto" });
    const onSilence = (): void => {
      if (givesUp) return abandon(request, body.length, tooSlow);
      nodes.uplink.silent(body.length);
      this.onSilence();
    };
    const delay = 2 * this.background.beside.delay; // a new connection needs two round trips
    const timer = this.answered ? setInterval(onSilence, silence + delay) : undefined;
    this.#open.add(request);
    try {
      return WorkResponse.decode(await readBody(await nodes.response(this.node, request.end(body)), () => timer?.refresh()));
    } finally {
      clearInterval(timer);
      this.#open.delete(request);
    }
  }

  close(): void {
    this.#finished = true;
    for (const request of this.#open) request.destroy();
  }
}
