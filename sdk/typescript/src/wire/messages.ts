// The messages of sdk/api/v1 that the SDK exchanges as protobuf, with the fields that it uses. A
// test compares them with the .proto files.
import { bool, bytes, type Decoded, type Encodable, list, message, opaque, text, uint, uint64 } from "./protobuf";

export const MapEntry = message({ key: [1, text], value: [2, text] });
export const ErrorInfo = message({
  code: [1, text], message: [2, text], leader: [3, text], retryAfterMs: [4, uint],
});
export const TaskError = message({
  type: [1, text], message: [2, text], stack: [3, text], step: [4, text], details: [6, text], cause: [7, text],
});

export const Blob = message({ id: [1, bytes], size: [2, uint], sha256: [3, bytes] });
export const Value = message({ inline: [1, text], blob: [2, Blob] });
export const PutChunkRequest = message({ blob: [1, bytes], index: [2, uint], data: [3, bytes], result: [4, bool] });
export const ReadValueRequest = message({ id: [1, text], namespace: [2, text], input: [3, bool], result: [4, bool], task: [6, opaque] });
export const ReadValueResponse = message({ data: [1, bytes] });

export const Unique = message({
  mode: [1, text], key: [2, text], scope: [4, text], onConflict: [5, text], periodMs: [6, uint], maxMs: [7, uint],
  sharedScope: [9, text],
});
export const JobOptions = message({
  partition: [1, text], priority: [2, uint], timeoutMs: [12, uint], noDefaults: [13, list(text)], startInMs: [19, uint],
  unique: [20, Unique], headers: [60, list(MapEntry)],
});
export const Job = message({
  id: [1, text], namespace: [2, text], graph: [3, text], input: [4, Value], notBeforeMs: [5, uint], retainMs: [6, uint],
  key: [7, text], options: [8, JobOptions], workflow: [21, text],
});
export const SubmitJobsRequest = message({ jobs: [1, list(Job)] });
export const SubmitResult = message({ id: [1, text], existing: [2, bool], error: [3, ErrorInfo], notes: [4, list(text)] });
export const SubmitJobsResponse = message({ results: [1, list(SubmitResult)] });

export const Schedule = message({
  namespace: [1, text], name: [2, text], cron: [3, text], everyMs: [4, uint], zone: [5, text], graph: [6, text],
  input: [7, Value], retainMs: [8, uint], options: [9, JobOptions], overlap: [12, text], startMs: [13, uint], endMs: [14, uint],
  workflow: [21, text],
});
export const SetScheduleRequest = message({ schedule: [1, Schedule] });

export const JobResult = message({
  id: [1, text], state: [2, text], result: [3, text], large: [4, bool], error: [5, TaskError], refused: [6, ErrorInfo],
});
export const AwaitJobsRequest = message({ ids: [1, list(text)], namespace: [2, text] });
export const PollJobsRequest = message({ ids: [1, list(text)], namespace: [2, text], waitMs: [3, uint] });
export const AwaitJobsResponse = message({ results: [1, list(JobResult)] });

export const Fence = message({ index: [1, uint64], pos: [2, uint64] });
export const Task = message({ shard: [3, uint64] });
export const QueueSlots = message({ queue: [1, text], slots: [2, uint] });
export const TaskKind = message({ name: [1, text], defaults: [3, text] });
export const Hello = message({
  session: [1, uint64], held: [2, list(opaque)], namespace: [3, text], worker: [4, text], queues: [5, list(QueueSlots)],
  kinds: [6, list(TaskKind)], ttlMs: [8, uint], nonce: [9, bytes], isolate: [91, bool], sequence: [92, uint],
  reportsLostLeases: [93, bool],
});
export const Failure = message({
  error: [1, TaskError], permanent: [2, bool], retryAfterMs: [3, uint], snooze: [4, bool], rateLimitedMs: [25, uint],
  timeout: [36, bool], stuck: [37, bool], noEffect: [41, bool],
});
export const Report = message({
  fence: [1, opaque], task: [2, opaque], result: [3, Value], failure: [4, Failure], release: [5, bool], leaseLost: [6, bool],
  unstarted: [7, bool],
});
export const Progress = message({ fence: [1, opaque], done: [2, uint], total: [3, uint], note: [4, text] });
export const LogLine = message({ timeMs: [1, uint], text: [3, text] });
export const TaskLog = message({ fence: [1, opaque], task: [2, opaque], lines: [3, list(LogLine)], dropped: [4, uint] });
export const Finished = message({ fence: [1, opaque], task: [2, opaque] });
export const WorkRequest = message({
  hello: [1, Hello], reports: [2, list(Report)], heartbeat: [3, bool], drain: [4, bool], goodbye: [5, bool],
  progress: [6, list(Progress)], prefetch: [7, list(QueueSlots)], unstarted: [8, bool], stopped: [9, bool],
  finished: [11, list(Finished)], logs: [50, list(TaskLog)],
});
export const PollWorkRequest = message({ hello: [1, Hello], resumeOnly: [2, bool], revoked: [3, list(opaque)], waitMs: [4, uint] });
export const SendWorkRequest = message({ session: [1, uint64], namespace: [2, text], work: [3, WorkRequest] });

export const Welcome = message({
  session: [1, uint64], ttlMs: [2, uint], heartbeatMs: [3, uint], resumed: [4, bool], drop: [5, list(opaque)],
});
export const Assignment = message({
  fence: [1, opaque], task: [2, opaque], kind: [3, text], step: [4, text], job: [5, text], attempt: [7, uint],
  timeoutMs: [9, uint], input: [10, text], large: [11, bool], queue: [12, text], mayOverlap: [13, bool],
  atMostOnce: [14, bool], maxAttempts: [15, uint], hardTimeoutMs: [36, uint], headers: [51, list(MapEntry)], undone: [54, uint],
});
export const Ack = message({ fence: [1, opaque], accepted: [2, bool], code: [3, text], message: [4, text], dead: [5, bool] });
export const Revoke = message({ fence: [1, opaque], cause: [2, text], reason: [50, text] });
export const WorkResponse = message({
  welcome: [1, Welcome], assignments: [2, list(Assignment)], acks: [3, list(Ack)], revokes: [4, list(Revoke)], heartbeat: [5, bool],
  clusterVersion: [6, uint],
});

export type Value = Encodable<typeof Value>;
export type Unique = Encodable<typeof Unique>;
export type Job = Encodable<typeof Job>;
export type Hello = Encodable<typeof Hello>;
export type Failure = Encodable<typeof Failure>;
export type Report = Encodable<typeof Report>;
export type Progress = Encodable<typeof Progress>;
export type TaskLog = Encodable<typeof TaskLog>;
export type WorkRequest = Encodable<typeof WorkRequest>;
export type ErrorInfo = Decoded<typeof ErrorInfo>;
export type JobResult = Decoded<typeof JobResult>;
export type Welcome = Decoded<typeof Welcome>;
export type Assignment = Decoded<typeof Assignment>;
export type Ack = Decoded<typeof Ack>;
export type WorkResponse = Decoded<typeof WorkResponse>;
