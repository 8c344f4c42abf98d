import { type Duration, millis } from "./duration";
import { BulkError, FanfoldError, invalid } from "./errors";
import { addStep, type Arg, buildGraph, type Ref } from "./graph";
import { Job } from "./job";
import {
  addOptionNames, type AddOptions, checkBoolean, checkInteger, checkName, checkText, jobFields, jobOptionNames, type JobOptions, newId, only,
  optional, stepOptions, taskOptionNames, type TaskOptions, unixMillis,
} from "./options";
import { type Limit, removeLimits, setLimit } from "./queue";
import { exceeds, maxInline, parse, type Received, stringify } from "./values";
import type { Api } from "./wire/api";
import { upload } from "./wire/blobs";
import { asFanfoldError } from "./wire/connect";
import { type Job as JobMessage, SetScheduleRequest } from "./wire/messages";
import { mayLeaveNoTrace, uniqueCaveat } from "./wire/repeats";
import { maxBatch, type Outcome, type Sequence } from "./wire/submitter";
import type { Context } from "./worker/context";

export type Handler<In, Out> = (input: In, context: Context) => Out | PromiseLike<Out>;

/** When a schedule creates jobs. It has either `cron` or `every`. */
export interface ScheduleOptions extends JobOptions {
  /** Five fields, or six with the seconds first. */
  cron?: string;
  /** The time zone of `cron`, such as `"Europe/Paris"`. The default is UTC. */
  zone?: string;
  every?: Duration;
  /** What a run does while the previous job is unfinished. The default is `"skip"`. */
  overlap?: "skip" | "allow" | "queue-one" | "cancel-old";
  start?: Date;
  end?: Date;
}

export interface MapOptions extends TaskOptions {
  /** How many items may be in progress at once. The default is 10,000. */
  maxParallel?: number;
  /** How many items may fail. They are left out of the results. */
  tolerate?: number;
}

const scheduleOptionNames = [...jobOptionNames, "cron", "zone", "every", "overlap", "start", "end"];

/** A job that is ready to be sent. */
interface Prepared {
  message: JobMessage;
  input: string;
  ownId: boolean;
}

/** What can be submitted: a task or a workflow. `More` are the additional options of its jobs. */
export abstract class Submittable<In, Out, More> {
  readonly #api: Api;
  readonly #moreNames: string[];
  readonly #addNames: string[];

  /** @internal */
  constructor(api: Api, readonly name: string, moreNames: string[]) {
    this.#api = api;
    this.#moreNames = moreNames;
    this.#addNames = [...addOptionNames, ...moreNames];
  }

  /** @internal It returns undefined if the cluster has the graph. */
  protected abstract graph(options: TaskOptions): string | undefined;

  /** Creates a job. It resolves once the job is stored durably. */
  async add(input: In, options?: AddOptions & More): Promise<Job<Out>> {
    const job = this.#prepare(input, this.#template(options), "the input");
    const outcome = await this.#submit(job);
    if (outcome instanceof FanfoldError) throw withJobId(explained(outcome, job), job);
    return this.#job(job, outcome);
  }

  /**
   * Creates a job for each input. All inputs and options are checked first. An error after that is
   * a BulkError, which lists the jobs that were created. Jobs that share a unique key keep their order.
   */
  async addBulk(
    inputs: Iterable<In>,
    options?: (AddOptions & More) | ((input: In, index: number) => AddOptions & More),
  ): Promise<Job<Out>[]> {
    if (typeof inputs === "string" || !(Symbol.iterator in Object(inputs))) throw invalid("addBulk takes an array of inputs");
    const shared = typeof options === "function" ? undefined : this.#template(options);
    if (shared?.id ?? shared?.key) throw invalid("each job needs its own id or key: pass a function that returns the options");
    const all = Array.from(inputs, (input, i) => {
      const template = shared ?? this.#template((options as (input: In, index: number) => AddOptions)(input, i));
      return this.#prepare(input, template, `input ${i}`);
    });
    const outcomes: Outcome[] = [];
    while (outcomes.length < all.length) {
      const pending: Promise<Outcome>[] = [];
      const sequences = new Map<string, Sequence>();
      for (const job of all.slice(outcomes.length, outcomes.length + maxBatch)) {
        pending.push(this.#submit(job, sequenceOf(job, sequences)));
        if (!job.message.input) break; // one upload at a time, which also keeps the order
      }
      const some = await Promise.all(pending);
      outcomes.push(...some);
      const error = some.find((outcome) => outcome instanceof FanfoldError);
      if (error) throw bulkError(explained(error, all[outcomes.indexOf(error)]!), all, outcomes);
    }
    return all.map((job, i) => this.#job(job, outcomes[i] as Exclude<Outcome, FanfoldError>));
  }

  /** Returns the unfinished job with this unique, throttle or debounce key, or else the job with this idempotency key. */
  async find(key: string, options: { sharedScope?: string } = {}): Promise<Job<Out> | undefined> {
    const request = { namespace: this.#api.namespace, workflow: this.name, key: checkText(key, "key"), ...only(options, ["sharedScope"], "find") };
    const { job } = await this.#api.read<{ job?: string }>("FindJob", request);
    return job ? new Job(this.#api, job, true) : undefined;
  }

  /** Cancels the job that `find` returns, and tells whether there was one. */
  async cancel(key: string, options: { sharedScope?: string } = {}): Promise<boolean> {
    const job = await this.find(key, options);
    await job?.cancel();
    return job !== undefined;
  }

  /** Creates or updates the schedule `name`. It needs the role `operate`. */
  async schedule(name: string, input: In, options: ScheduleOptions & More): Promise<void> {
    const { cron, zone, every, overlap, start, end } = only(options, [...scheduleOptionNames, ...this.#moreNames], "schedule");
    const graph = this.graph(options);
    const schedule = {
      ...jobFields(options),
      namespace: this.#api.namespace,
      name: checkName(name, "schedule"),
      cron: optional(cron, checkText, "cron"),
      zone: optional(zone, checkText, "zone"),
      everyMs: optional(every, millis, "every"),
      overlap: optional(overlap, checkText, "overlap")?.toUpperCase().replace("-", "_"),
      startMs: optional(start, unixMillis, "start"),
      endMs: optional(end, unixMillis, "end"),
      graph,
      workflow: graph ? undefined : this.name,
      input: { inline: stringify(input, "the input") },
    };
    await this.#api.change("SetSchedule", SetScheduleRequest.encode({ schedule }));
  }

  #template(options: AddOptions = {}): JobMessage {
    const template = jobFields(only(options, this.#addNames, `a job of ${this.name}`));
    template.namespace = this.#api.namespace;
    template.graph = this.graph(options);
    if (!template.graph) template.workflow = this.name;
    return template;
  }

  #prepare(value: In, template: JobMessage, what: string): Prepared {
    const input = stringify(value, what);
    const message = { ...template, id: template.id ?? newId(), input: exceeds(input, maxInline) ? undefined : { inline: input } };
    return { message, input, ownId: template.id === undefined };
  }

  #submit({ message, input }: Prepared, sequence?: Sequence): Promise<Outcome> {
    const api = this.#api;
    if (message.input) return api.submitter.submit(message, sequence);
    return upload(api.nodes, input, false, api.deadline)
      .then((value) => api.submitter.submit({ ...message, input: value }, sequence), asFanfoldError);
  }

  #job({ message, ownId }: Prepared, { id, existing }: { id: string; existing: boolean }): Job<Out> {
    // A job with an ID that this call has generated can only come from one of its own tries.
    return new Job(this.#api, id, existing && !(ownId && id === message.id));
  }
}

/** Objects that look equal conflict if their properties are in another order. Sorting those would change the input. */
function explained(error: FanfoldError, { message, input, ownId }: Prepared): FanfoldError {
  if (error.code !== "CONFLICT" || (ownId && !message.key) || !input.includes("{")) return error;
  return new FanfoldError(error.code, `${error.message} (inputs are compared as JSON text, so the order of properties counts)`);
}

/** Adds to an unknown outcome which job may exist, and how to repeat the call. */
function withJobId(error: FanfoldError, { message: job }: Prepared): FanfoldError {
  if (error.code !== "OUTCOME_UNKNOWN") return error;
  const { id, key } = job;
  let advice = `to avoid a second job, add it again with ${key ? "the same key" : `{ id: "${id!}" }`}`;
  if (mayLeaveNoTrace(job)) advice += uniqueCaveat;
  const message = `${error.message}; job ${id!} may exist: ${advice}`;
  const named = new FanfoldError(error.code, message, { cause: error.cause });
  named.jobId = id!;
  return named;
}

function sequenceOf({ message }: Prepared, sequences: Map<string, Sequence>): Sequence | undefined {
  const key = message.options?.unique?.key;
  if (!key) return undefined;
  if (!sequences.has(key)) sequences.set(key, {});
  return sequences.get(key);
}

function bulkError(cause: FanfoldError, jobs: Prepared[], outcomes: Outcome[]): BulkError {
  const created = new Map<number, string>();
  const unknown = new Map<number, string>();
  outcomes.forEach((outcome, i) => {
    if (!(outcome instanceof FanfoldError)) created.set(i, outcome.id);
    else if (outcome.code === "OUTCOME_UNKNOWN") unknown.set(i, jobs[i]!.message.id!);
  });
  const error = new BulkError(cause, created, unknown);
  if (jobs.some(({ message }, i) => unknown.has(i) && mayLeaveNoTrace(message))) error.message += uniqueCaveat;
  return error;
}

/** A named function from one JSON value to another. Create it with `Fanfold.task`. */
export class Task<In, Out> extends Submittable<In, Received<Out>, TaskOptions> {
  readonly #api: Api;
  readonly #graph: string;
  /** @internal */
  readonly options: TaskOptions;

  /** @internal */
  constructor(api: Api, name: string, options: TaskOptions & { ignoreResult?: boolean }, readonly handler: Handler<In, Out> | undefined) {
    super(api, checkName(name, "task"), taskOptionNames);
    if (handler !== undefined && typeof handler !== "function") throw invalid(`the handler of ${name} is not a function`);
    this.#api = api;
    const { ignoreResult, ...ofStep } = only(options, [...taskOptionNames, "ignoreResult"], `task ${name}`);
    this.options = ofStep;
    if (optional(ignoreResult, checkBoolean, "ignoreResult") && handler) {
      this.handler = async (input, context) => void (await handler(input, context)) as Out;
    }
    this.#graph = this.#build({});
  }

  /** For unit tests: calls the handler once, without a cluster. Its input and result pass through JSON. */
  async run(value: In, context: Partial<Context> = {}): Promise<Received<Out>> {
    if (!this.handler) throw invalid(`task ${this.name} has no handler`);
    const [input, job] = [parse(stringify(value, "the input")) as In, context.job ?? newId()];
    const result = await this.handler(input, {
      job, task: this.name, queue: this.options.queue ?? "default", input, attempt: 1, lastAttempt: false, key: `${job}/${this.name}/0`,
      fence: 1n, headers: {}, signal: new AbortController().signal, progress() {}, log() {}, ...context,
    });
    return parse(stringify(result, "the result")) as Received<Out>;
  }

  /** @internal */
  protected override graph({ queue, attempts, backoff, timeout, atMostOnce }: TaskOptions): string {
    if ((queue ?? attempts ?? backoff ?? timeout ?? atMostOnce) === undefined) return this.#graph;
    return this.#build({ queue, attempts, backoff, timeout, atMostOnce });
  }

  #build(options: TaskOptions): string {
    return buildGraph(this.name, (input) => this.step(input, options));
  }

  #stepOptions(options: TaskOptions): object {
    const given = Object.entries(options).filter(([, value]) => value !== undefined);
    return stepOptions({ ...this.options, ...Object.fromEntries(given) });
  }

  /** In a workflow: runs the task once the placeholders in `input` have their values. */
  step(input: Arg<In>, options: TaskOptions = {}): Ref<Received<Out>> {
    return addStep("task", this.name, input, this.#stepOptions(only(options, taskOptionNames, "step")));
  }

  /** In a workflow: runs the task for each item in parallel, and yields the results in order. */
  map(items: readonly In[] | Ref<readonly In[]>, options: MapOptions = {}): Ref<Received<Out>[]> {
    const { maxParallel, tolerate } = only(options, [...taskOptionNames, "maxParallel", "tolerate"], "map");
    return addStep("map", this.name, items, {
      ...this.#stepOptions(options),
      max_parallel: optional(maxParallel, (n, what) => checkInteger(n, 1, 10_000, what), "maxParallel"),
      tolerate: optional(tolerate, (n, what) => checkInteger(n, 0, 2 ** 40, what), "tolerate"),
    });
  }

  /** Sets or changes a limit for this task in the cluster. It needs the role `operate`. */
  limit(limit: Limit): Promise<void> {
    return setLimit(this.#api, "TASK", this.name, limit);
  }

  removeLimits(): Promise<void> {
    return removeLimits(this.#api, "TASK", this.name);
  }
}

/** A graph of tasks. Create it with `Fanfold.workflow` or `Fanfold.registered`. */
export class Workflow<In, Out> extends Submittable<In, Out, unknown> {
  readonly #graph: string | undefined;

  /** @internal */
  constructor(api: Api, name: string, graph: string | undefined) {
    super(api, name, []);
    this.#graph = graph;
  }

  /** @internal */
  protected override graph(): string | undefined {
    return this.#graph;
  }
}
