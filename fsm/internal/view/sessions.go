package view

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// SessionView is a worker's session as users see it.
type SessionView struct {
	ID        uint64
	Key       uint64 // a secret of the session's worker, which must not be shown; 0 if it has none
	Namespace string
	Worker    string
	Queues    []QueueSlots
	Kinds     []*fsmpb.TaskKind
	Labels    map[string]string
	OpenedMS  int64
	TTLMS     int64
	Draining  bool
	Away      bool   // disconnected: it gets no tasks until it reconnects
	SilentMS  int64  // if Away: how much of the TTL had passed at the last entry
	Shared    uint32 // if nonzero, slots shared by all queues; Queues then has weights as Slots
	Strict    bool   // with Shared: the queue with the greatest weight always goes first
	Version   string // the worker's version; "" if it gave none
	Stuck     uint32 // slots held by attempts that have timed out
	Hosting   bool   // reserved for isolating tasks that are suspected of crashing workers
}

// Used returns the number of occupied slots in all queues.
func (s *SessionView) Used() (used uint32) {
	for _, q := range s.Queues {
		used += q.Used
	}
	return used
}

// QueueSlots are a session's slots in one queue.
type QueueSlots struct {
	Queue    string
	Slots    uint32
	Prefetch uint32 // leases that it may hold beyond its slots
	Used     uint32
}

func (v View) worker(session uint64) string {
	if b := v.Disk.Get(record.KeySession(session)); b != nil {
		return dispatch.DecodeSession(session, b).Worker
	}
	return ""
}

// Sessions lists the live sessions, sorted by ID.
func (v View) Sessions() (all []SessionView, err error) {
	defer record.Catch(&err)
	queues := queueNames{v: v}
	v.Disk.Scan([]byte{record.TagSession}, []byte{record.TagSession + 1}, func(k, b []byte) bool {
		all = append(all, v.session(dispatch.DecodeSession(record.BigEndian.Uint64(k[1:]), bytes.Clone(b)), &queues))
		return true
	})
	return all, nil
}

// Session returns a live session, or ErrNotFound.
func (v View) Session(id uint64) (s SessionView, err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(record.KeySession(id))
	if b == nil {
		return s, job.ErrNotFound
	}
	return v.session(dispatch.DecodeSession(id, b), &queueNames{v: v}), nil
}

func (v View) session(s *dispatch.Session, queues *queueNames) SessionView {
	delete(s.Labels, dispatch.RulesLabel) // s is a copy, and users see only their own labels
	view := SessionView{
		ID: s.ID, Namespace: s.Namespace, Worker: s.Worker, Kinds: s.Kinds, Labels: s.Labels,
		OpenedMS: v.State.Shown(s.OpenedMS), TTLMS: s.TtlMS, Draining: s.Draining, Away: s.Away, Shared: s.Shared,
		Strict: s.Strict, Version: s.Version, Key: s.Key,
	}
	used := make(map[uint32]uint32)
	v.EachLease(s.ID, func(_ record.Fence, l *dispatch.Lease) {
		used[l.Queue]++
		if l.Revoked && l.Cause == job.CauseTimeout {
			view.Stuck++
		}
	})
	view.Hosting, view.SilentMS = s.Hosting(), s.SilenceMS(v.State.NowMS)
	for _, g := range s.Slots {
		view.Queues = append(view.Queues, QueueSlots{
			Queue: queues.of(g.Queue), Slots: g.Slots, Prefetch: g.Prefetch, Used: used[g.Queue],
		})
	}
	return view
}

// RunningView is an attempt that a session holds.
type RunningView struct {
	Ref               record.TaskRef
	Step, Task, Queue string // Step is "" if the job has been deleted
	SinceMS           int64
	Revoked, Stuck    bool
}

// RunningOn lists the oldest attempts of a session, at most limit of them.
func (v View) RunningOn(session uint64, limit int) (all []RunningView, err error) {
	defer record.Catch(&err)
	low := record.KeySession(session)
	low[0] = record.TagLease
	v.Disk.Scan(low, record.PrefixEnd(low), func(_, b []byte) bool {
		l := dispatch.DecodeLease(bytes.Clone(b))
		r := RunningView{
			Ref: l.Ref, SinceMS: v.State.Shown(l.GrantedMS), Revoked: l.Revoked, Stuck: l.Revoked && l.Cause == job.CauseTimeout,
			Queue: dispatch.DecodeQueue(l.Queue, v.Disk.MustGet(record.KeyQueue(l.Queue))).Name,
			Task:  dispatch.DecodeKind(l.Kind, v.Disk.MustGet(record.KeyKind(l.Kind))).Name,
		}
		if jobID := v.Disk.Get(record.KeyJob(l.Ref.Job)); jobID != nil {
			if g := v.StoredGraph(job.GraphOf(jobID)); int(l.Ref.Step) < g.Len() {
				r.Step = g.Steps[l.Ref.Step].Name
			}
		}
		all = append(all, r)
		return len(all) < limit
	})
	return all, nil
}

// SlotHolders lists the sessions that could run a step of a job, and the attempts that occupy the
// slots in which it could run. Prefetched attempts are left out.
func (v View) SlotHolders(id record.JobID, step string) (sessions []uint64, fences []record.Fence, err error) {
	defer record.Catch(&err)
	j := job.ReadJob(v.Disk, id)
	if j == nil {
		return nil, nil, job.ErrNotFound
	}
	plan := v.plan(j)
	i, ok := plan.Graph.Lookup(step)
	if !ok {
		return nil, nil, job.ErrNotFound
	}
	sp := &plan.Steps[i]
	version := j.Opts.GetVersion()
	queues := queueNames{v: v}
	all, err := v.Sessions()
	for _, s := range all {
		at := slices.IndexFunc(s.Queues, func(q QueueSlots) bool { return q.Queue == sp.Opts.Queue })
		offers := slices.ContainsFunc(s.Kinds, func(k *fsmpb.TaskKind) bool { return k.GetName() == sp.Step.Task })
		if s.Namespace != j.Namespace || at < 0 || !offers || s.Away || s.Draining || (version != "" && s.Version != version) {
			continue
		}
		sessions = append(sessions, s.ID)
		left := s.Queues[at].Slots
		v.EachLease(s.ID, func(f record.Fence, l *dispatch.Lease) {
			if s.Shared > 0 {
				fences = append(fences, f)
			} else if queues.of(l.Queue) == sp.Opts.Queue && left > 0 {
				fences, left = append(fences, f), left-1
			}
		})
	}
	return sessions, fences, err
}

// Heartbeat is a running attempt that must send a heartbeat at least every LimitMS, unless that
// is 0 or the attempt is marked as finished.
type Heartbeat struct {
	Session  uint64
	Fence    record.Fence
	Task     record.TaskRef
	LimitMS  int64
	Finished bool
}

// Heartbeats lists the running attempts that have a heartbeat timeout, or are marked as finished.
func (v View) Heartbeats() (all []Heartbeat, err error) {
	defer record.Catch(&err)
	v.Disk.Scan([]byte{record.TagLease}, []byte{record.TagLease + 1}, func(k, b []byte) bool {
		session, f := record.ParseLease(k)
		if l := dispatch.DecodeLease(b); (l.HeartbeatMS > 0 || l.Finished) && !l.Revoked {
			all = append(all, Heartbeat{session, f, l.Ref, l.HeartbeatMS, l.Finished})
		}
		return true
	})
	return all, nil
}
