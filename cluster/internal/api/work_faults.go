package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Faults lets a chaos test disturb a leader's traffic. Its methods are called concurrently.
type Faults interface {
	// Incoming sees a worker's reports and journal writes before they are proposed.
	Incoming(cmds []*fsmpb.Command, fences []fsm.Fence)
	// Outgoing may change what is about to be sent to a worker. An error ends the stream or poll.
	Outgoing(ctx context.Context, m *fsm.Machine, to *engine.Stream, o *engine.Outgoing) error
	// Stalled reports whether a polling worker must not yet learn that it has lost a lease.
	Stalled(fsm.Fence) bool
	// Submitted may delay the response to a committed submission, or replace it by an error.
	Submitted(ctx context.Context, m *fsm.Machine, req *apiv1.SubmitJobsRequest, res *apiv1.SubmitJobsResponse) error
}

// moreFaults is what a [Faults] may also implement. Released programs implement Faults without it.
type moreFaults interface {
	// Greeted sees the Hello of each stream and poll.
	Greeted(session uint64, hello *apiv1.Hello)
	// Signaled is like Submitted, for a committed signal.
	Signaled(ctx context.Context, m *fsm.Machine, req *apiv1.SendSignalRequest, res *apiv1.SendSignalResponse) error
}

func (s *server) noteHello(session uint64, hello *apiv1.Hello) {
	if faults, ok := s.cfg.Faults.(moreFaults); ok {
		faults.Greeted(session, hello)
	}
}

func (w *workerConn) disturbIncoming(cmds []*fsmpb.Command, fences []fsm.Fence) {
	if w.s.cfg.DropLease != nil {
		w.dropLeases(cmds, fences)
	}
	if w.s.cfg.Faults != nil {
		w.s.cfg.Faults.Incoming(cmds, fences)
	}
}

func (w *workerConn) disturbOutgoing(ctx context.Context, o *engine.Outgoing) error {
	if w.s.cfg.Faults == nil {
		return nil
	}
	return w.s.cfg.Faults.Outgoing(ctx, w.s.host.Machine(), w.out, o)
}

func (s *server) disturbSubmitted(ctx context.Context, q *apiv1.SubmitJobsRequest, r *apiv1.SubmitJobsResponse) error {
	return whileServing(ctx, func(ctx context.Context) error {
		return s.cfg.Faults.Submitted(ctx, s.host.Machine(), q, r)
	})
}

func (s *server) disturbSignaled(ctx context.Context, q *apiv1.SendSignalRequest, r *apiv1.SendSignalResponse) error {
	faults, ok := s.cfg.Faults.(moreFaults)
	if !ok {
		return nil
	}
	return whileServing(ctx, func(ctx context.Context) error { return faults.Signaled(ctx, s.host.Machine(), q, r) })
}

// whileServing does not let a withheld response hold up the node's shutdown.
func whileServing(ctx context.Context, withhold func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if serving, ok := ctx.Value(servingKey{}).(context.Context); ok {
		defer context.AfterFunc(serving, cancel)()
	}
	return withhold(ctx)
}

func (s *server) withoutStalled(fences []*apiv1.Fence) []*apiv1.Fence {
	if s.cfg.Faults == nil {
		return fences
	}
	stalled := func(f *apiv1.Fence) bool { return s.cfg.Faults.Stalled(convert.ParseFence(f)) }
	return slices.DeleteFunc(slices.Clone(fences), stalled)
}

// dropLeases applies Config.DropLease to commands that are about to be queued. Those that it picks
// then arrive too late, like those of a worker that was frozen.
func (w *workerConn) dropLeases(cmds []*fsmpb.Command, fences []fsm.Fence) {
	for i, c := range cmds {
		task, step := cmp.Or(c.GetCompleteTask().GetTask(), c.GetCompleteItems().GetTask()), ""
		for _, r := range c.GetWriteJournal().GetRecords() {
			if r.GetKind() == uint32(fsm.ParseJournalEntryKind("step")) {
				task, step = c.GetWriteJournal().GetTask(), r.GetName()
			}
		}
		if len(task.GetJob()) != len(fsm.JobID{}) {
			continue
		}
		if ref := (fsm.TaskRef{Job: fsm.JobID(task.Job), Step: task.Step, Shard: task.Shard}); w.s.cfg.DropLease(w.s.host.Machine(), ref, step) {
			w.out.Release(fsm.Grant{Session: w.out.Session(), Fence: fences[i], Task: ref})
		}
	}
}
