// Package fair decides, for a leader, which namespaces are loud and when their work may go into the log, so that the others hardly notice it.
// It has no clock and no goroutine: times are durations since any fixed moment.
package fair

import (
	"maps"
	"math"
	"time"
)

// UnitBytes cost the nodes about as much as a small command does. Work is counted in such units.
const UnitBytes = 512

const (
	// memory is the time in which what a namespace has sent loses two thirds of its weight.
	memory = time.Second
	// present is how long a namespace counts as there after it has sent something.
	present = 10 * time.Second
	// loudFrom is the volume under which nobody is loud: units per second, or at once.
	loudFrom = 400
	// ratio is how much less than the loudest a calm namespace sends. So who gives way keeps that multiple of what the calm have.
	ratio = 4
	// namespacesMax bounds the table. Who finds no place in it counts as calm.
	namespacesMax = 4096
)

// volume is an amount of work that fades.
type volume struct {
	units float64
	at    time.Duration
}

func (v *volume) now(now time.Duration) float64 {
	return v.units * math.Exp(-float64(now-v.at)/float64(memory))
}

// ifPresent is infinite for who is not there, and so the calmest of none.
func (v *volume) ifPresent(now time.Duration) float64 {
	if v == nil || now-v.at > present {
		return math.Inf(1)
	}
	return v.now(now)
}

// Volumes knows how much each namespace has sent lately. The zero value is ready.
type Volumes struct {
	of    map[string]*volume
	most  volume     // all fade alike, so the greatest stays the greatest until another is heard
	least [2]*volume // of those that are present, as far as it was seen when they were heard. Two, for one may become loud at once
	swept time.Duration
}

// Heard notes work of a namespace; "" is the cluster's own, which is neither loud nor a reason to give way.
func (v *Volumes) Heard(namespace string, units int, now time.Duration) {
	if namespace == "" {
		return
	}
	one := v.of[namespace]
	if one == nil {
		one = v.add(namespace, now)
	}
	*one = volume{one.now(now) + float64(units), now}
	if one.units > v.most.now(now) {
		v.most = *one
	}
	if v.least[0] != one && v.least[1] != one {
		if v.least[0].ifPresent(now) > v.least[1].ifPresent(now) {
			v.least[0], v.least[1] = v.least[1], v.least[0]
		}
		if one.units < v.least[1].ifPresent(now) {
			v.least[1] = one
		}
	}
}

func (v *Volumes) add(namespace string, now time.Duration) *volume {
	if v.of == nil {
		v.of = map[string]*volume{}
	}
	if now-v.swept > present {
		v.swept = now
		maps.DeleteFunc(v.of, func(_ string, one *volume) bool { return now-one.at > present })
	}
	one := &volume{at: now}
	if len(v.of) < namespacesMax {
		v.of[namespace] = one
	}
	return one
}

// Loud reports whether a namespace has to give way: it is among those that send most, and one that sends far less is there.
func (v *Volumes) Loud(namespace string, now time.Duration) bool {
	if len(v.of) < 2 {
		return false
	}
	one, line := v.of[namespace], v.most.now(now)/ratio
	return one != nil && one.now(now) >= max(line, loudFrom) && min(v.least[0].ifPresent(now), v.least[1].ifPresent(now)) < line
}
