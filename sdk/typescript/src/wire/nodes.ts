// Sends requests to a cluster: finds its leader, and repeats what fails temporarily.
import http from "node:http";
import https from "node:https";
import { setTimeout as sleep } from "node:timers/promises";
import tls from "node:tls";
import { now } from "../duration";
import { FanfoldError } from "../errors";
import { asFanfoldError, isFromProxy, isNodeError, isTransient, isVerdict, readBody, responseError } from "./connect";
import { baseUrl, secureContext, type Target } from "./target";

export const service = "/fanfold.v1.Fanfold/";

/** The largest request, in bytes. Stock proxies accept 1 MiB. */
export const maxRequest = 900 << 10;

const largeRequest = 32 << 10;
const suspectFor = 30_000;
const retestAfter = 10_000;
const firstTimeout = 2500; // of a call, while no node has ever been reached
const tlsProblem = /CERT|SELF_SIGNED|UNABLE_TO_|UNKNOWN_CA|WRONG_VERSION_NUMBER|^EPROTO$/;

/**
 * Returns how long a node may be silent in the given try, from 0. A proxy may keep choosing a frozen
 * node, so most repeats are short. Every fourth is long, in case the cluster is only slow.
 */
export function tryTimeout(tries: number): number {
  return tries % 4 === 0 ? 5000 : 2000;
}

/**
 * Returns how long a survey waits for a node's status in the given try, from 0. A follower takes 2 s
 * to reject a token that it does not know, so with short tries alone it would seem silent forever.
 */
function statusTimeout(tries: number): number {
  return tries % 4 === 3 ? 5000 : 2000;
}

interface Status {
  clusterId?: string;
  nodeId?: string;
  leaderId?: string;
  leaderAddress?: string;
  proxied?: boolean;
}

/** The node for a stream, and whether a proxy is in front of it. */
export interface Route {
  node: string;
  proxied: boolean;
}

interface Agents {
  http: http.Agent;
  https: https.Agent;
}

function agentsFor({ certificates }: Target): Agents {
  const options = { keepAlive: true, maxFreeSockets: 16, noDelay: true };
  const agents = { http: new http.Agent(options), https: new https.Agent(options) };
  if (certificates) {
    agents.https.createConnection = (connection) => {
      const secured = { ...(connection as tls.ConnectionOptions), secureContext: secureContext(certificates) };
      return tls.connect(secured).setNoDelay();
    };
  }
  return agents;
}

export class Nodes {
  /** A worker was welcomed here, so a 404 means that a proxy has lost its route for now. */
  hasSession = false;
  readonly namespace: string;
  /** The leader's URL, or "" if it is unknown or cannot be reached directly. */
  leader = "";
  closed = false;
  /** Calls give up after `firstTimeout` while no node has ever been reached, since the address is probably wrong. */
  failsFast = false;
  readonly #target: Target;
  readonly #token: string;
  readonly #agents: Agents;
  /** The ID of the cluster behind the given addresses. */
  #cluster: string | undefined;
  readonly #nextTest = new Map<string, number>();
  readonly #proxied = new Map<string, boolean>();
  #next: number;
  #nextSurvey = 0;
  #answered = false;
  #lastSilence = -Infinity;
  /** The addresses whose last connection has failed. It is undefined from the first response on. */
  #unreached: Set<string> | undefined = new Set();

  constructor(target: Target, token: string) {
    this.#target = target;
    this.#token = token;
    this.namespace = target.namespace;
    this.#next = Math.floor(Math.random() * target.urls.length);
    this.#agents = agentsFor(target);
  }

  close(): void {
    this.closed = true;
    this.#agents.http.destroy();
    this.#agents.https.destroy();
  }

  pick(): string {
    return this.leader || this.#target.urls[this.#next]!;
  }

  /** Starts a request. A `background` one does not keep the process alive. */
  request(node: string, path: string, headers: http.OutgoingHttpHeaders, background = false): http.ClientRequest {
    if (this.closed) throw closedError();
    const url = new URL(node + path);
    headers["Connect-Protocol-Version"] = "1";
    headers["Fanfold-Address"] = url.host;
    headers["X-Fanfold-Namespace"] = this.namespace;
    if (this.#token) headers.Authorization = `Bearer ${this.#token}`;
    // Another cluster may take an advertised address over.
    if (this.#cluster && !this.#target.urls.includes(node)) headers["Fanfold-Cluster"] = this.#cluster;
    const method = headers["Content-Type"] ? "POST" : "GET";
    const request = url.protocol === "https:"
      ? https.request(url, { method, headers, agent: this.#agents.https })
      : http.request(url, { method, headers, agent: this.#agents.http });
    if (background) request.on("socket", (socket) => socket.unref());
    return request;
  }

  /** Returns a request's response, unless that is an error. */
  async response(node: string, request: http.ClientRequest): Promise<http.IncomingMessage> {
    const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
      request.on("response", resolve).on("error", (error) => reject(this.#connectionError(node, error)));
    });
    this.#unreached = undefined;
    if (response.statusCode !== 200) {
      const body = await readBody(response);
      const error = responseError(response, body);
      if (!isNodeError(body)) error.proxyStatus = response.statusCode;
      if (this.#answered && isFromProxy(response.statusCode, error.code)) error.routeLost = true;
      const unrouted = this.hasSession && response.statusCode === 404 && error.code === "HTTP";
      throw unrouted ? new FanfoldError("UNAVAILABLE", error.message, { cause: error }) : error;
    }
    this.#answered = true;
    return response;
  }

  #connectionError(node: string, cause: NodeJS.ErrnoException): FanfoldError {
    if (this.closed) return closedError();
    const message = `${node}: ${cause.message.trim() || cause.code}`;
    const problem = tlsProblem.test(cause.code ?? "");
    // Once the settings have worked, a TLS error concerns one node, or is about to be repaired.
    if (problem && !this.#answered) {
      const { token, certificates } = this.#target;
      const isPlain = token && !certificates && /wrong.version.number|packet.length.too.long/i.test(cause.message);
      const advice = isPlain
        ? `with a token, TLS is the default: to send the token in clear text, write ${node.replace("https:", "http:")}`
        : "check FANFOLD_TLS";
      return new FanfoldError("TLS", `${message}; ${advice}`, { cause });
    }
    const unsent = problem || ["connect", "getaddrinfo"].includes(cause.syscall ?? "") || cause instanceof AggregateError;
    if (unsent) this.#unreached?.add(node);
    else this.#unreached?.delete(node);
    return new FanfoldError(unsent ? "UNAVAILABLE" : "OUTCOME_UNKNOWN", message, { cause });
  }

  get #neverReached(): boolean {
    return this.#target.urls.every((url) => this.#unreached?.has(url));
  }

  /** Reports whether a call that began at `started` should give up before its deadline. */
  unreachable(started: number): boolean {
    return this.failsFast && this.#neverReached && now() >= started + firstTimeout;
  }

  /** Returns the error of a call that ends with `last`. `unknown` says that one of its tries may have had an effect. */
  givenUp(last: FanfoldError, unknown: boolean): FanfoldError {
    const wrap = (code: string, message: string): FanfoldError => new FanfoldError(code, message, { cause: last });
    if (unknown && !isVerdict(last.code)) return wrap("OUTCOME_UNKNOWN", `the call may or may not have taken effect: ${last.message}`);
    if (last.code === "UNAVAILABLE" && this.#neverReached) {
      return wrap(last.code, `no node responds (${last.message}): start one with \`fanfold dev\`, or set FANFOLD_ADDR or the option address`);
    }
    return last.code === "OUTCOME_UNKNOWN" ? wrap("UNAVAILABLE", last.message) : last;
  }

  /** Makes one try of a call, or posts bytes to a path. It fails when the node has been silent for `timeout`. */
  async post(node: string, method: string, body: Buffer | string, timeout: number, background = false): Promise<Buffer> {
    const callType = typeof body === "string" ? "json" : method === "ReadValue" ? "connect+proto" : "proto";
    const [path, type] = method.startsWith("/") ? [method, "octet-stream"] : [service + method, callType];
    const request = this.request(node, path, { "Content-Type": `application/${type}` }, background);
    const timer = abortWhenSilent(request, timeout, body.length, () => this.noteSilence());
    try {
      const response = await this.response(node, request.end(body));
      if (response.headers["fanfold-follower"]) this.#lookForLeader(node);
      return await readBody(response, () => timer.refresh());
    } finally {
      clearTimeout(timer);
    }
  }

  /** Notes a request that has timed out. */
  noteSilence(): void {
    this.#lastSilence = now();
  }

  /** Whether that address is a proxy, and a node has seemed frozen lately. */
  mayHitFrozenNode(node: string): boolean {
    return now() < this.#lastSilence + suspectFor && this.#proxied.get(node) === true;
  }

  /** Reports whether a node responds at all. */
  async ping(node: string): Promise<boolean> {
    if (this.closed) return false;
    const request = this.request(node, "/livez", {}, true);
    const timer = abortWhenSilent(request, 3000);
    const alive = await new Promise<boolean>((resolve) => {
      request.on("error", () => resolve(false)).on("response", (response) => resolve(Boolean(response.resume()))).end();
    });
    clearTimeout(timer);
    return alive;
  }

  /**
   * Calls `attempt` until it succeeds, fails permanently, or `deadline` has passed. `changes` says
   * that a try without a response may have had an effect.
   */
  async retry<T>(
    deadline: number,
    changes: boolean,
    attempt: (node: string, timeout: number, tries: number) => Promise<T>,
  ): Promise<T> {
    const started = now();
    let unknown = false;
    for (let tries = 0; ; tries++) {
      const node = this.pick();
      try {
        return await attempt(node, Math.max(1, Math.min(tryTimeout(tries), deadline - now())), tries);
      } catch (thrown) {
        const error = asFanfoldError(thrown);
        if (!isTransient(error.code)) throw this.givenUp(error, changes && unknown);
        unknown ||= error.code === "OUTCOME_UNKNOWN";
        await this.backOff(node, error, tries, deadline);
        if (now() >= deadline || this.unreachable(started)) throw this.givenUp(error, changes && unknown);
      }
    }
  }

  /** Chooses the node for the next try after a temporary error, and waits until that try is due. */
  async backOff(node: string, error: FanfoldError, tries: number, deadline = Infinity): Promise<void> {
    if (error.code !== "OVERLOADED") this.leave(node);
    if (error.leader) void this.#follow(error.leader);
    const pause = error.retryAfter + 1 + Math.random() * 25 * 2 ** Math.min(tries, 4);
    await sleep(Math.max(1, Math.min(pause, deadline - now())));
  }

  /** Notes that a node does not respond, or does not lead. */
  leave(node: string): void {
    if (this.leader === node) this.leader = "";
    if (this.#target.urls[this.#next] === node) this.#next = (this.#next + 1) % this.#target.urls.length;
  }

  /** Asks a node for the leader, and waits up to `wait` for the test of the leader's address. */
  async survey(node: string, wait: number, tries = 0): Promise<Route> {
    const status = await this.#status(node, wait === 0, tries);
    if (status.leaderAddress && (status.proxied || status.nodeId !== status.leaderId)) {
      await Promise.race([this.#follow(status.leaderAddress), sleep(wait)]);
      node = this.leader || node;
    }
    return { node, proxied: this.#proxied.get(node) ?? false };
  }

  #lookForLeader(node: string): void {
    if (now() < this.#nextSurvey) return;
    this.#nextSurvey = now() + 1000;
    this.survey(node, 0).catch(() => {}); // calls work through the follower too
  }

  async #status(node: string, background: boolean, tries = 0): Promise<Status> {
    try {
      const response = await this.post(node, "ClusterStatus", '{"brief":true}', statusTimeout(tries), background);
      const status = JSON.parse(String(response)) as Status;
      this.#proxied.set(node, status.proxied ?? false);
      if (this.#target.urls.includes(node)) this.#cluster = status.clusterId ?? this.#cluster;
      return status;
    } catch (error) {
      if (asFanfoldError(error).code === "FORBIDDEN") return {}; // the token may permit the call itself
      throw error;
    }
  }

  /**
   * Uses the address that a leader advertises, once it has passed a test. It may be unreachable from
   * here, while a follower or proxy works. If it was not given, it may belong to another cluster.
   */
  async #follow(address: string): Promise<void> {
    const { urls, certificates } = this.#target;
    let url = baseUrl(address, certificates !== "");
    if (!certificates && urls.some((given) => given.startsWith("https:"))) {
      url = urls.find((given) => given === baseUrl(address, true)) ?? ""; // never send the token unencrypted
    }
    if (!url || this.leader === url || now() < (this.#nextTest.get(url) ?? 0)) return;
    this.#nextTest.set(url, now() + retestAfter);
    try {
      const given = urls.includes(url);
      if (!given && !this.#cluster) await this.#status(urls[this.#next]!, true);
      const { clusterId } = await this.#status(url, true);
      if (!given && (!clusterId || clusterId !== this.#cluster)) return;
      this.#nextTest.delete(url);
      this.leader = url;
    } catch {
      // The given addresses remain in use.
    }
  }
}

/** The abort waits one turn, because a response may have arrived while the event loop was blocked. */
function abortWhenSilent(request: http.ClientRequest, timeout: number, size = 0, onAbort?: () => void): NodeJS.Timeout {
  const abort = (): void => {
    onAbort?.();
    const syscall = request.socket?.connecting ? "connect" : undefined; // then nothing was sent
    const error = new Error(`no ${syscall ? "connection" : "response"} within ${Math.round(timeout)} ms`);
    abandon(request, size, Object.assign(error, { syscall }));
  };
  return setTimeout(() => setImmediate(abort), timeout).unref();
}

/**
 * Ends a request of that size. A large one resets its connection, or the system would still send the rest, and fill
 * a slow link with it. Node.js cannot do that for TLS.
 */
export function abandon(request: http.ClientRequest, size: number, error: Error): void {
  const { socket, destroyed } = request;
  if (size >= largeRequest && !destroyed && socket && !socket.connecting && !(socket instanceof tls.TLSSocket)) {
    request.emit("error", error); // the reset would be reported as a hang-up
    socket.resetAndDestroy();
  }
  request.destroy(error);
}

export function closedError(): FanfoldError {
  return new FanfoldError("CLOSED", "the client is closed");
}
