import { setTimeout as sleep } from "node:timers/promises";
import { after, type Duration, millis, waitMillis } from "./duration";
import { FanfoldError, JobCanceled, JobFailed } from "./errors";
import { checkText, only, optional } from "./options";
import { parse } from "./values";
import type { Api } from "./wire/api";
import { download } from "./wire/blobs";
import { asFanfoldError, errorOf, isDenial, isTransient } from "./wire/connect";
import type { JobResult } from "./wire/messages";
import { Attempt, currentAttempt } from "./worker/attempt";

const retryPause = 1000; // after a rejected token or a proxy's error

export interface JobStatus {
  /** A job is RUNNING from its creation on, also while it waits. */
  state: "RUNNING" | "SUCCESS" | "FAILURE" | "CANCELED";
  created: Date;
  finished?: Date;
  steps: StepStatus[];
}

/** Names steps. In `sameKey` and `repeat`, "*" stands for all. */
export interface Answers {
  /** Nothing has happened under their keys. */
  noEffect?: string[];
  /** They run again under their old keys. */
  sameKey?: string[];
  /** They are to do their work again. */
  repeat?: string[];
}

export interface StepStatus {
  name: string;
  /** Such as PENDING, STARTED, RETRY or SUCCESS. */
  state: string;
  attempts: number;
  /** The latest report of the running handler. For a map: the items that have succeeded. */
  progress?: { done: number; total: number; note: string };
  /** The latest failure. */
  error?: { type: string; message: string };
}

export interface LogLine {
  time: Date;
  step: string;
  attempt: number;
  text: string;
}

// The API's JSON leaves out zero values, and writes 64-bit integers as strings.
interface StatusJson {
  job: {
    state: JobStatus["state"];
    createdMs: string;
    startsMs?: string;
    finishedMs?: string;
    steps?: {
      name: string;
      kind: string;
      state: string;
      attempts?: number;
      total?: string;
      succeeded?: string;
      retrying?: string;
      progress?: { done?: string; total?: string; note?: string };
      error?: { type?: string; message?: string };
    }[];
  };
}

interface LogsJson {
  entries?: { step: string; attempt?: number; line: { timeMs?: string; text?: string } }[];
  next?: string;
  more?: boolean;
}

/** A job that is stored in the cluster. */
export class Job<Out = unknown> {
  readonly #api: Api;

  /** @internal */
  constructor(
    api: Api,
    readonly id: string,
    /** The submission created nothing, and this is the job that has its ID or key. */
    readonly existing: boolean,
  ) {
    this.#api = api;
  }

  /**
   * Waits for the job's result, through outages. It throws JobFailed or JobCanceled, or after
   * `timeout` an error with the code NOT_ENDED. Giving up the wait does not cancel the job.
   */
  async result(options: { timeout?: Duration; signal?: AbortSignal } = {}): Promise<Out> {
    const { signal } = only(options, ["timeout", "signal"], "result");
    const timeout = optional(options.timeout, millis, "timeout");
    signal?.throwIfAborted();
    const { waiter } = this.#api;
    const attempt = currentAttempt.getStore();
    const cleanUp: (() => void)[] = [];
    let waiting = true;
    try {
      return await new Promise<Out>((resolve, reject) => {
        const patient = timeout !== undefined || signal !== undefined;
        let denial: FanfoldError | undefined;
        let release: () => void; // ends the current watch, or the pause before the next one
        const watch = (): void => {
          release = waiter.watch(this.id.toUpperCase(), receive, patient);
        };
        const receive = (outcome: JobResult | FanfoldError): void => {
          if (!(outcome instanceof Error)) {
            this.#valueOf(outcome, attempt, () => waiting).then(resolve, reject);
            return;
          }
          const reason = this.#reasonToEnd(outcome, attempt);
          if (reason) return reject(reason);
          denial = outcome;
          release();
          release = after(retryPause, watch);
        };
        watch();
        cleanUp.push(() => release());
        if (timeout !== undefined) {
          const why = (): string => {
            const last = waiter.outage ?? denial;
            return last ? `; the last error was: ${last.message}` : "";
          };
          cleanUp.push(after(timeout, () => reject(new FanfoldError("NOT_ENDED", `job ${this.id} has no result after ${timeout} ms${why()}`))));
        }
        if (signal) {
          const abort = (): void => reject(signal.reason as Error);
          signal.addEventListener("abort", abort);
          cleanUp.push(() => signal.removeEventListener("abort", abort));
        }
      });
    } finally {
      waiting = false;
      for (const step of cleanUp) step();
    }
  }

  /**
   * Returns what a wait throws after a permanent error, or else logs that it continues. A handler
   * outlasts a denial, because its retry would submit the job a second time.
   */
  #reasonToEnd(error: FanfoldError, attempt: Attempt | undefined): Error | undefined {
    if (!error.routeLost && !isDenial(error.code)) return error;
    if (attempt && !Attempt.hasEnded(attempt)) {
      const stopped = Attempt.stopReason(attempt);
      if (stopped) return stopped;
    } else if (!error.routeLost) {
      return this.#withAdvice(error);
    }
    this.#api.notes.log(`still waiting for jobs, which continue: ${error.message}`);
    return undefined;
  }

  /** Returns a copy, because the waits of a client share one error. */
  #withAdvice(denial: FanfoldError): FanfoldError {
    const advice = "so do not submit it again, but wait for it with valid credentials";
    return new FanfoldError(denial.code, `${denial.message}; job ${this.id} continues, ${advice}`, { cause: denial });
  }

  async #valueOf(outcome: JobResult, attempt: Attempt | undefined, waiting: () => boolean): Promise<Out> {
    const { state, result, large, error, refused } = outcome;
    if (refused) throw isDenial(refused.code) ? this.#withAdvice(errorOf(refused)) : errorOf(refused);
    if (state === "CANCELED") throw new JobCanceled(this.id, error?.message ?? "");
    if (state !== "SUCCESS") {
      const { type = "", message = "", stack = "", step = "", details, cause } = error ?? {};
      throw new JobFailed(this.id, { type, message, stack, step, ...(details && { details: parse(details) }), ...(cause && { cause }) });
    }
    while (large) {
      try {
        return parse(await download(this.#api.nodes, this.id, { result: true }, this.#api.deadline())) as Out;
      } catch (thrown) {
        if (!waiting()) throw thrown;
        const failure = asFanfoldError(thrown);
        if (isTransient(failure.code)) continue;
        const reason = this.#reasonToEnd(failure, attempt);
        if (reason) throw reason;
        await sleep(retryPause);
      }
    }
    return parse(result) as Out;
  }

  /** Cancels the job, unless it has finished, and signals its running handlers. */
  async cancel(reason = ""): Promise<void> {
    const request = { id: this.id, namespace: this.#api.namespace, reason: checkText(reason, "reason") };
    const { state } = await this.#api.call<{ state?: string }>("CancelJob", request);
    if (state === "SUCCESS" || state === "FAILURE") {
      this.#api.notes.log('cancel has no effect on a job that has finished; ff.call("PurgeJob", { id }) deletes one');
    }
  }

  /**
   * Runs a failed or canceled job again, from where it stopped. If that could repeat an effect, it
   * fails with the code CONFLICT, and names the steps and their keys. Look those up, and give an
   * answer for each step.
   */
  async retry(answers?: Answers): Promise<void> {
    await this.#api.change("RetryJob", { id: this.id, namespace: this.#api.namespace, answers });
  }

  /**
   * Starts a delayed job now, or after another delay. Without a delay, it also ends the backoff of
   * tasks that wait for a retry, which needs the role `operate`. It warns if it has no effect.
   */
  async promote(delay: Duration = 0): Promise<void> {
    const startInMs = waitMillis(delay, "delay");
    const request = { id: this.id, namespace: this.#api.namespace };
    // StartJob succeeds on a job that has started, so only the status tells what the job waits for.
    const { job } = await this.#api.read<StatusJson>("GetJob", request);
    const backsOff = job.steps?.some((step) => step.state === "RETRY" || step.retrying);
    if (backsOff && startInMs > 0) {
      throw new FanfoldError("CONFLICT", `job ${this.id} is in a backoff, which promote() can end but not change`);
    }
    if (job.startsMs || startInMs > 0) {
      await this.#api.change("StartJob", { ...request, startInMs });
    } else if (backsOff) {
      await this.#endBackoff();
    } else {
      this.#api.notes.log("promote has no effect on a job that is neither delayed nor waiting for a retry");
    }
  }

  async #endBackoff(): Promise<void> {
    try {
      await this.#api.change("RetryNow", { id: this.id, namespace: this.#api.namespace });
    } catch (error) {
      // Programs with a submit token rely on promote not to throw.
      if (asFanfoldError(error).code !== "FORBIDDEN") throw error;
      this.#api.notes.log("promote has no effect on a job that waits for a retry: the token needs the role operate");
    }
  }

  async input(): Promise<unknown> {
    return parse(await download(this.#api.nodes, this.id, { input: true }, this.#api.deadline()));
  }

  async status(): Promise<JobStatus> {
    const { job } = await this.#api.read<StatusJson>("GetJob", { id: this.id, namespace: this.#api.namespace });
    const steps = (job.steps ?? []).map(({ name, kind, state, attempts = 0, error, ...step }): StepStatus => {
      const progress = kind === "map" ? { done: step.succeeded, total: step.total, note: "" } : step.progress;
      return {
        name,
        state,
        attempts,
        ...(progress && { progress: { done: Number(progress.done ?? 0), total: Number(progress.total ?? 0), note: progress.note ?? "" } }),
        ...(error && { error: { type: error.type ?? "", message: error.message ?? "" } }),
      };
    });
    const finished = job.finishedMs && { finished: new Date(Number(job.finishedMs)) };
    return { state: job.state, created: new Date(Number(job.createdMs)), ...finished, steps };
  }

  /** Returns what the job's handlers have logged so far, oldest first. */
  async logs(): Promise<LogLine[]> {
    const lines: LogLine[] = [];
    for (let page: LogsJson = { more: true }; page.more; ) {
      page = await this.#api.read<LogsJson>("ListLogs", { id: this.id, namespace: this.#api.namespace, after: page.next });
      for (const { step, attempt = 0, line } of page.entries ?? []) {
        lines.push({ time: new Date(Number(line.timeMs ?? 0)), step, attempt, text: line.text ?? "" });
      }
    }
    return lines;
  }
}
