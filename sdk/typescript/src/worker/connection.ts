// Keeps a session connected. The leader takes a closed stream for a dead process. So a worker that
// suspects its link, or knows a better route, keeps using it until the leader has welcomed another.
// It also leaves a hello open that got no answer, because the leader may have attached it
// (docs/internals/sessions.md).
import { setTimeout as sleep } from "node:timers/promises";
import { now } from "../duration";
import { FanfoldError } from "../errors";
import { asFanfoldError, isTransient } from "../wire/connect";
import type { WorkRequest, WorkResponse } from "../wire/messages";
import { type Nodes, type Route, tryTimeout } from "../wire/nodes";
import { type Channel, PollChannel, StreamChannel } from "./channel";
import { ProxyPause } from "./proxy-pause";
import type { Listener, Session } from "./session";

const maxUnanswered = 3;
const directWait = 250; // for the test of the leader's own address, before a proxy or follower is used
const bufferingTimeout = 1000; // a proxy whose response takes longer is assumed to buffer the request
const hurriedTimeout = 1000; // of a hello after a silence, since a proxy may keep choosing a frozen node
const retestBuffering = 300_000;
const outageWarning = 5000;
const rejectionPause = 1000;
const goodbyeTimeout = 2000; // without an answer, the session ends by its TTL

/** A channel from its hello on. */
class Link {
  channel!: Channel;
  /** The channel may be dead. Its next message clears this. */
  doubted = false;
  /** Nothing has arrived since a heartbeat was last due. */
  quiet = false;
  sending = false;
  /** Why it can no longer be used. */
  error: FanfoldError | undefined;
  closed = false;
  heartbeats: NodeJS.Timeout | undefined;

  constructor(readonly node: string) {}

  close(): void {
    this.closed = true;
    clearInterval(this.heartbeats);
    this.channel.close();
  }
}

export class Connection implements Listener {
  /** The link that was welcomed last. */
  #link: Link | undefined;
  #unanswered: Link[] = [];
  /** Set while a hello awaits its welcome. */
  #joining: Promise<unknown> | undefined;
  /** When each proxy was last seen to hold a stream back. */
  readonly #buffering = new Map<string, number>();
  readonly #proxyPause = new ProxyPause();
  #changed = (): void => {};
  #finish = (): void => {};
  #flush: "soon" | "later" | undefined;
  #goodbyeTimer: NodeJS.Timeout | undefined;

  constructor(readonly session: Session, readonly nodes: Nodes) {
    session.listener = this;
  }

  /** Resolves when the session has left. */
  run(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#finish = resolve;
      this.#keepConnected().catch(reject);
    });
  }

  async #keepConnected(): Promise<never> {
    const { nodes } = this;
    let outageStart = now();
    let route: Route = { node: "", proxied: false };
    let refused = false; // a proxy has answered the last request itself
    let lost: Link | undefined;
    for (let tries = 0, warnAt = now() + outageWarning; ; ) {
      const link = this.#link;
      const trusted = link !== undefined && !link.error && !link.doubted;
      // After the goodbye, a hello would open another session.
      if (link && (this.session.goodbyeSent || (trusted && (nodes.leader || link.node) === link.node))) {
        await new Promise<void>((resolve) => (this.#changed = resolve));
        [tries, warnAt] = [0, now() + outageWarning];
        outageStart = now();
        if (link.error || link.doubted) nodes.leave(link.node);
        continue;
      }
      if (link?.error && link !== lost) {
        lost = link;
        // If each link took the same number of requests, round robin could break each one at the same point.
        const { proxyStatus } = link.error;
        refused = proxyStatus === 429 || (proxyStatus !== undefined && Math.random() < 0.5);
        await this.#spareProxy(link.error, 0);
      }
      try {
        // A survey would take the request for which a rate limit has room, or the turn of a good backend.
        const hurried = refused || link?.doubted;
        if (route.node !== nodes.pick()) route = { node: nodes.pick(), proxied: false };
        if (!hurried || !route.proxied) route = await nodes.survey(route.node, directWait, tries);
        if (!this.session.goodbyeSent) await this.#open(route.node, route.proxied, tries);
        refused = false;
        this.#proxyPause.welcomed();
        outageStart = now(); // the welcome has renewed the lease, even if the link ends at once
        await sleep(10); // a link that ends at once must not cause a busy loop
      } catch (thrown) {
        const error = asFanfoldError(thrown);
        refused = error.proxyStatus !== undefined;
        // STALE: the session has expired, and the next hello opens another. HTTP: a proxy has answered.
        const passes = isTransient(error.code) || error.code === "STALE" || (link && ["HTTP", "INTERNAL"].includes(error.code));
        if (!passes) {
          if (link) this.#fail(link, error); // only a new welcome ends the rejection
          this.session.rejected(error);
          nodes.leave(route.node);
          await sleep(rejectionPause);
          continue;
        }
        if (now() > warnAt && !trusted) {
          this.session.post(["warn", `the worker cannot reach a leader, and keeps trying: ${error.message}`]);
          warnAt = now() + 60_000;
        }
        const outage = now() - outageStart;
        await nodes.backOff(route.node, error, tries++);
        await this.#spareProxy(error, outage);
      }
    }
  }

  /** The pause is at most a heartbeat interval: a cluster that returns from an outage renews the lease. */
  async #spareProxy(error: FanfoldError, outage: number): Promise<void> {
    const pause = Math.min(this.#proxyPause.after(error, outage), this.session.heartbeatInterval);
    if (pause > 0) await sleep(pause);
  }

  /** Sends a hello. If the leader welcomes it, its link replaces all others. */
  async #open(node: string, proxied: boolean, tries: number): Promise<void> {
    const { session } = this;
    const link = new Link(node);
    const onSilence = (): void => this.#doubt(link);
    const polls = proxied && now() < (this.#buffering.get(node) ?? -Infinity) + retestBuffering;
    const sent = now();
    const hello = session.hello();
    link.channel = polls
      ? new PollChannel(session, node, hello, onSilence)
      : new StreamChannel(this.nodes, { node, proxied }, hello, onSilence);
    const testsProxy = proxied && !polls;
    let timeout = testsProxy ? bufferingTimeout : tryTimeout(tries);
    // Every fourth try gets the full time, in case the cluster is only slow.
    if (polls && this.#link?.doubted) timeout = tries % 4 === 3 ? tryTimeout(0) : hurriedTimeout;
    const greeting = this.#greet(link, timeout).then((first) => {
      for (const old of [this.#link, ...this.#unanswered]) old?.close();
      this.#unanswered = [];
      this.#link = link;
      this.nodes.hasSession = true;
      session.welcome(first.welcome!, sent);
      session.receive(first);
      void this.#serve(link);
    });
    this.#joining = greeting.catch(() => {}).then(() => (this.#joining = undefined));
    try {
      await greeting;
    } catch (thrown) {
      const { code, message, proxyStatus } = asFanfoldError(thrown);
      if (!testsProxy || link.channel.answered || !["OUTCOME_UNKNOWN", "HTTP"].includes(code)) throw thrown;
      this.#buffering.set(node, now());
      const error = new FanfoldError("UNAVAILABLE", `a stream does not pass the proxy: ${message}`);
      error.proxyStatus = proxyStatus;
      throw error;
    }
  }

  #greet(link: Link, timeout: number): Promise<WorkResponse> {
    return new Promise((resolve, reject) => {
      let answered = false;
      const giveUp = (): void => {
        if (answered) return;
        if (this.#unanswered.push(link) > maxUnanswered) this.#unanswered.shift()!.close();
        reject(new Error(`${link.node} has not answered within ${timeout} ms`));
      };
      const timer = setTimeout(() => setImmediate(giveUp), timeout); // first read what has arrived
      link.channel.receive().then((first) => {
        if (!first?.welcome) throw new Error(`${link.node} has not sent a welcome`);
        resolve(first);
      }).catch((error: Error) => {
        this.#unanswered = this.#unanswered.filter((other) => other !== link);
        link.close();
        reject(error);
      }).finally(() => {
        answered = true;
        clearTimeout(timer);
      });
    });
  }

  async #serve(link: Link): Promise<void> {
    const { session } = this;
    const polls = link.channel instanceof PollChannel;
    link.heartbeats = setInterval(() => {
      // This one connection may be dead while the node answers on others. Polls time out instead.
      if (link.quiet && !polls) this.#doubt(link);
      link.quiet = true;
      session.heartbeat();
      this.#changed(); // there may be a better route by now
    }, session.heartbeatInterval);
    this.wake(true);
    try {
      for (let message; (message = await link.channel.receive()); ) {
        link.doubted = link.quiet = false;
        // A hello that is under way does not list these assignments, so the leader would send them
        // again, perhaps after they have finished. The next poll must not overtake it either.
        while (this.#joining && (polls || message.assignments.length > 0)) await this.#joining;
        if (link.closed) return;
        session.receive(message);
      }
      throw new Error("the node has closed the stream");
    } catch (error) {
      if (!link.closed && session.goodbyeSent && !polls) this.#finish();
      this.#fail(link, error);
    }
  }

  #fail(link: Link, error: unknown): void {
    link.error ??= asFanfoldError(error);
    this.#changed();
  }

  #doubt(link: Link): void {
    link.doubted = true;
    this.#changed();
  }

  suspect(): void {
    if (this.#link) this.#doubt(this.#link);
  }

  /** Reports that are ready together share a message. With prefetched tasks left, they wait a millisecond for more. */
  wake(urgent: boolean): void {
    if (this.session.leaving) this.#goodbyeTimer ??= setTimeout(this.#finish, goodbyeTimeout);
    if (this.#flush === "soon" || (this.#flush && !urgent)) return;
    this.#flush = urgent ? "soon" : "later";
    if (urgent) setImmediate(() => void this.#sendAll());
    else setTimeout(() => void this.#sendAll(), 1);
  }

  async #sendAll(): Promise<void> {
    this.#flush = undefined;
    const link = this.#link;
    if (!link || link.sending) return;
    link.sending = true;
    try {
      let message: WorkRequest | undefined;
      while (!link.closed && !link.error && (message = this.session.take())) {
        await link.channel.send(message);
        if (message.goodbye && link.channel instanceof PollChannel) this.#finish();
      }
    } catch (error) {
      this.#fail(link, error);
    }
    link.sending = false;
  }
}
