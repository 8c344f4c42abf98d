package convert

import (
	"cmp"
	"crypto/rand"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// ParseHello validates a worker's Hello and returns the command that opens its session.
func ParseHello(h *apiv1.Hello) (*fsmpb.OpenSession, error) {
	ns, err := ParseNamespace(h.GetNamespace())
	if err != nil {
		return nil, err
	}
	ttl := cmp.Or(h.GetTtlMs(), ttlDefaultMS)
	nonce := h.GetNonce()
	if len(nonce) == 0 {
		nonce = make([]byte, 16)
		_, _ = rand.Read(nonce) // never fails
	}
	switch {
	case len(h.GetWorker()) == 0 || len(h.GetWorker()) > NameMax:
		return nil, Invalid("a worker needs a name of 1 to %d bytes", NameMax)
	case len(h.GetQueues()) == 0 || len(h.GetQueues()) > QueuesMax:
		return nil, Invalid("a worker must serve 1 to %d queues, not %d", QueuesMax, len(h.GetQueues()))
	case len(h.GetKinds()) == 0 || len(h.GetKinds()) > KindsMax:
		return nil, Invalid("a worker must run 1 to %d kinds of task, not %d: register the tasks before Run",
			KindsMax, len(h.GetKinds()))
	case len(h.GetLabels()) > LabelsMax:
		return nil, Invalid("a worker can have at most %d labels, not %d", LabelsMax, len(h.GetLabels()))
	case ttl < ttlMinMS || ttl > ttlMaxMS:
		return nil, Invalid("ttl_ms is %d; it must be from %d to %d", ttl, ttlMinMS, ttlMaxMS)
	case h.GetSlots() > SlotsMax:
		return nil, Invalid("a worker can have at most %d slots, not %d: start more workers", SlotsMax, h.GetSlots())
	case h.GetStrict() && h.GetSlots() == 0:
		return nil, Invalid("strict requires slots: set the number of slots that the queues share")
	case len(nonce) != 16:
		return nil, Invalid("nonce must be 16 bytes, not %d", len(nonce))
	}
	if err := CheckVersion(h.GetVersion()); err != nil {
		return nil, err
	}
	if n := helloBytes(h); n > HelloMax {
		return nil, TooLarge(
			"the worker's names, types and labels total %d bytes; the maximum is %d: split the tasks across several workers",
			n, HelloMax)
	}
	open := &fsmpb.OpenSession{Namespace: ns, Worker: h.GetWorker(), Labels: h.GetLabels(), TtlMs: ttl, Nonce: nonce,
		Slots: h.GetSlots(), Strict: h.GetStrict(), Version: h.GetVersion()}
	return open, fillLanes(open, h)
}

// helloBytes returns the size of a Hello's text. Every node stores it, and ListWorkers returns it,
// for the life of the session.
func helloBytes(h *apiv1.Hello) (n int) {
	for _, k := range h.GetKinds() {
		n += len(k.GetName()) + len(k.GetTypes()) + len(k.GetDefaults())
	}
	for name, value := range h.GetLabels() {
		n += len(name) + len(value)
	}
	return n
}

func fillLanes(open *fsmpb.OpenSession, h *apiv1.Hello) error {
	for _, q := range h.GetQueues() {
		if err := CheckName("queue", q.GetQueue()); err != nil {
			return err
		}
		if q.GetSlots() == 0 || q.GetSlots() > SlotsMax {
			return Invalid("queue %q has %d slots; a worker must have 1 to %d per queue", q.GetQueue(), q.GetSlots(), SlotsMax)
		}
		open.Queues = append(open.Queues, &fsmpb.QueueSlots{Queue: q.GetQueue(), Slots: q.GetSlots()})
	}
	for _, k := range h.GetKinds() {
		if err := CheckName("task", k.GetName()); err != nil {
			return err
		}
		if len(k.GetTypes()) > NameMax {
			return TooLarge("task %q: its type fingerprint is %d bytes; the maximum is %d: use a hash",
				k.GetName(), len(k.GetTypes()), NameMax)
		}
		open.Kinds = append(open.Kinds, &fsmpb.TaskKind{Name: k.GetName(), Types: k.GetTypes()})
	}
	return nil
}

// Worker converts a worker's session.
func Worker(v *fsm.SessionView) *apiv1.Worker {
	out := &apiv1.Worker{Session: v.ID, Name: v.Worker, Namespace: v.Namespace, Labels: v.Labels, OpenedMs: v.OpenedMS,
		Draining: v.Draining, Away: v.Away,
		Slots: v.Shared, Strict: v.Strict, Version: v.Version, Stuck: v.Stuck}
	for _, q := range v.Queues {
		out.Queues = append(out.Queues, &apiv1.QueueSlots{Queue: q.Queue, Slots: q.Slots})
		out.Used = append(out.Used, &apiv1.QueueSlots{Queue: q.Queue, Slots: q.Used})
		if q.Prefetch > 0 {
			out.Prefetch = append(out.Prefetch, &apiv1.QueueSlots{Queue: q.Queue, Slots: q.Prefetch})
		}
	}
	for _, k := range v.Kinds {
		out.Kinds = append(out.Kinds, &apiv1.TaskKind{Name: k.GetName(), Types: k.GetTypes()})
	}
	return out
}

// ParseFence converts a fencing token.
func ParseFence(f *apiv1.Fence) fsm.Fence {
	return fsm.Fence{Index: f.GetIndex(), Pos: f.GetPos()}
}

// ParseFences converts a list of fencing tokens.
func ParseFences(all []*apiv1.Fence) []fsm.Fence {
	out := make([]fsm.Fence, len(all))
	for i, f := range all {
		out[i] = ParseFence(f)
	}
	return out
}

func fenceTo(f fsm.Fence) *apiv1.Fence { return &apiv1.Fence{Index: f.Index, Pos: f.Pos} }

// Fences is the inverse of ParseFences.
func Fences(all []fsm.Fence) []*apiv1.Fence {
	out := make([]*apiv1.Fence, len(all))
	for i, f := range all {
		out[i] = &apiv1.Fence{Index: f.Index, Pos: f.Pos}
	}
	return out
}

// Revoke converts the revocation of a lease.
func Revoke(r fsm.Revoke) *apiv1.Revoke {
	return &apiv1.Revoke{Fence: &apiv1.Fence{Index: r.Fence.Index, Pos: r.Fence.Pos}, Cause: r.Cause, Reason: r.Reason}
}

// An AssignmentBuffer holds the messages of one assignment, so that a slice of them needs one
// allocation.
type AssignmentBuffer struct {
	msg   apiv1.Assignment
	fence apiv1.Fence
	task  apiv1.Task
}

// Fill converts a grant. The result points into a and g.
func (a *AssignmentBuffer) Fill(g *fsm.Grant, input []byte, large bool) *apiv1.Assignment {
	a.fence.Index, a.fence.Pos = g.Fence.Index, g.Fence.Pos
	a.task.Job, a.task.Step, a.task.Shard = g.Task.Job[:], g.Task.Step, g.Task.Shard
	m := &a.msg
	m.Fence, m.Task = &a.fence, &a.task
	m.Kind = g.Kind
	m.Step = g.Step
	m.Job = g.Task.Job.String()
	m.Workflow = g.Workflow
	m.Queue = g.Queue
	m.Schedule, m.TickMs = g.Schedule, g.TickMS
	m.Attempt, m.MaxAttempts = g.Attempt, g.MaxAttempts
	m.Crashes = g.Crashes
	m.TimeoutMs, m.HardTimeoutMs = g.TimeoutMS, g.HardTimeoutMS
	m.HeartbeatMs = g.HeartbeatMS
	m.Open, m.Undone = g.Open, g.Undone
	m.Input = input
	m.Large = large
	m.Saved = g.Saved
	m.Journal = journalExcerpt(g.Journal)
	m.MayOverlap, m.AtMostOnce = g.MayOverlap, g.AtMostOnce
	m.TickZone = g.TickZone
	m.V12Rules = g.V12Rules
	m.Paired = g.Paired
	m.StepUndone = g.StepUndone
	m.OtherTypes = g.OtherTypes
	m.Headers = g.Headers
	m.Items = g.Items
	return m
}
