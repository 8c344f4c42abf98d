/** A result of up to `smallValue` always travels in its report, and one above `largeValue` never does. */
export const smallValue = 1 << 10;
export const largeValue = 32 << 10;

const maxPiece = 768 << 10;
const minWindow = 4 << 10;
const maxWindow = 8 << 20;
const windowTime = 1000;

/**
 * Limits a worker's unacknowledged bytes to what its link delivers in about a second. So a request meets its usual
 * timeout on any link, and heartbeats do not wait for long.
 */
export class Window {
  size: number = largeValue;
  /** What a proxy's body limit admits. */
  maxPiece: number = maxPiece;

  /**
   * Handles the acknowledgment of a piece that was sent with `load` bytes in flight, and should have taken less than
   * `limit`. The window at most doubles in a round trip. If most of it was unused, that says nothing of a larger one.
   */
  adjust(piece: number, load: number, took: number, limit: number): void {
    const speed = Math.min(windowTime, limit) / took; // 1 is as quick as necessary
    if (speed < 0.5) {
      this.size = Math.max(Math.floor(speed * this.size), minWindow);
    } else if (speed > 1 && 2 * load >= this.size) {
      this.size = Math.min(this.size + Math.floor(Math.min(speed - 1, 1) * piece), maxWindow);
    }
  }

  /** Handles a piece that no node has answered. */
  shrink(piece: number): void {
    this.size = Math.max(Math.min(this.size, piece >> 1), minWindow);
  }

  /** Handles a proxy's status 413, and returns whether the next piece will be smaller. */
  lowerMaxPiece(piece: number): boolean {
    this.maxPiece = Math.max(Math.min(this.maxPiece, piece >> 1), minWindow);
    return this.maxPiece < piece;
  }

  forgetProxy(): void {
    this.maxPiece = maxPiece;
  }
}
