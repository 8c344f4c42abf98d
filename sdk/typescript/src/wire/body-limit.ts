// A load balancer's backends may differ in their body limits, so one response 413 proves nothing.
import { now } from "../duration";
import { FanfoldError } from "../errors";

const maxTries = 12;
const repeatWindow = 1000; // heartbeats wait behind a request with reports

export function isOverBodyLimit(error: unknown): boolean {
  return error instanceof FanfoldError && error.proxyStatus === 413;
}

/** Calls `send`, and repeats it at once after a 413, so that another backend may accept it. */
export async function confirmBodyLimit<T>(send: () => Promise<T>): Promise<T> {
  const deadline = now() + repeatWindow;
  for (let tries = 1; ; tries++) {
    try {
      return await send();
    } catch (error) {
      if (!isOverBodyLimit(error) || tries === maxTries || now() >= deadline) throw error;
    }
  }
}
