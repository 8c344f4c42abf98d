// Package noisyneighbor detects noisy neighbors and paces their work, so that other
// namespaces hardly notice it.
//
// Volumes decides which namespaces are noisy. Their work goes into the log in pieces: small
// entries of their own between those of the quiet namespaces. Turns decides the size and
// timing of the pieces. The package has no clock and no goroutine; times are durations since any
// fixed origin.
package noisyneighbor

import (
	"maps"
	"math"
	"time"
)

// UnitBytes is the number of bytes that cost the nodes about as much as a small command. Work is
// counted in these units.
const UnitBytes = 512

const (
	// decayTime is the time constant of a volume's exponential decay.
	decayTime = time.Second
	// presentFor is how long a namespace counts as active after it has sent something.
	presentFor = 10 * time.Second
	// minNoisyUnits is the volume below which no namespace is noisy, in units per second or in one
	// burst.
	minNoisyUnits = 400
	// ratio is how many times less than the noisiest namespace a quiet one sends. A throttled
	// namespace therefore keeps at least that multiple of a quiet one's throughput.
	ratio = 4
	// namespacesMax limits the table. A namespace that does not fit counts as quiet.
	namespacesMax = 4096
)

// volume is an amount of work that decays exponentially.
type volume struct {
	units float64
	at    time.Duration
}

func (v *volume) now(now time.Duration) float64 {
	return v.units * math.Exp(-float64(now-v.at)/float64(decayTime))
}

// ifPresent returns the current volume, or infinity for an inactive namespace, so that it is never
// the quietest.
func (v *volume) ifPresent(now time.Duration) float64 {
	if v == nil || now-v.at > presentFor {
		return math.Inf(1)
	}
	return v.now(now)
}

// Volumes tracks how much each namespace has sent recently. The zero value is ready to use.
type Volumes struct {
	of       map[string]*volume
	largest  volume     // the largest volume; all decay alike, so it changes only in Heard
	smallest [2]*volume // the two smallest active volumes seen by Heard; two, because one may turn noisy
	swept    time.Duration
}

// Heard records work of a namespace. The empty name is the cluster's own work, which is never
// throttled and never causes throttling.
func (v *Volumes) Heard(namespace string, units int, now time.Duration) {
	if namespace == "" {
		return
	}
	one := v.of[namespace]
	if one == nil {
		one = v.add(namespace, now)
	}
	*one = volume{one.now(now) + float64(units), now}
	if one.units > v.largest.now(now) {
		v.largest = *one
	}
	if v.smallest[0] != one && v.smallest[1] != one {
		if v.smallest[0].ifPresent(now) > v.smallest[1].ifPresent(now) {
			v.smallest[0], v.smallest[1] = v.smallest[1], v.smallest[0]
		}
		if one.units < v.smallest[1].ifPresent(now) {
			v.smallest[1] = one
		}
	}
}

func (v *Volumes) add(namespace string, now time.Duration) *volume {
	if v.of == nil {
		v.of = map[string]*volume{}
	}
	if now-v.swept > presentFor {
		v.swept = now
		maps.DeleteFunc(v.of, func(_ string, one *volume) bool { return now-one.at > presentFor })
	}
	one := &volume{at: now}
	if len(v.of) < namespacesMax {
		v.of[namespace] = one
	}
	return one
}

// Noisy reports whether a namespace must be throttled: it is among the largest senders, and a much
// smaller sender is active.
func (v *Volumes) Noisy(namespace string, now time.Duration) bool {
	if len(v.of) < 2 {
		return false
	}
	one, line := v.of[namespace], v.largest.now(now)/ratio
	return one != nil && one.now(now) >= max(line, minNoisyUnits) &&
		min(v.smallest[0].ifPresent(now), v.smallest[1].ifPresent(now)) < line
}
