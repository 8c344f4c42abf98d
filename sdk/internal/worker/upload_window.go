package worker

import (
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire"
)

const (
	minWindow, maxWindow = 4 << 10, 8 << 20
	// windowTime is how long a full window should take. Heartbeats may wait behind it.
	windowTime = time.Second
)

// window limits a worker's unacknowledged bytes to what its link delivers in about a second. So a
// request meets its usual timeout on any link, and a frozen node is noticed as quickly as ever.
type window struct {
	size     int
	maxPiece int // what a proxy's body limit admits
}

func newWindow() window { return window{size: largeValue, maxPiece: wire.MaxPiece} }

// adjust handles the acknowledgment of a piece that was sent with load bytes in flight, and should
// have taken less than limit. The window at most doubles in a round trip. If most of it was unused,
// the piece says nothing about a larger one.
func (w *window) adjust(piece, load int, took, limit time.Duration) {
	speed := float64(min(windowTime, limit)) / float64(max(took, 1)) // 1 is as quick as necessary
	switch {
	case speed < 0.5:
		w.size = max(int(speed*float64(w.size)), minWindow)
	case speed > 1 && 2*load >= w.size:
		w.size = min(w.size+int(min(speed-1, 1)*float64(piece)), maxWindow)
	}
}

// shrink handles a piece that got no answer.
func (w *window) shrink(piece int) { w.size = max(min(w.size, piece/2), minWindow) }

// lowerMaxPiece handles a piece that a proxy has found too large. It reports whether the next will
// be smaller.
func (w *window) lowerMaxPiece(piece int) bool {
	w.maxPiece = max(min(w.maxPiece, piece/2), minWindow)
	return w.maxPiece < piece
}
