// The two ways in which a session talks to the leader. Neither closes a stream or a poll on
// suspicion, because the leader would take that for the death of the process.
import { now } from "../duration";
import { asFanfoldError, isOverBodyLimit, readBody } from "../wire/connect";
import { type Hello, PollWorkRequest, SendWorkRequest, type TaskLog, WorkRequest, WorkResponse } from "../wire/messages";
import { abandon, type Nodes, type Route, service } from "../wire/nodes";
import { Stream } from "../wire/stream";
import type { Session } from "./session";
import { largeValue } from "./window";

const pollWait = 2000; // short, because a poll that has reached a frozen node looks the same
const pollGrace = 2000;
const usualSilence = pollWait + pollGrace;
const backendDown = [502, 503, 504];
const tooSlow = new Error("the message has timed out");
const isTooSlow = (error: unknown): boolean => error instanceof Error && error.cause === tooSlow;
/** The timeout of a try that may reach a frozen node, and is repeated at once. */
const shortTry = 1000;
const shortTries = 3;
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

  async send(work: WorkRequest): Promise<void> {
    const { session } = this;
    const request = SendWorkRequest.encode({ session: session.key, namespace: session.nodes.namespace, work });
    const { reports = [], logs = [] } = work;
    const divisible = reports.length + logs.length > 1;
    // The link may be too slow for a large message, so its halves are tried next.
    const halves = request.length > largeValue && (divisible || logs.length > 0);
    let response: WorkResponse;
    try {
      response = await this.#sendWork(request, work, halves);
    } catch (error) {
      if (!isOverBodyLimit(error) && !isTooSlow(error)) throw error;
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
  async #sendWork(request: Buffer, { logs = [] }: WorkRequest, givesUp: boolean): Promise<WorkResponse> {
    try {
      return await this.#sendPastFrozenNode(request, givesUp);
    } catch (error) {
      // The node may have got the request, and would store its logs twice.
      if (logs.length > 0 || !backendDown.includes(asFanfoldError(error).proxyStatus ?? 0)) throw error;
    }
    return this.#sendPastFrozenNode(request, givesUp);
  }

  /** While a node seems frozen, short tries come before the usual one. */
  async #sendPastFrozenNode(request: Buffer, givesUp: boolean): Promise<WorkResponse> {
    const short = shortTry + request.length / slowestLink;
    const isHurried = short < usualSilence && this.session.nodes.mayHitFrozenNode(this.node);
    for (let tries = 0; isHurried && tries < shortTries; tries++) {
      try {
        return await this.#call("SendWork", request, short, true);
      } catch (error) {
        if (!isTooSlow(error)) throw error;
      }
    }
    return this.#call("SendWork", request, usualSilence, givesUp);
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
      nodes.noteSilence();
      this.onSilence();
    };
    const timer = this.answered ? setInterval(onSilence, silence) : undefined;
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
