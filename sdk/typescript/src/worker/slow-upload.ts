// On a slow link, heartbeats wait behind large results on the stream. The lease would run out, which
// stops the tasks that must not overlap, and starts the upload again on another stream. So the
// worker sends heartbeats in requests of their own, for as long as the stream delivers messages.
import { now } from "../duration";
import { SendWorkRequest, WorkResponse } from "../wire/messages";
import type { Session } from "./session";

/** Limits that time, because keep-alive messages do not prove that the upload advances. */
const maxWait = 300_000;

/** It belongs to one stream. */
export class SlowUpload {
  /** When the first heartbeat after the stream's latest answer was sent. */
  #since: number | undefined;
  /** A heartbeat is unanswered. */
  #beating = false;

  constructor(readonly session: Session, readonly node: string) {}

  /** Sends a heartbeat if one is due. `message` has just arrived on the stream. */
  outlast(message: WorkResponse): void {
    const { session } = this;
    const isAnswer = message.heartbeat || message.acks.length > 0;
    if (isAnswer) this.#since = undefined;
    // The stream's own heartbeat is late once two fifths of the lease have passed. An empty message
    // hints at a full link sooner, where even a new connection takes seconds.
    const isEmpty = !isAnswer && message.assignments.length + message.revokes.length === 0;
    if (this.#beating || !session.waitsForUpload(isEmpty ? 1 / 5 : 2 / 5)) return;
    this.#since ??= now();
    const waited = now() - this.#since;
    if (waited > maxWait) return;
    if (waited > session.heartbeatInterval) session.warnOfSlowUpload();
    void this.#beat();
  }

  async #beat(): Promise<void> {
    const { session } = this;
    const { nodes } = session;
    const work = { heartbeat: true };
    const held = session.held();
    const request = SendWorkRequest.encode({ session: session.key, namespace: nodes.namespace, work, held });
    const sent = now();
    this.#beating = true;
    try {
      const response = await nodes.post(this.node, "SendWork", request, 3 * session.heartbeatInterval);
      // The response overtakes the stream's revocations, so it repeats them.
      session.receive({ ...WorkResponse.decode(response), heartbeat: false });
      session.renew(sent);
    } catch {
      // The stream's next message causes another heartbeat.
    }
    this.#beating = false;
  }
}
