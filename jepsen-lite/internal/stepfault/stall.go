package stepfault

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
)

const (
	// A late stall lasts until its job has ended, within these limits. The minimum lets later jobs
	// overtake it too.
	minStall     = 500 * time.Millisecond
	maxStall     = 3 * time.Second
	maxLongStall = 15 * time.Second
	// unawareTime is how long the attempt may then run before its worker learns of the lost lease.
	// It occupies a slot that the leader considers free.
	unawareTime = 5 * time.Second
	// stallLifetime is exceeded only if the worker or the node has had another fault.
	stallLifetime = maxLongStall + unawareTime + time.Second
	stallTick     = 50 * time.Millisecond
	maxStalls     = 32
	// headStart is how much earlier an attempt that will be interrupted starts than its successor.
	headStart = 20 * time.Millisecond
)

// stall is an attempt that has lost its lease without knowing it.
type stall struct {
	kind      fault
	session   uint64
	task      fsm.TaskRef
	message   engine.Outgoing // starts the step
	name      string          // of the task
	unaware   time.Duration   // from the delivery to the revocation
	began     time.Time
	delivered time.Time // zero until the message is sent
}

// mayStall spares the tasks that must not overlap: their workers stop them before the lease ends.
func (in *Injector) mayStall(g *fsm.Grant) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return g.MayOverlap && len(in.stalls) < maxStalls
}

func (in *Injector) beginStall(kind fault, g *fsm.Grant, message engine.Outgoing) {
	in.mu.Lock()
	defer in.mu.Unlock()
	unaware := unawareTime
	if kind == interruption {
		share := rand.Float64() * rand.Float64() // early, since the duration includes the round trip
		unaware = time.Duration(share * float64(cmp.Or(in.durations[g.Kind], headStart)))
	}
	in.stalls[g.Fence] = &stall{
		kind: kind, session: g.Session, task: g.Task, name: g.Kind,
		message: message, unaware: unaware, began: time.Now(),
	}
	in.dir.markStall(g.Fence)
}

// giveHeadStart delays the grant that follows an interruption.
func (in *Injector) giveHeadStart(ctx context.Context, task fsm.TaskRef) {
	in.mu.Lock()
	follows := in.interrupted[task]
	delete(in.interrupted, task)
	in.mu.Unlock()
	if follows {
		wait.Sleep(ctx, headStart)
	}
}

// runsStalled reports whether a handler may be running without a lease.
func (in *Injector) runsStalled() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, s := range in.stalls {
		if !s.delivered.IsZero() && time.Since(s.delivered) < s.unaware {
			return true
		}
	}
	return false
}

// endStall forgets a stall. Precondition: mu is held.
func (in *Injector) endStall(f fsm.Fence) {
	delete(in.stalls, f)
	in.dir.unmarkStall(f)
}

// Stalled implements api.Faults.
func (in *Injector) Stalled(f fsm.Fence) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.stalls[f] != nil
}

// resumeStalls adds the worker's delayed messages that are due.
func (b outbox) resumeStalls(o *engine.Outgoing) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for fence, s := range b.stalls {
		if s.session == b.stream.Session() {
			b.advance(fence, s, o)
		} else if s.abandoned() {
			b.endStall(fence)
		}
	}
}

// abandoned allows for a frozen worker, whose function would wait forever for a forgotten message.
func (s *stall) abandoned() bool { return time.Since(s.began) > 2*stallLifetime }

// advance takes a stall to its next stage, if that is due. Precondition: mu is held.
func (b outbox) advance(fence fsm.Fence, s *stall, o *engine.Outgoing) {
	switch waiting := s.delivered.IsZero(); {
	case waiting && b.isDue(s):
		s.delivered = time.Now()
		if s.kind == overlappingStall || s.kind == interruption {
			b.dir.recordEviction(s.task, fence, diagnosis.Overlap)
		} else {
			b.dir.recordEviction(s.task, fence, diagnosis.LateStall)
		}
		o.Grants = append(o.Grants, s.message.Grants...)
		o.Acks = append(o.Acks, s.message.Acks...)
	case !waiting && time.Since(s.delivered) >= s.unaware:
		if s.kind == interruption {
			b.dir.recordEviction(s.task, fence, diagnosis.Interruption)
		}
		o.Revokes = append(o.Revokes, fsm.Revoke{Session: s.session, Fence: fence, Task: s.task, Cause: "LEASE_LOST"})
		b.endStall(fence)
	}
}

func (b outbox) isDue(s *stall) bool {
	age := time.Since(s.began)
	limit := maxStall
	if s.kind == longStall && b.active {
		limit = maxLongStall
	}
	if s.kind == overlappingStall || s.kind == interruption || age >= limit {
		return true
	}
	if age < minStall {
		return false
	}
	v := b.machine.View()
	defer v.Close()
	if session, err := v.Session(s.session); err != nil || session.Draining {
		return true // a function would hold up the shutdown
	}
	_, state, err := v.JobHead(s.task.Job)
	return err != nil || state.Ended()
}
