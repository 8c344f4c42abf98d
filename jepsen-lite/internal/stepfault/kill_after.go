package stepfault

import (
	"slices"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
)

// A step that has succeeded never runs again, so a crash loses whatever the step has left to a
// buffer or another thread. The leader asks for that crash when it is about to acknowledge the success.

const (
	// A buffer may just have been flushed, so a task gets a second kill. A function has enough with one
	// for each step.
	killsAfterTask, killsAfterStep = 2, 1
	// afterSuccessLength is how soon the kill must come.
	afterSuccessLength = 250 * time.Millisecond
)

// success is a step whose result is on its way into the log.
type success struct {
	*running
	name string // of the function's step
}

// noteSuccess makes a step a candidate. Its first kill in the middle has precedence, because no kill
// is possible while a worker restarts. Precondition: mu is held.
func (in *Injector) noteSuccess(fence fsm.Fence, r *running) {
	limit := killsAfterTask
	if r.function {
		limit = killsAfterStep
	}
	wanted := in.kinds.Has(appfault.KillAfterSuccess) && r.killsAfter < limit
	if wanted && !in.killComesFirst(r.target) {
		remember(in.successes, fence, success{r, r.step})
	}
}

// committedSuccess returns one of the candidates whose success the messages acknowledge.
func (b outbox) committedSuccess(o *engine.Outgoing) (found success, q KillRequest) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, acks := range o.Acks {
		for i, fence := range acks.Fences {
			s, isCandidate := b.successes[fence]
			delete(b.successes, fence)
			answer := acks.Answers[i]
			committed := answer.Refusal == nil && !answer.Again && !answer.Duplicate
			if !isCandidate || !committed || time.Since(b.refusedAfter) < refusalPause {
				continue
			}
			found = s
			q = KillRequest{
				Task: s.task, Step: s.name, AfterSuccess: true, Phase: s.killsAfter,
				Fence: fence, Session: s.session, Before: time.Now().Add(afterSuccessLength),
			}
		}
	}
	return found, q
}

// killAfterSuccess has the worker killed if the messages acknowledge a step that needs that.
func (b outbox) killAfterSuccess(o *engine.Outgoing) {
	s, request := b.committedSuccess(o)
	if s.running == nil || b.plan.Killer == "" {
		return
	}
	// Unless kills in the middle of a step were selected too, a failure must not come from one.
	if !b.kinds.Has(appfault.Kill) && b.runsOthers(s.ref.Job) {
		return
	}
	request.Sessions, _ = b.sessions(request.Fence)
	response := b.askKiller(request)
	b.cleanUpAfter(response)
	b.mu.Lock()
	defer b.mu.Unlock()
	if response.Done {
		s.killsAfter = request.Phase + 1
	}
	if len(response.Killed) == 0 {
		b.refusedAfter = time.Now()
	}
}

// runsOthers reports whether the worker holds a lease of another job than the given one. The
// lease for that job's next step has not reached it yet.
func (b outbox) runsOthers(job fsm.JobID) bool {
	v := b.machine.View()
	defer v.Close()
	leases, _, _ := v.Leases(b.stream.Session()) // a node that cannot read its state stops
	return slices.ContainsFunc(leases, func(g fsm.Grant) bool { return g.Task.Job != job })
}
