/** What a handler gets besides its input. It can be destructured and copied. */
export interface Context {
  /** The job's ID. */
  readonly job: string;
  /** The task's name. */
  readonly task: string;
  readonly queue: string;
  /** From 1. */
  readonly attempt: number;
  /** The retry policy allows no further attempt. */
  readonly lastAttempt?: boolean;
  /** The handler's input, for listeners of events. */
  readonly input?: unknown;
  /** The idempotency key, which is the same in every attempt. Pass it to external systems. */
  readonly key: string;
  /** The fencing token, which increases with every attempt. */
  readonly fence: bigint;
  readonly headers: Readonly<Record<string, string>>;
  /** Its `reason` is a `Stopped`. A handler that has read it cannot succeed once it is aborted. */
  readonly signal: AbortSignal;
  /** Reports progress, and counts as a heartbeat. It can be called at any rate. */
  readonly progress: (done: number, total?: number, note?: string) => void;
  /** Stores a line with the job. It formats its arguments like `console.log`. */
  readonly log: (...values: unknown[]) => void;
}
