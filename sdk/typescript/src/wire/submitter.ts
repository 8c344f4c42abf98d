// Sends jobs in batches, without a timer: those that are added while a request is under way share
// the next one. There is one request at a time, so jobs are created in the order of their calls.
import { setImmediate as nextTurn } from "node:timers/promises"; // a test's fake timers replace the global
import { now } from "../duration";
import { FanfoldError } from "../errors";
import { asFanfoldError, errorOf, isTransient, isVerdict } from "./connect";
import { type Job, SubmitJobsRequest, SubmitJobsResponse } from "./messages";
import { maxRequest, type Nodes, tryTimeout } from "./nodes";
import type { Notes } from "./notes";
import { lateJobWarning, mayLeaveNoTrace } from "./repeats";

export const maxBatch = 1000;

export type Outcome = { id: string; existing: boolean } | FanfoldError;

/** The jobs of one call that share a unique key. None may overtake one that its caller may add again. */
export interface Sequence {
  stoppedBy?: FanfoldError;
}

interface Pending {
  /** The job as a whole request. Concatenated protobuf messages are one message. */
  data: Buffer;
  deadline: number;
  /** A try may have created the job. */
  unknown: boolean;
  /** The job's ID, if the cluster may not recognize a repeat. */
  unprotectedId: string | undefined;
  sequence: Sequence | undefined;
  settle(outcome: Outcome): void;
}

export class Submitter {
  #queue: Pending[] = [];
  #sending: Promise<void> | undefined;
  /** How many jobs at the head of the queue are sent one by one. */
  #singles = 0;

  constructor(readonly nodes: Nodes, readonly timeout: number, readonly notes: Notes) {}

  /** The job must have an ID, which makes repeats safe. */
  submit(job: Job, sequence?: Sequence): Promise<Outcome> {
    return new Promise((resolve) => {
      const data = SubmitJobsRequest.encode({ jobs: [job] });
      const settle = sequence ? stopping(sequence, resolve) : resolve;
      const unprotectedId = mayLeaveNoTrace(job) ? job.id : undefined;
      this.#queue.push({ data, deadline: now() + this.timeout, unknown: false, unprotectedId, sequence, settle });
      this.#sending ??= this.#sendAll();
    });
  }

  /** Resolves when every job has its outcome. */
  async flush(): Promise<void> {
    await this.#sending;
  }

  async #sendAll(): Promise<void> {
    for (let tries = 0; ; ) {
      await nextTurn(); // callers whose results arrived together submit again together
      if (this.#queue.length === 0) break;
      const batch = this.#withoutStopped(this.#take());
      if (batch.length === 0) continue;
      const node = this.nodes.pick();
      const error = await this.#send(node, batch, tries);
      if (!error) {
        tries = 0;
        continue;
      }
      await this.nodes.backOff(node, error, tries++, this.#queue[0]!.deadline);
      const late = this.#queue.findIndex((pending) => pending.deadline > now() && !this.nodes.unreachable(pending.deadline - this.timeout));
      for (const pending of this.#queue.splice(0, late < 0 ? Infinity : late)) pending.settle(this.nodes.givenUp(error, pending.unknown));
    }
    this.#sending = undefined;
  }

  #take(): Pending[] {
    const limit = Math.min(this.#queue.length, this.#singles > 0 ? 1 : maxBatch);
    this.#singles = Math.max(0, this.#singles - 1);
    let count = 1;
    for (let size = this.#queue[0]!.data.length; count < limit && (size += this.#queue[count]!.data.length) <= maxRequest; ) count++;
    return this.#queue.splice(0, count);
  }

  /** Fails the jobs whose sequence has stopped, and returns the others. */
  #withoutStopped(batch: Pending[]): Pending[] {
    return batch.filter((pending) => {
      const error = pending.sequence?.stoppedBy;
      if (error) pending.settle(this.nodes.givenUp(error, pending.unknown));
      return !error;
    });
  }

  /** Makes one try. If it fails temporarily for some jobs, it requeues them and returns the error. */
  async #send(node: string, batch: Pending[], tries: number): Promise<FanfoldError | undefined> {
    let outcomes: Outcome[];
    try {
      const timeout = Math.min(tryTimeout(tries), Math.max(batch.at(-1)!.deadline - now(), tries === 0 ? this.timeout : 1));
      const response = await this.nodes.post(node, "SubmitJobs", Buffer.concat(batch.map((pending) => pending.data)), timeout);
      const { results } = SubmitJobsResponse.decode(response);
      for (const { notes } of results) for (const note of notes) this.notes.log(note); // why no worker can run it yet
      outcomes = results.map((result) => (result.error ? errorOf(result.error) : result));
      if (outcomes.length !== batch.length) throw new FanfoldError("HTTP", `${node} does not respond like a Fanfold node`);
    } catch (thrown) {
      const error = asFanfoldError(thrown);
      if (batch.length > 1 && ["FORBIDDEN", "INVALID", "TOO_LARGE"].includes(error.code)) {
        // One job can get a whole request rejected, and the others may belong to other callers.
        this.#singles = batch.length;
        this.#queue = batch.concat(this.#queue);
        return;
      }
      outcomes = batch.map(() => error);
    }
    let error: FanfoldError | undefined;
    const left = batch.filter((pending, i) => {
      const outcome = outcomes[i]!;
      if (!(outcome instanceof FanfoldError)) {
        if (pending.unknown && outcome.id === pending.unprotectedId) this.notes.log(lateJobWarning);
        return pending.settle(outcome);
      }
      if (!isTransient(outcome.code)) return pending.settle(this.nodes.givenUp(outcome, pending.unknown));
      pending.unknown ||= outcome.code === "OUTCOME_UNKNOWN";
      error = outcome;
      return true;
    });
    if (error) this.#queue = left.concat(this.#queue);
    return error;
  }
}

/** Wraps `settle`, so that a temporary failure also stops the sequence. */
function stopping(sequence: Sequence, settle: (outcome: Outcome) => void): (outcome: Outcome) => void {
  return (outcome) => {
    if (outcome instanceof FanfoldError && !isVerdict(outcome.code)) sequence.stoppedBy ??= outcome;
    settle(outcome);
  };
}
