package stepfault

import (
	"context"
	"slices"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// A worker starts a step on one of two messages: a grant, or the acknowledgment of a function's
// previous journal write. While the node has that message, no handler of the attempt runs, and the
// task can go to another worker. A move then discards the message, and a stall delivers it late.

type fault int

const (
	noFault fault = iota
	lateStall
	move
	overlappingStall // both attempts run the step at once
	longStall        // for jobs with slow steps; a failover often ends it first
	interruption     // the old attempt starts first, and is canceled in mid-step
)

// rotation is the order of the faults at a point. A stall is first, because it also moves the job.
var rotation = []fault{
	lateStall, move, overlappingStall, interruption, longStall, interruption, lateStall, overlappingStall,
}

// rotationOf returns the part of the rotation that is selected.
func rotationOf(kinds appfault.Selection) []fault {
	return slices.DeleteFunc(slices.Clone(rotation), func(f fault) bool {
		switch f {
		case move:
			return !kinds.Has(appfault.Move)
		case interruption:
			return !kinds.Has(appfault.Interruption)
		}
		return !kinds.Has(appfault.Stall)
	})
}

// write is a journal write after which its function continues.
type write struct {
	sequence uint64
	task     fsm.TaskRef
	entry    string
}

// Incoming implements api.Faults.
func (in *Injector) Incoming(cmds []*fsmpb.Command, fences []fsm.Fence) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for i, c := range cmds {
		in.reported(fences[i], c)
		if s := in.stalls[fences[i]]; s != nil {
			if !s.delivered.IsZero() {
				remember(in.durations, s.name, time.Since(s.delivered))
			}
			in.endStall(fences[i])
			continue
		}
		if done := c.GetCompleteTask(); done != nil {
			remember(in.lastSession, refOf(done.Task).Job, done.Session)
		}
		w := c.GetWriteJournal()
		if len(w.GetRecords()) == 0 {
			continue
		}
		task := refOf(w.Task)
		remember(in.lastSession, task.Job, w.Session)
		if !w.Suspend && w.NextInput == nil {
			remember(in.writes, fences[i], write{w.Sequence, task, w.Records[len(w.Records)-1].Name})
		}
	}
}

func refOf(t *fsmpb.TaskRef) fsm.TaskRef {
	ref := fsm.TaskRef{Step: t.GetStep(), Shard: t.GetShard()}
	copy(ref.Job[:], t.GetJob())
	return ref
}

// outbox is the injector at work on the messages to one worker.
type outbox struct {
	*Injector
	machine *fsm.Machine
	stream  *engine.Stream
	plan    plan
	active  bool // the run wants more faults
	// starting has the measured steps that the messages start.
	starting map[*running]bool
}

// Outgoing implements api.Faults.
func (in *Injector) Outgoing(ctx context.Context, m *fsm.Machine, to *engine.Stream, o *engine.Outgoing) (err error) {
	p, active := in.dir.plan()
	box := outbox{Injector: in, machine: m, stream: to, plan: p, active: active, starting: map[*running]bool{}}
	if active {
		box.killIfDue()
		box.killAfterSuccess(o)
		box.sendDrains(o)
		if o.Grants, err = box.disturbGrants(ctx, o.Grants); err != nil {
			return err
		}
		for i := range o.Acks {
			if o.Acks[i], err = box.disturbAcks(ctx, o.Acks[i]); err != nil {
				return err
			}
		}
	}
	box.resumeStalls(o)
	box.startClocks()
	box.scheduleWakeUp()
	return nil
}

// scheduleWakeUp has Outgoing called again when one of the worker's faults may be due.
func (b outbox) scheduleWakeUp() {
	b.mu.Lock()
	defer b.mu.Unlock()
	session := b.stream.Session()
	remember(b.streams, session, b.stream)
	if timer := b.wakeUps[session]; timer != nil {
		timer.Stop()
	}
	wait, pending := b.nextInStep()
	if !b.active {
		wait, pending = stallTick, false
	}
	for _, s := range b.stalls {
		if s.session == session {
			wait = min(wait, stallTick, s.unaware)
			pending = true
		}
	}
	if pending {
		remember(b.wakeUps, session, time.AfterFunc(wait, b.stream.Wake))
	}
}

// evict takes an attempt's lease. That is a move, unless a stall follows.
func (b outbox) evict(ctx context.Context, fence fsm.Fence, task fsm.TaskRef) (valid bool, err error) {
	b.dir.recordEviction(task, fence, diagnosis.Move)
	b.mu.Lock()
	remember(b.disturbed, task, true)
	b.mu.Unlock()
	return b.stream.Evict(ctx, fence, task)
}

// choose picks the first pass through a point, and then a falling share, so that rare steps get
// several faults and most jobs get few.
func (b outbox) choose(task fsm.TaskRef, entry string) fault {
	step := b.stepOf(b.machine, task)
	if step == nil || spares(step) || len(b.rotation) == 0 {
		return noFault
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	t := b.tallyOf(b.machine, step.Task, point{step.Name, entry})
	if time.Since(t.evicted) < evictionPause {
		return noFault
	}
	t.passes++
	if t.passes > 1 && b.draw(min(t.passes, evictOneIn)) != 0 {
		return noFault
	}
	t.evicted = time.Now()
	t.evictions++
	kind := b.rotation[(t.evictions-1)%len(b.rotation)]
	if kind == interruption {
		remember(b.interrupted, task, true)
	}
	return kind
}

func (b outbox) disturbGrants(ctx context.Context, grants []fsm.Grant) (kept []fsm.Grant, err error) {
	for _, g := range grants {
		b.giveHeadStart(ctx, g.Task)
		kind := b.choose(g.Task, lastEntry(&g))
		if kind == noFault {
			b.started(g.Fence, g.Task, start{g.Kind, lastEntry(&g)}, 0)
			kept = append(kept, g)
			continue
		}
		items := fsm.EachGrant([]fsm.Grant{g})
		first := items[:1]
		stalls := kind != move && b.mayStall(&g) && b.loadInput(&first[0])
		if !stalls && (b.hasMoved(&g) || !b.kinds.Has(appfault.Move)) {
			b.started(g.Fence, g.Task, start{g.Kind, lastEntry(&g)}, 0)
			kept = append(kept, g)
			continue
		}
		valid, err := b.evict(ctx, g.Fence, g.Task)
		if err != nil {
			return nil, err
		}
		if valid && stalls {
			b.beginStall(kind, &g, engine.Outgoing{Grants: first})
		}
		kept = append(kept, items[1:]...)
	}
	return kept, nil
}

// loadInput puts the input into a grant, because it may be deleted before the delivery. It fails if
// the worker would have to download it.
func (b outbox) loadInput(g *fsm.Grant) bool {
	input, large, err := b.machine.GrantInput(g, wire.MaxInline)
	if err != nil || large {
		return false
	}
	g.Input = slices.Clone(input)
	return true
}

func lastEntry(g *fsm.Grant) string {
	if g.Journal == nil || len(g.Journal.Entries) == 0 {
		return ""
	}
	return g.Journal.Entries[len(g.Journal.Entries)-1].Name
}

// hasMoved reports whether a grant already leaves the worker of the job's previous step, to which a
// move might return it.
func (b outbox) hasMoved(g *fsm.Grant) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	last, known := b.lastSession[g.Task.Job]
	return known && last != g.Session
}

func (b outbox) disturbAcks(ctx context.Context, acks engine.Acks) (kept engine.Acks, err error) {
	if acks.Writes == nil {
		return acks, nil
	}
	for i, fence := range acks.Fences {
		answer := acks.Answers[i]
		if kind, g := b.chooseAck(fence, acks.Writes[i], answer); kind != noFault {
			valid, err := b.evict(ctx, fence, g.Task)
			if err != nil {
				return kept, err
			}
			if valid && kind != move && b.mayStall(g) {
				late := withAck(engine.Acks{}, fence, acks.Writes[i], answer)
				b.beginStall(kind, g, engine.Outgoing{Acks: []engine.Acks{late}})
				continue
			}
			// A worker gets this answer when it repeats a write after it has lost the lease.
			answer = fsm.Answer{Refusal: &fsm.Refusal{Code: fsm.CodeStale, Message: "the chaos test has moved the job"}}
		}
		kept = withAck(kept, fence, acks.Writes[i], answer)
	}
	return kept, nil
}

func withAck(acks engine.Acks, fence fsm.Fence, sequence uint64, answer fsm.Answer) engine.Acks {
	return engine.Acks{
		Fences:  append(acks.Fences, fence),
		Writes:  append(acks.Writes, sequence),
		Answers: append(acks.Answers, answer),
	}
}

// chooseAck returns the fault for the answer to a write, and the attempt's lease as it is now: a
// function must not overlap once it has recorded a compensation.
func (b outbox) chooseAck(fence fsm.Fence, sequence uint64, answer fsm.Answer) (fault, *fsm.Grant) {
	b.mu.Lock()
	w, known := b.writes[fence]
	delete(b.writes, fence)
	b.mu.Unlock()
	// The worker may already have had the first answer to a duplicate.
	recorded := answer.Refusal == nil && !answer.Again && !answer.Duplicate
	if !known || w.sequence != sequence || !recorded {
		return noFault, nil
	}
	kind := b.choose(w.task, w.entry)
	if kind == noFault {
		if step := b.stepOf(b.machine, w.task); step != nil {
			b.started(fence, w.task, start{step.Task, w.entry}, sequence)
		}
		return noFault, nil
	}
	v := b.machine.View()
	defer v.Close()
	leases, _, _ := v.Leases(b.stream.Session()) // after an error, there are none
	i := slices.IndexFunc(leases, func(g fsm.Grant) bool { return g.Fence == fence })
	if i < 0 {
		return noFault, nil
	}
	if !b.kinds.Has(appfault.Move) && !b.mayStall(&leases[i]) { // the fault would become a move
		return noFault, nil
	}
	return kind, &leases[i]
}
