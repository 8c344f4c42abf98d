// Decides how many tasks of a queue to fetch ahead, by the rules of the Go SDK
// (docs/decisions/streams-and-prefetch.md).
import { now } from "../duration";

const ahead = 10; // milliseconds of work
const maxShort = 5; // longer tasks are not prefetched
const maxHold = 50; // a prefetched task that has waited this long is released
const maxBytes = 4 << 20;
const minSample = 16;
const minPause = 1000;
const maxPause = 60_000;

export class Lane<Lease extends { since: number }> {
  /** The count to request from the leader. */
  prefetch = 0;
  /** The leader has not been told that count. */
  changed = false;
  /** The leases that hold a slot, followed by those that wait for one. */
  readonly #leases = new Set<Lease>();
  #timer: NodeJS.Timeout | undefined;
  #pause = 0;
  #pausedUntil = 0;
  #sample = { count: 0, took: 0, blocked: 0, bytes: 0, full: false };

  /** `release` gives back those of the leases that have not started, and returns whether there were any. */
  constructor(readonly slots: number, readonly limit: number, readonly release: (leases: Lease[]) => boolean) {}

  get backlog(): boolean {
    return this.#leases.size > this.slots;
  }

  add(lease: Lease): void {
    this.#leases.add(lease);
    this.#sample.full ||= this.#leases.size >= this.slots;
    if (this.backlog) this.#timer ??= setTimeout(() => this.#checkOverdue(), maxHold);
  }

  delete(lease: Lease): void {
    this.#leases.delete(lease);
  }

  /** Records a finished handler, and updates the count after enough of them. */
  measure(took: number, blocked: number, bytes: number): void {
    const sample = this.#sample;
    sample.took += took;
    sample.blocked += blocked;
    sample.bytes += bytes;
    if (++sample.count < Math.max(minSample, Math.min(this.slots, this.limit))) return;
    this.#sample = { count: 0, took: 0, blocked: 0, bytes: 0, full: this.#leases.size >= this.slots };

    // Slots wait in parallel, but compute one after another.
    const interval = Math.max(sample.took / this.slots, sample.blocked) / sample.count;
    let want = Math.floor(Math.min(this.limit, ahead / interval, (maxBytes * sample.count) / sample.bytes));
    if (sample.took / sample.count > maxShort || want < this.slots / 4) want = 0;
    if (want > this.prefetch && (!sample.full || now() < this.#pausedUntil)) return;
    if (want === this.prefetch || (want > this.prefetch / 2 && want < this.prefetch * 2)) return; // not worth a log entry
    this.prefetch = want;
    this.changed = true;
  }

  #checkOverdue(): void {
    this.#timer = undefined;
    const waiting = [...this.#leases].slice(this.slots);
    if (waiting.length === 0) return;
    const left = waiting[0]!.since + maxHold - now();
    if (left > 0 || !this.release(waiting)) {
      this.#timer = setTimeout(() => this.#checkOverdue(), left > 0 ? left : maxHold);
      return;
    }
    if (now() - this.#pausedUntil > 10 * this.#pause) this.#pause = 0;
    this.#pause = Math.min(Math.max(2 * this.#pause, minPause), maxPause);
    this.#pausedUntil = now() + this.#pause;
    this.prefetch = 0;
    this.changed = true;
  }
}
