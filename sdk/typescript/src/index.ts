/// <reference types="node" preserve="true" />
// The package is compiled to CommonJS alone, which ES modules can import. With two builds, a program
// could load both, and `instanceof` would miss the other's errors.
export { type ClientOptions, Fanfold } from "./client";
export type { Duration } from "./duration";
export {
  BulkError, FanfoldError, JobCanceled, JobFailed, NoEffect, Permanent, RateLimited, RetryAfter, Snooze,
  type StopKind, Stopped, type TaskError,
} from "./errors";
export type { Arg, Ref } from "./graph";
export type { Answers, Job, JobStatus, LogLine, StepStatus } from "./job";
export type { JobCounts, JobFilter, JobState, ScheduleStatus } from "./listing";
export { type AddOptions, type Backoff, type JobOptions, newId, type TaskOptions, type Unique } from "./options";
export type { Limit, Queue, Retention } from "./queue";
export type { Handler, MapOptions, ScheduleOptions, Task, Workflow } from "./task";
export type { Received } from "./values";
export type { Context } from "./worker/context";
export type { AnyTask, Worker, WorkerEvents, WorkerOptions } from "./worker/worker";
