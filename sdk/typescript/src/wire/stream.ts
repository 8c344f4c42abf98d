import type { ClientRequest } from "node:http";
import { envelope, messagesOf } from "./connect";
import { type Nodes, service } from "./nodes";

// Silence is counted in checks rather than in time, so that a process that was suspended or busy
// does not blame the node.
const checkInterval = 250;
const keepAliveChecks = 14; // a node sends a keep-alive message every second
const pingChecks = 8;

/** A bidirectional stream on its own HTTP/1.1 connection (docs/decisions/streams-and-prefetch.md). */
export class Stream {
  /** The response has begun, so no proxy is buffering the request. */
  answered = false;
  readonly messages: AsyncGenerator<Buffer>;
  readonly #request: ClientRequest;
  readonly #watch: NodeJS.Timeout;
  #silentChecks = 0;

  /**
   * `onSilence` is called, perhaps repeatedly, if the node seems dead. The stream stays open. With
   * `keepAlive`, the node sends regular messages on it. Otherwise the node is pinged.
   */
  constructor(nodes: Nodes, node: string, method: string, keepAlive: boolean, onSilence: () => void, headers = {}) {
    const own = { "Content-Type": "application/connect+proto", ...(keepAlive && { "Fanfold-Keep-Alive": "1" }) };
    this.#request = nodes.request(node, service + method, { ...own, ...headers });
    const response = nodes.response(node, this.#request);
    response.catch(() => {}); // the reader of messages gets the error
    this.#watch = setInterval(() => {
      const checks = ++this.#silentChecks;
      if (keepAlive) {
        if (checks % keepAliveChecks === 0) onSilence();
      } else if (checks % pingChecks === 3) {
        void nodes.ping(node).then((alive) => alive || this.#silentChecks < checks || onSilence());
      }
    }, checkInterval).unref();
    this.messages = (async function* (stream: Stream) {
      try {
        const body = await response;
        stream.answered = true;
        yield* messagesOf(body, () => (stream.#silentChecks = 0));
      } finally {
        stream.close();
      }
    })(this);
  }

  /** Resolves when the message has been written or lost. The reader of messages learns of a loss. */
  send(message: Buffer): Promise<void> {
    return new Promise((resolve) => this.#request.write(envelope(message), () => resolve()));
  }

  /** Sets whether the stream keeps the process alive. */
  keepProcessAlive(keep: boolean): void {
    this.#request.socket?.[keep ? "ref" : "unref"]();
  }

  end(): void {
    this.#request.end();
  }

  close(): void {
    clearInterval(this.#watch);
    this.#silentChecks = -Infinity;
    this.#request.destroy();
  }
}
