package stepfault

import (
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

// A probation rules an attempt out as the sender of a signal only if the attempt ends meanwhile, which
// a long one does not. So a load beside long tasks would never lose an answer. But a task usually sends
// a signal once, so a signal that comes more often than long attempts do is taken for the load's.

// longStep is longer than a short step that has waited for its signal's probation.
const longStep = probation + time.Second

// sightings counts the sends of one signal, and the long attempts that were running at any of them.
type sightings struct {
	sends    int
	attempts map[fsm.Fence]bool
}

// withoutLongTasks drops the long attempts from the possible senders of a signal, if they are too few
// to have sent it. An attempt stays if it could fail its job in case it is the sender after all.
func (in *Injector) withoutLongTasks(m *fsm.Machine, signal string, senders []fsm.Grant) []fsm.Grant {
	v := m.View()
	defer v.Close()
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, r := range in.running {
		if time.Since(r.since) > longStep {
			remember(in.longTasks, r.task, true)
		}
	}
	if !in.outnumbersLongAttempts(signal, senders) {
		return senders
	}
	return slices.DeleteFunc(senders, func(g fsm.Grant) bool {
		isSturdy := g.Attempt < g.MaxAttempts && !fragile(&g)
		return in.longTasks[g.Kind] && isSturdy && !endsSoon(v, g.Task.Job)
	})
}

// outnumbersLongAttempts counts a send during the given attempts. Precondition: mu is held.
func (in *Injector) outnumbersLongAttempts(signal string, attempts []fsm.Grant) bool {
	if in.sightings[signal] == nil {
		remember(in.sightings, signal, &sightings{attempts: map[fsm.Fence]bool{}})
	}
	seen := in.sightings[signal]
	sends := 0
	for _, g := range attempts {
		if in.longTasks[g.Kind] {
			remember(seen.attempts, g.Fence, true)
			sends = 1
		}
	}
	seen.sends += sends
	return seen.sends > len(seen.attempts)
}
