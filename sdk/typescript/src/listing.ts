import { Job } from "./job";
import { only } from "./options";
import type { Api } from "./wire/api";

const states = [
  "RUNNING", "SUCCESS", "FAILURE", "CANCELED",
  "PENDING", "THROTTLED", "STARTED", "RETRY", "SCHEDULED", "WAITING", "PAUSED", "COMPENSATING",
] as const;

/** The state of a job, or from PENDING on, what an unfinished job is doing. */
export type JobState = (typeof states)[number];

export interface JobFilter {
  queue?: string;
  task?: string;
  workflow?: string;
  partition?: string;
}

/** With `partial`, there are too many jobs, and only the newest were counted. */
export type JobCounts = Record<JobState, number> & { partial: boolean };

export interface ScheduleStatus {
  name: string;
  workflow: string;
  cron?: string;
  zone?: string;
  every?: number;
  /** Absent if the schedule is paused, or has no runs left. */
  next?: Date;
}

const filterNames = ["queue", "task", "workflow", "partition"];

/** @internal */
export async function countJobs(api: Api, filter: JobFilter): Promise<JobCounts> {
  type Counted = { total?: { states?: Record<string, string> }; partial?: boolean };
  const { total, partial = false } = await api.read<Counted>("CountJobs", { namespace: api.namespace, ...only(filter, filterNames, "counts") });
  return { ...Object.fromEntries(states.map((state) => [state, Number(total?.states?.[state] ?? 0)])), partial } as JobCounts;
}

/** @internal */
export async function* listJobs(api: Api, filter: object): AsyncGenerator<Job> {
  type Page = { jobs?: { id: string }[]; nextPageToken?: string };
  const request = { namespace: api.namespace, ...only(filter, ["state", ...filterNames], "jobs") };
  let page: Page = {};
  do {
    // Partial pages keep a long search from timing out.
    page = await api.read<Page>("ListJobs", { ...request, allowPartial: true, pageToken: page.nextPageToken });
    yield* (page.jobs ?? []).map(({ id }) => new Job(api, id, true));
  } while (page.nextPageToken);
}

/** @internal */
export async function listSchedules(api: Api): Promise<ScheduleStatus[]> {
  type Listed = { schedule: { name: string; cron?: string; zone?: string; everyMs?: string }; workflow: string; nextTickMs?: string };
  const all: ScheduleStatus[] = [];
  for await (const { schedules = [] } of api.pages<{ schedules?: Listed[] }>("ListSchedules", {})) {
    for (const { schedule: { name, cron, zone, everyMs }, workflow, nextTickMs } of schedules) {
      all.push({ name, workflow, ...(everyMs ? { every: Number(everyMs) } : { cron, zone }), ...(nextTickMs && { next: new Date(Number(nextTickMs)) }) });
    }
  }
  return all;
}
