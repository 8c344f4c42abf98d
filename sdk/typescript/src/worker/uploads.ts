// A large result in a report would hold up the heartbeats behind it, and start over after each timeout. So it goes
// ahead in pieces, and the report only refers to it. The leader is told that the handler has finished, and then
// waits for as long as pieces arrive (docs/internals/sessions.md).
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { now } from "../duration";
import { FanfoldError } from "../errors";
import { maxInline } from "../values";
import { upload as putChunks } from "../wire/blobs";
import { asFanfoldError, isTransient } from "../wire/connect";
import type { Value } from "../wire/messages";
import { tryTimeout } from "../wire/nodes";
import type { Place } from "./outbox";
import type { Session } from "./session";
import { largeValue, smallValue, Window } from "./window";

const finishedAfter = 100; // a quicker upload costs no log entry
const maxFinished = 1000; // in one message
const maxPieces = 16; // in flight; each needs a connection
const stallTtls = 4; // for how long uploads may stand still; the leader has the same limit
const versionOfUploads = 12; // the cluster version from which every node has the path
const rejectionPause = 2000;
const warnAfter = 5000; // outlasts a failover
const warnEvery = 60_000;

interface Upload {
  place: Place;
  job: string;
  doc: Buffer;
  /** Gets what stands for `doc` in the report. */
  deliver: (value: Value) => void;
  id: string;
  /** How much the leader has. */
  offset: number;
  inFlight: boolean;
  /** In a row. */
  failures: number;
}

interface Piece {
  upload: Upload;
  data: Buffer;
  /** The unacknowledged bytes when it was sent, with its own. */
  load: number;
}

interface UploadResponse {
  offset: number;
  blob?: { id: string; size: number; sha256?: string };
}

export class Uploads {
  readonly window = new Window();
  /** When a node last said that it has no leader or no room. */
  toldToWait = -Infinity;
  /** By fence, until their reports are answered. */
  readonly #all = new Map<string, Upload>();
  /** The incomplete ones, oldest first. */
  readonly #queue = new Set<Upload>();
  /** Those that the leader is about to be told of. */
  #finished: Upload[] = [];
  readonly #pieces = new Set<Piece>();
  /** The sizes above `smallValue` of the results in unanswered reports. */
  readonly #inline = new Map<string, number>();
  #inlineBytes = 0;
  /** When the leader last took a piece, or the queue began to fill. */
  #advanced = 0;
  #nextWarning = 0;

  constructor(readonly session: Session) {}

  /** Whether a shutdown must still wait for the results of handlers that have finished. */
  get areAwaited(): boolean {
    return this.#all.size > 0 && now() - Math.max(this.#advanced, this.toldToWait) < stallTtls * this.session.ttl;
  }

  has(fence: string): boolean {
    return this.#all.has(fence);
  }

  /** Returns whether a result may travel in its report. It then counts until `forget`. */
  admit(fence: string, size: number): boolean {
    if (size <= smallValue) return true;
    if (size > largeValue || this.#inlineBytes + size > this.window.size) return false;
    this.#inline.set(fence, size);
    this.#inlineBytes += size;
    return true;
  }

  start(place: Place, job: string, json: string, deliver: Upload["deliver"]): void {
    const id = randomBytes(16).toString("hex");
    const upload: Upload = { place, job, doc: Buffer.from(json), deliver, id, offset: 0, inFlight: false, failures: 0 };
    this.forget(place.fence);
    if (this.#queue.size === 0) this.#advanced = now();
    this.#all.set(place.fence, upload);
    this.#queue.add(upload);
    setTimeout(() => {
      if (!this.#queue.has(upload)) return;
      this.#finished.push(upload);
      this.session.listener?.wake(true);
    }, finishedAfter).unref();
    this.#sendPieces();
  }

  forget(fence: string): void {
    this.#inlineBytes -= this.#inline.get(fence) ?? 0;
    this.#inline.delete(fence);
    const upload = this.#all.get(fence);
    if (upload) this.#queue.delete(upload);
    this.#all.delete(fence);
  }

  /** Prepares for a new link, whose leader or proxy may be another. */
  resend(): void {
    this.window.forgetProxy();
    this.#finished = [...this.#queue];
  }

  takeFinished(): Place[] {
    return this.#finished.splice(0, maxFinished).map(({ place }) => place);
  }

  /** Fills the window. The oldest upload comes first: side by side, all would finish late. */
  #sendPieces(): void {
    const { window } = this;
    for (const upload of this.#queue) {
      if (upload.inFlight) continue;
      const data = upload.doc.subarray(upload.offset, upload.offset + Math.min(window.size, window.maxPiece));
      const sending = this.#pieces.values().reduce((sum, piece) => sum + piece.data.length, data.length);
      if (sending > window.size || this.#pieces.size === maxPieces) return;
      const piece: Piece = { upload, data, load: sending + this.#inlineBytes };
      upload.inFlight = true;
      this.#pieces.add(piece);
      void this.#send(piece);
    }
  }

  async #send(piece: Piece): Promise<void> {
    const { upload } = piece;
    const node = this.session.nodes.pick();
    try {
      const value = await this.#post(node, piece).catch((error: unknown) => this.#withoutProtocol(upload, error));
      upload.failures = 0;
      this.#advanced = now();
      if (value && this.#queue.delete(upload)) upload.deliver(value);
    } catch (thrown) {
      await this.#recover(node, piece, asFanfoldError(thrown));
      upload.failures++;
    }
    upload.inFlight = false;
    this.#release(piece);
  }

  /** Gives a piece's part of the window to the next ones. */
  #release(piece: Piece): void {
    this.#pieces.delete(piece);
    this.#sendPieces();
  }

  /** Returns the value once it is complete. */
  async #post(node: string, { upload, data, load }: Piece): Promise<Value | undefined> {
    const { session } = this;
    const { nodes } = session;
    const size = upload.doc.length;
    const query = `session=${session.key}&namespace=${encodeURIComponent(nodes.namespace)}&id=${upload.id}`;
    const path = `/v1/worker/upload?${query}&size=${size}&offset=${upload.offset}`;
    const timeout = tryTimeout(upload.failures + (nodes.mayHitFrozenNode(node) ? 1 : 0));
    const sent = now();
    const { offset, blob } = JSON.parse(String(await nodes.post(node, path, data, timeout))) as UploadResponse;
    const isInside = Number.isInteger(offset) && offset >= 0 && offset < size;
    if (!blob && !isInside) throw new Error("the response to an upload has an invalid offset");
    upload.offset = offset;
    session.extend(sent);
    this.window.adjust(data.length, load, now() - sent, Math.min(timeout / 2, session.ttl / 5));
    if (!blob) return undefined;
    const sha256 = blob.sha256 ? Buffer.from(blob.sha256, "base64") : undefined;
    return { blob: { id: Buffer.from(blob.id, "base64"), size, sha256 } };
  }

  /** A node of release 0.9 lacks the path, and takes a result like an input. */
  async #withoutProtocol({ doc }: Upload, error: unknown): Promise<Value> {
    const { cause } = asFanfoldError(error);
    const isUnknownPath = cause instanceof FanfoldError && cause.proxyStatus === 404;
    if (!isUnknownPath || this.session.clusterVersion >= versionOfUploads) throw error;
    if (doc.length <= maxInline) return { inline: String(doc) };
    return putChunks(this.session.nodes, String(doc), true, () => now() + 30_000);
  }

  /**
   * Learns from a failed request, and pauses before the next. Even a final rejection is repeated, because the work is
   * done and a proxy may be repaired. The leader ends that wait.
   */
  async #recover(node: string, piece: Piece, error: FanfoldError): Promise<void> {
    const { nodes, post } = this.session;
    const { code, message, proxyStatus } = error;
    let isFinal = !isTransient(code);
    if (proxyStatus === 413) isFinal = !this.window.lowerMaxPiece(piece.data.length);
    else if (!proxyStatus && (code === "NO_LEADER" || code === "OVERLOADED")) this.toldToWait = now();
    else if (!isFinal) this.window.shrink(piece.data.length);
    if (now() >= Math.max(this.#advanced + warnAfter, this.#nextWarning)) {
      this.#nextWarning = now() + warnEvery;
      post(["warn", `the upload of the result of job ${piece.upload.job} keeps failing, and is retried: ${message}`]);
    }
    if (!isFinal) return nodes.backOff(node, error, piece.upload.failures);
    nodes.leave(node);
    this.#release(piece); // a proxy may reject only this result
    await sleep(rejectionPause);
  }
}
