import { now } from "../duration";
import { asFanfoldError } from "./connect";
import { Nodes } from "./nodes";
import { Notes } from "./notes";
import { Submitter } from "./submitter";
import type { Target } from "./target";
import { Waiter } from "./waiter";

/** A client's connection to a cluster, which its tasks and jobs share. */
export class Api {
  readonly nodes: Nodes;
  readonly notes = new Notes();
  readonly submitter: Submitter;
  readonly waiter: Waiter;
  readonly namespace: string;
  readonly timeout: number;

  constructor(target: Target, timeout: number | undefined) {
    this.timeout = timeout ?? 30_000;
    this.nodes = new Nodes(target, target.token);
    this.nodes.failsFast = timeout === undefined;
    this.submitter = new Submitter(this.nodes, this.timeout, this.notes);
    this.waiter = new Waiter(this.nodes, this.notes);
    this.namespace = target.namespace;
  }

  readonly deadline = (): number => now() + this.timeout;

  /** Makes a call that is safe to repeat. A request that is not a Buffer is sent as JSON. */
  async change(method: string, request: object): Promise<void> {
    await this.#call(method, request, true);
  }

  /** Like change, but NOT_FOUND is no error: a try whose response was lost may have removed the thing. */
  async remove(method: string, request: object): Promise<void> {
    try {
      await this.change(method, request);
    } catch (error) {
      if (asFanfoldError(error).code !== "NOT_FOUND") throw error;
    }
  }

  async read<Response>(method: string, request: object): Promise<Response> {
    return JSON.parse(String(await this.#call(method, request, false))) as Response;
  }

  /** Like read, for a call that may change something. */
  async call<Response>(method: string, request: object): Promise<Response> {
    return JSON.parse(String(await this.#call(method, request, true))) as Response;
  }

  /** Yields the pages of a list in the client's namespace. */
  async *pages<Page>(method: string, request: object): AsyncGenerator<Page> {
    let pageToken: string | undefined;
    do {
      const page = await this.read<Page & { nextPageToken?: string }>(method, { namespace: this.namespace, ...request, pageToken });
      yield page as Page;
      pageToken = page.nextPageToken;
    } while (pageToken);
  }

  #call(method: string, request: object, changes: boolean): Promise<Buffer> {
    const body = Buffer.isBuffer(request) ? request : JSON.stringify(request);
    return this.nodes.retry(this.deadline(), changes, (node, timeout) => this.nodes.post(node, method, body, timeout));
  }
}
