// Package netem (test tooling) emulates a faulty network between local processes. It runs a TCP
// proxy, called a door, for each host and destination address. Faults can be changed at any time.
//
// It works on byte streams, so it neither loses nor reorders packets. A cut holds bytes back, like
// a network that drops packets until TCP retransmits them. They arrive when the cut heals, if the
// connection is still open.
package netem

import (
	"fmt"
	"strings"
	"time"
)

// Fault is what happens to the bytes of one direction. The zero value is a healthy network.
type Fault struct {
	// Cut holds back all data and new connections.
	Cut bool
	// Delay is added to all data, plus a random amount up to Jitter. Order is preserved.
	Delay, Jitter time.Duration
	// BytesPerSecond limits the bandwidth. Zero means no limit.
	BytesPerSecond int
}

// String describes the fault for reports.
func (f Fault) String() string {
	if f == (Fault{}) {
		return "healthy"
	}
	var parts []string
	if f.Cut {
		parts = append(parts, "cut")
	}
	if f.Delay > 0 || f.Jitter > 0 {
		parts = append(parts, fmt.Sprintf("delay %v+%v", f.Delay, f.Jitter))
	}
	if f.BytesPerSecond > 0 {
		parts = append(parts, fmt.Sprintf("%d B/s", f.BytesPerSecond))
	}
	return strings.Join(parts, ", ")
}
