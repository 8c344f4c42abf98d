import type { Job } from "./messages";

export const uniqueCaveat = "; if the unique key returned another job, a repeat can still create one: " +
  "only an idempotency key on the first call prevents that";

export const lateJobWarning = "a submission was retried after a lost response and has created a job, although its " +
  "unique key may have returned another job at first: add the option key if that does harm";

/** Whether the cluster may answer a submission with another job, and not recognize a repeat. */
export function mayLeaveNoTrace({ key, options }: Job): boolean {
  const unique = options?.unique;
  if (!unique || key) return false;
  const returnsHolder = !unique.onConflict || unique.onConflict === "existing";
  return returnsHolder && unique.mode !== "debounce" && unique.mode !== "keep-latest";
}
