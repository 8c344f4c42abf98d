package view

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// EachLease calls f for each lease of a session, oldest first.
func (v View) EachLease(session uint64, f func(record.Fence, *dispatch.Lease)) {
	low := record.KeySession(session)
	low[0] = record.TagLease
	v.Disk.Scan(low, record.PrefixEnd(low), func(k, b []byte) bool {
		_, fence := record.ParseLease(k)
		f(fence, dispatch.DecodeLease(b))
		return true
	})
}

// Leases lists what a session holds: the attempts that it should run, and the revoked attempts that
// still occupy a slot.
func (v View) Leases(session uint64) (grants []txn.Grant, revokes []txn.Revoke, err error) {
	defer record.Catch(&err)
	r, limits := leaseReader{v: v, session: session, queues: queueNames{v: v}}, overlapLimits{v: v}
	v.EachLease(session, func(f record.Fence, l *dispatch.Lease) {
		r.add(f, l, limits.forbid(l))
	})
	return r.grants, r.revokes, nil
}

// ListedLeases is Leases for some of the leases that Machine.SessionLeases has listed, without a
// scan. It leaves out those that have ended since.
func (v View) ListedLeases(
	session uint64, listed []kernel.ListedLease,
) (grants []txn.Grant, revokes []txn.Revoke, err error) {
	defer record.Catch(&err)
	r := leaseReader{v: v, session: session, queues: queueNames{v: v}}
	for _, l := range listed {
		if b := v.Disk.Get(record.KeyLease(session, l.Fence)); b != nil {
			r.add(l.Fence, dispatch.DecodeLease(b), l.Limited)
		}
	}
	return r.grants, r.revokes, nil
}

// leaseReader rebuilds the grants and revocations of one session from its stored leases.
type leaseReader struct {
	v       View
	session uint64
	queues  queueNames
	grants  []txn.Grant
	revokes []txn.Revoke
}

// add reads one lease. limited is kernel.ListedLease.Limited.
func (r *leaseReader) add(f record.Fence, l *dispatch.Lease, limited bool) {
	if !l.Revoked {
		r.grants = append(r.grants, r.v.grant(r.session, f, l, r.queues.of(l.Queue), limited))
		return
	}
	r.revokes = append(r.revokes, txn.Revoke{
		Session: r.session, Fence: f, Task: l.Ref, Cause: l.Cause, Reason: r.v.endReason(l.Ref.Job),
	})
}

func (v View) grant(session uint64, f record.Fence, l *dispatch.Lease, queue string, limited bool) txn.Grant {
	j := job.ReadJob(v.Disk, l.Ref.Job)
	g := v.StoredGraph(j.Graph)
	s := g.Step(dag.StepID(l.Ref.Step))
	kind, tk := s.Task, &j.Steps[l.Ref.Step].Task
	if !s.Single() {
		tk = job.DecodeTask(v.Disk.MustGet(record.KeyTask(l.Ref)))
		if s.Kind == dag.StepFold && s.Merge != "" && dag.NodeOf(l.Ref.Shard).Level > 1 {
			kind = s.Merge
		}
	}
	var journal *job.Excerpt
	var stepUndone map[string]uint32
	var parked bool
	if s.Function() {
		h := job.ReadJournal(v.Disk, l.Ref)
		journal = job.ReadExcerpt(v.Disk, l.Ref, h, false)
		parked = h.LikelyParked(journal, session, v.State.NowMS)
		stepUndone = j.ReadCarried(v.Disk, l.Ref.Step, h).StepKeys()
	}
	return txn.Grant{
		Session: session, Fence: f, Task: l.Ref, Kind: kind, Step: s.Name, Workflow: g.Name, Queue: queue,
		Attempt: tk.Attempts + 1, Crashes: tk.Crashes, MaxAttempts: s.Options.WithDefaults().Retry.MaxAttempts,
		TimeoutMS: s.Options.TimeoutMS, HardTimeoutMS: s.Options.HardTimeoutMS, HeartbeatMS: s.Options.HeartbeatMS,
		Saved: tk.Saves > 0, Journal: journal, Parked: parked, Headers: j.Opts.GetHeaders(),
		Schedule: j.Opts.GetSchedule(), TickMS: j.Opts.GetTickMs(), Open: g.Decides(dag.StepID(l.Ref.Step)),
		Undone: j.TimesUndone(v.Disk, l.Ref.Step, s), AtMostOnce: s.Options.AtMostOnce,
		V12Rules: j.Steps[l.Ref.Step].V12Rules, Paired: s.Undo != nil, TickZone: j.Opts.GetTickZone(),
		MayOverlap: !limited && v.mayOverlap(j, g, l.Ref.Step), OtherTypes: j.Steps[l.Ref.Step].OtherTypes,
		StepUndone: stepUndone,
	}
}
