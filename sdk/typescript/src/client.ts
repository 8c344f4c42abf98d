import { type Duration, millis } from "./duration";
import { invalid } from "./errors";
import { buildGraph, type Ref, type Resolved } from "./graph";
import { Job } from "./job";
import { countJobs, type JobCounts, type JobFilter, type JobState, listJobs, listSchedules, type ScheduleStatus } from "./listing";
import { checkName, checkText, only, optional, type TaskOptions } from "./options";
import { Queue } from "./queue";
import { type Handler, Task, Workflow } from "./task";
import type { Received } from "./values";
import { Api } from "./wire/api";
import { inNamespace } from "./wire/namespace";
import { closedError } from "./wire/nodes";
import { type Target, targetOf } from "./wire/target";
import { type AnyTask, drainOf, Worker, type WorkerOptions } from "./worker/worker";

export interface ClientOptions {
  /** `host:port` or the URL of one or more nodes. The default is FANFOLD_ADDR, FANFOLD_CONTEXT, or 127.0.0.1:7400. */
  address?: string | readonly string[];
  /** The default is `"default"`. */
  namespace?: string;
  /** A directory from `fanfold tls init`. The default is FANFOLD_TLS. */
  certificates?: string;
  /** The application's API token, which handlers use too. The default is FANFOLD_TOKEN, or `workerToken`. */
  token?: string;
  /** The token with which workers fetch and report tasks. The default is FANFOLD_WORKER_TOKEN, or `token`. */
  workerToken?: string;
  /** Of a call, including its retries. The default is 30 s, or 2.5 s while no node has ever been reached. */
  timeout?: Duration;
}

/** Rejects a handler whose input would not arrive with its declared type, such as a `Date`. */
type CheckInput<In> = [Received<In>] extends [In] ? unknown : "the input must be JSON: declare a Date as string, a bigint as number | bigint";

/** A client of a cluster. It connects on first use, and does not keep an idle process alive. */
export class Fanfold {
  readonly #target: Target;
  readonly #api: Api;
  readonly #workers = new Set<Worker>();
  #closing = false;

  constructor(options: ClientOptions = {}) {
    only(options, ["address", "namespace", "certificates", "token", "workerToken", "timeout"], "Fanfold");
    optional(options.namespace || undefined, checkName, "namespace");
    this.#target = targetOf(options);
    this.#api = new Api(this.#target, optional(options.timeout, millis, "timeout"));
  }

  /** Declares a task. A program that only adds jobs can leave out the handler. */
  task<In = void, Out = unknown>(name: string, handler: Handler<In, Out> & CheckInput<In>): Task<In, Out>;
  /** With `ignoreResult`, the result is null whatever the handler returns. */
  task<In = void>(name: string, options: TaskOptions & { ignoreResult: true }, handler: Handler<In, unknown> & CheckInput<In>): Task<In, void>;
  task<In = void, Out = unknown>(name: string, options: TaskOptions, handler: Handler<In, Out> & CheckInput<In>): Task<In, Out>;
  task<In = unknown, Out = unknown>(name: string, options?: TaskOptions): Task<In, Out>;
  task<In, Out>(name: string, second: TaskOptions | Handler<In, Out> = {}, handler?: Handler<In, Out>): Task<In, Out> {
    return typeof second === "function" ? new Task(this.#api, name, {}, second) : new Task(this.#api, name, second, handler);
  }

  /** Declares a workflow. `build` runs once, now: it calls `step` and `map` of tasks, and returns the job's result. */
  workflow<In = void, Out = unknown>(name: string, build: (input: Ref<In>) => Out): Workflow<In, Resolved<Out>> {
    return new Workflow(this.#api, checkName(name, "workflow"), buildGraph(name, build));
  }

  /**
   * Returns a workflow or task that a worker has registered, in any language. Each job uses the
   * definition that is current when it is created, and an unknown name then fails with NOT_FOUND.
   */
  registered<In = unknown, Out = unknown>(name: string): Workflow<In, Out> {
    return new Workflow(this.#api, checkName(name, "workflow"), undefined);
  }

  /** Lists what workers have registered, by name. */
  async workflows(): Promise<{ name: string; task: boolean; workers: number }[]> {
    const { workflows = [] } = await this.#api.read<{ workflows?: { name: string }[] }>("ListWorkflows", { namespace: this.#api.namespace });
    return workflows.map((workflow) => ({ task: false, workers: 0, ...workflow }));
  }

  /** Starts a worker for these tasks. It keeps the process alive until it is closed. */
  worker(tasks: readonly AnyTask[], options: WorkerOptions = {}): Worker {
    if (this.#closing) throw closedError();
    const worker = new Worker(this.#target, tasks, options);
    this.#workers.add(worker);
    void worker.ended.then(() => this.#workers.delete(worker));
    // The address is right then, so the first call of a handler waits through an outage.
    worker.ready().then(() => (this.#api.nodes.failsFast = false), () => {});
    return worker;
  }

  /** Returns the job with this ID. If there is none, its methods fail with NOT_FOUND. */
  job<Out = unknown>(id: string): Job<Out> {
    return new Job(this.#api, checkText(id, "the job ID"), true);
  }

  /** Lists jobs, newest first. It fetches further pages as the loop needs them. */
  jobs(filter: JobFilter & { state?: JobState } = {}): AsyncIterable<Job> {
    return listJobs(this.#api, filter);
  }

  counts(filter: JobFilter = {}): Promise<JobCounts> {
    return countJobs(this.#api, filter);
  }

  schedules(): Promise<ScheduleStatus[]> {
    return listSchedules(this.#api);
  }

  /**
   * Calls any unary method of the API with its request in JSON, by default in the client's namespace.
   * A call whose response is lost is repeated.
   */
  async call<Response = unknown>(method: string, request: object = {}): Promise<Response> {
    if (!/^[A-Z][A-Za-z]+$/.test(method)) throw invalid("call takes the name of a method of the API, such as ListDead");
    return this.#api.call<Response>(method, inNamespace(method, request, this.#api.namespace));
  }

  queue(name: string): Queue {
    return new Queue(this.#api, name);
  }

  /** Deletes a schedule, if it exists. It needs the role `operate`. */
  async removeSchedule(name: string): Promise<void> {
    await this.#api.remove("DeleteSchedule", { namespace: this.#api.namespace, name: checkName(name, "schedule") });
  }

  /**
   * Closes the client's workers as `Worker.close` does; their handlers can use the client meanwhile.
   * Then it sends the jobs that were added, and fails all other calls with CLOSED.
   */
  async close(options: { drain?: Duration } = {}): Promise<void> {
    const drain = drainOf(options);
    this.#closing = true;
    await Promise.all([...this.#workers].map((worker) => worker.close({ drain })));
    await this.#api.submitter.flush();
    this.#api.nodes.close();
  }
}
