import { EventEmitter } from "node:events";
import { hostname } from "node:os";
import { getCACertificates } from "node:tls";
import { Worker as Thread } from "node:worker_threads";
import { type Duration, millis, now } from "../duration";
import { FanfoldError, invalid } from "../errors";
import { checkInteger, checkName, checkText, only, optional, stepOptions } from "../options";
import { type Handler, Task } from "../task";
import type { Failure } from "../wire/messages";
import type { Target } from "../wire/target";
import type { Context } from "./context";
import { failureOf } from "./failure";
import { answerTimeout, type FromSession, maxSlots, type Setup, Shared, type Ticket, type ToSession } from "./protocol";
import { Runner } from "./runner";
import { source } from "./thread-source";

/** A task of any type. */
export interface AnyTask {
  readonly name: string;
  readonly handler: Handler<never, unknown> | undefined;
}

export interface WorkerOptions {
  /**
   * How many handlers run at once in each queue of the tasks. The default is 8. An object names the
   * queues to serve instead, each with its own number.
   */
  concurrency?: number | Record<string, number>;
  /** How many short tasks of each queue to fetch ahead at most. The default is 2,048; 0 turns it off. */
  prefetch?: number;
  /** How long the cluster waits for an unreachable worker. The default is 15 s. */
  leaseTtl?: Duration;
  /** The default is the host name and the process ID. */
  name?: string;
}

export interface WorkerEvents {
  /** The cluster has stored a result. */
  completed: [context: Context, result: unknown];
  /** The cluster has recorded a failed attempt. `dead` says that it was the last one. */
  failed: [context: Context, error: unknown, dead: boolean];
  /** Something needs attention, such as an outage. Without a listener, it goes to `console.warn`. */
  warning: [message: string];
  /**
   * The worker has stopped, for example because its token was rejected. Without a listener, a
   * rejected worker logs the error and keeps trying. If the process has no other work, it exits with 1.
   */
  error: [error: FanfoldError];
}

const maxWarningsPerMinute = 20;
const defaultDrain = 25_000;
const rejectionLogInterval = 30_000;

/**
 * The workers whose `ready` has failed, by what they serve. An application that then creates another
 * means it as a replacement, and must not end up with one for each of its tries.
 */
const replaceable = new Map<string, Worker>();

/** Runs tasks from its creation until `close`. Create it with `Fanfold.worker`. */
export class Worker extends EventEmitter<WorkerEvents> {
  readonly #thread: Thread;
  readonly #runner: Runner;
  readonly #unacknowledged = new Map<Ticket, { context: Context; value: unknown; failed: boolean }>();
  readonly #purpose: string;
  #connected: Promise<void>;
  /** @internal Resolves when the worker has stopped, for whatever reason. */
  readonly ended: Promise<void>;
  #closing = false;
  #lingering = false;
  #onEnded!: () => void;
  #onConnected!: { resolve(): void; reject(error: Error): void };
  #error: FanfoldError | undefined;
  /** Set from a rejection until the next welcome. */
  #rejection: { logAt: number } | undefined;
  #warnings = { count: 0, until: 0 };

  /** @internal */
  constructor(target: Target, tasks: readonly AnyTask[], options: WorkerOptions) {
    super();
    only(options, ["concurrency", "prefetch", "leaseTtl", "name"], "worker");
    const byName = checkTasks(tasks);
    const slots = slotsOf([...byName.values()], options.concurrency ?? 8);
    const shared = new Shared();
    const setup: Setup = {
      target,
      authorities: target.urls.some((url) => url.startsWith("https:")) ? getCACertificates() : undefined,
      memory: shared.memory,
      maxPrefetch: checkInteger(options.prefetch ?? 2048, 0, maxSlots, "prefetch"),
      hello: {
        namespace: target.namespace,
        worker: checkText(options.name ?? `${hostname()}-${process.pid}`, "name"),
        ttlMs: millis(options.leaseTtl ?? "15s", "leaseTtl"),
        queues: [...slots].map(([queue, slots]) => ({ queue, slots })),
        kinds: [...byName].map(([name, task]) => ({ name, defaults: JSON.stringify(stepOptions(task.options)) })),
      },
    };
    this.#purpose = JSON.stringify([target.urls, setup.hello]);
    void replaceable.get(this.#purpose)?.close();
    // The application's flags are of no use there, and a module that they preload must not run twice.
    const env = { ...process.env, NODE_OPTIONS: "" };
    const thread = (this.#thread = new Thread(source, { eval: true, workerData: setup, execArgv: [], env }));
    const host = {
      shared,
      post: (message: ToSession) => {
        if (this.#lingering && message[0] === "done") thread.ref(); // the process must not exit before the report
        thread.postMessage(message);
      },
      warn: this.#warn.bind(this),
      finished: this.#finished.bind(this),
    };
    this.#runner = new Runner(host, new Map([...byName].map(([name, task]) => [name, task.handler!])), slots);
    this.#connected = new Promise((resolve, reject) => (this.#onConnected = { resolve, reject }));
    this.#connected.catch(() => {}); // nobody has to call ready
    this.ended = new Promise((resolve) => (this.#onEnded = resolve));
    thread.on("message", (message: FromSession) => this.#receive(message));
    thread.on("error", (cause: Error) => {
      this.#error = new FanfoldError("INTERNAL", `the worker's thread has failed: ${cause.message}`, { cause });
    });
    thread.on("exit", () => {
      if (replaceable.get(this.#purpose) === this) replaceable.delete(this.#purpose);
      process.off("exit", this.#failExit);
      this.#onEnded();
      this.#runner.stopAll();
      this.#onConnected.reject(this.#error ?? new FanfoldError("CLOSED", "the worker is closed"));
      if (this.#error) this.#reportStop(this.#error);
      else if (this.#rejection && this.listenerCount("error") === 0) this.#failExit();
    });
  }

  /**
   * For liveness probes. It is false after an error, while the worker is rejected, and while handlers that
   * ignore their timeout hold all slots of a queue. It ignores outages, which a restart would not repair.
   */
  get healthy(): boolean {
    return !this.#error && !this.#rejection && !this.#runner.stuck;
  }

  /** Resolves once the worker has connected. It waits through an outage, and fails if the worker is rejected. */
  ready(): Promise<void> {
    this.#connected.catch(() => {
      if (!this.#error && !this.#closing) replaceable.set(this.#purpose, this);
    });
    return this.#connected;
  }

  /**
   * Shuts down gracefully. Running handlers continue for `drain` (25 s by default). Except with
   * `atMostOnce`, their signals are aborted 5 s before its end, but not before half of it. Tasks that
   * are stopped, or are still running at its end, are requeued without using up an attempt. The uploads
   * of results can take longer.
   *
   * A task under a concurrency limit, a unique key, a compensation or `atMostOnce` is not requeued
   * while its handler runs. It keeps its lease until the handler returns or the process ends.
   */
  async close(options: { drain?: Duration } = {}): Promise<void> {
    const drain = drainOf(options);
    // The default must not shorten a drain that is under way.
    if (drain !== undefined || !this.#closing) this.#thread.postMessage(["close", drain ?? defaultDrain] satisfies ToSession);
    this.#closing = true;
    if (this.#rejection) this.#thread.ref();
    await this.ended;
  }

  /** An `error` event without a listener would end the process, which may be a web server too. */
  #reportStop(error: FanfoldError): void {
    if (this.listenerCount("error") > 0) {
      this.emit("error", error);
      return;
    }
    console.error("fanfold: the worker has stopped:", error);
    this.#failExit();
  }

  readonly #failExit = (): void => {
    process.exitCode ??= 1;
  };

  /** The worker stops only if a listener learns of it. A proxy's answer may pass, so it never does for that. */
  #rejected(error: FanfoldError): void {
    if (error.code !== "HTTP" && this.listenerCount("error") > 0) {
      this.#error = error;
      void this.#thread.terminate();
      return;
    }
    this.#runner.stopAll();
    this.#onConnected.reject(error);
    if (!this.#rejection) process.once("exit", this.#failExit);
    this.#rejection ??= { logAt: 0 };
    if (now() >= this.#rejection.logAt) {
      this.#rejection.logAt = now() + rejectionLogInterval;
      console.error(`fanfold: the worker gets no jobs, and keeps trying: ${error.code}: ${error.message}`);
    }
    // A process that is only a worker exits, so that its supervisor shows the mistake.
    if (this.#closing) void this.#thread.terminate();
    else this.#thread.unref();
  }

  #welcomed(): void {
    this.#onConnected.resolve();
    if (!this.#rejection) return;
    this.#rejection = undefined;
    this.#connected = Promise.resolve();
    process.off("exit", this.#failExit);
    this.#thread.ref();
  }

  #receive(message: FromSession): void {
    switch (message[0]) {
      case "tasks":
        return this.#runner.add(message[1], message[2]);
      case "stop":
        return this.#runner.stop(message[1], message[2], message[3], message[4]);
      case "acknowledged":
        return this.#acknowledged(message[1], message[2], message[3]);
      case "connected":
        return this.#welcomed();
      case "rejected":
        return this.#rejected(new FanfoldError(message[1], message[2]));
      case "warn":
        return this.#warn(message[1]);
      case "lingering":
        return this.#linger(message[1]);
      case "ended":
        if (message[1]) this.#error = new FanfoldError(message[1].code, message[1].message);
    }
  }

  /** Lets `close` return. Only the handlers keep the process alive from here on. */
  #linger(tickets: Ticket[]): void {
    if (!tickets.every((ticket) => this.#runner.runs(ticket))) {
      // A report is on its way. Another message follows its answer, but `close` must return without one.
      setTimeout(this.#onEnded, answerTimeout).unref();
      return;
    }
    this.#lingering = true;
    this.#thread.unref();
    this.#onEnded();
  }

  #finished(ticket: Ticket, context: Context, value: unknown, failure?: Failure): boolean {
    if (this.listenerCount(failure ? "failed" : "completed") > 0) {
      this.#unacknowledged.set(ticket, { context, value, failed: failure !== undefined });
      return true;
    }
    if (failure) {
      // Quoting keeps control characters from the terminal.
      const error = JSON.stringify(`${failure.error?.type}: ${failure.error?.message}`);
      this.#warn(`task ${context.task} of job ${context.job} failed in attempt ${context.attempt}: ${error}`);
    }
    return false;
  }

  #acknowledged(ticket: Ticket, accepted: boolean, dead: boolean): void {
    const report = this.#unacknowledged.get(ticket);
    this.#unacknowledged.delete(ticket);
    if (!report || !accepted) return;
    try {
      if (report.failed) this.emit("failed", report.context, report.value, dead);
      else this.emit("completed", report.context, report.value);
    } catch (thrown) {
      // Nothing of the application is on the stack, so the error would end the process.
      const { message, stack } = failureOf(thrown).error ?? {};
      this.#warn(`a listener has thrown for job ${report.context.job}: ${JSON.stringify(stack || message)}`);
    }
  }

  #warn(message: string, always = false): void {
    // A listener that throws must not interrupt the report of an attempt.
    if (this.listenerCount("warning") > 0) return process.nextTick(() => this.emit("warning", message));
    if (always) return console.warn(`fanfold: ${message}`);
    if (now() >= this.#warnings.until) this.#warnings = { count: 0, until: now() + 60_000 };
    const count = ++this.#warnings.count;
    if (count > maxWarningsPerMinute) return;
    console.warn(`fanfold: ${message}${count === maxWarningsPerMinute ? " (more warnings are suppressed for up to a minute)" : ""}`);
  }
}

/** @internal */
export function drainOf(options: { drain?: Duration }): number | undefined {
  return optional(only(options, ["drain"], "close").drain, millis, "drain");
}

function checkTasks(tasks: readonly AnyTask[]): Map<string, Task<unknown, unknown>> {
  if (!Array.isArray(tasks) || tasks.length === 0) throw invalid("a worker takes an array of at least one task");
  const byName = new Map<string, Task<unknown, unknown>>();
  for (const given of tasks as unknown[]) {
    if (!(given instanceof Task)) throw invalid("a worker takes the results of Fanfold.task; for a workflow, list its tasks");
    const task = given as Task<unknown, unknown>;
    if (!task.handler) throw invalid(`task ${task.name} has no handler`);
    if ((byName.get(task.name) ?? task) !== task) throw invalid(`two tasks are named ${task.name}`);
    byName.set(task.name, task);
  }
  return byName;
}

function slotsOf(tasks: Task<unknown, unknown>[], concurrency: number | Record<string, number>): Map<string, number> {
  const slots = new Map(
    typeof concurrency === "object" ? Object.entries(concurrency) : tasks.map((task) => [task.options.queue ?? "default", concurrency]),
  );
  let total = 0;
  for (const [queue, n] of slots) total += checkInteger(n, 1, maxSlots, `the concurrency of queue ${checkName(queue, "queue")}`);
  checkInteger(total, 1, maxSlots, "the total concurrency");
  return slots;
}
