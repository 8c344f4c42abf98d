package view

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// LongAttempt is an attempt that has run for long, or that should have stopped.
type LongAttempt struct {
	Subject
	Task, Worker string
	SinceMS      int64
	Like         int  // attempts of the same step or, if TimedOut, of the same worker, including this one
	TimedOut     bool // its handler ignores its timeout
	// CanceledMS is when its job ended, if that is why it should have stopped.
	CanceledMS int64
	// Siblings is how many finished items of its map were sampled. Nine in ten of them took at
	// most SiblingMS.
	Siblings  int
	SiblingMS int64

	ref  record.TaskRef
	kind uint32
}

// Limits on what LongAttempts reads.
const (
	maxLongAttempts = 1000
	maxSampledMaps  = 50
	maxSiblings     = 100
)

// LongAttempts lists the attempts of a namespace that started before a wall time, oldest first, and
// only the oldest of each step. It adds the oldest timed-out attempt of each worker, whatever its
// age. Prefetched attempts have not started, and are left out.
func (v View) LongAttempts(namespace string, beforeMS int64) (all []LongAttempt, err error) {
	defer record.Catch(&err)
	var found []LongAttempt
	for k, b := range v.Disk.ScanTag(record.TagSession) {
		if s := dispatch.DecodeSession(record.BigEndian.Uint64(k[1:]), bytes.Clone(b)); s.Namespace == namespace {
			stuck, long := v.longAttemptsOf(s, beforeMS)
			all, found = append(all, stuck...), append(found, long...)
		}
	}
	slices.SortStableFunc(found, func(a, b LongAttempt) int { return cmp.Compare(a.SinceMS, b.SinceMS) })
	places := map[record.TaskRef]int{}
	for _, a := range found {
		step := record.TaskRef{Job: a.ref.Job, Step: a.ref.Step}
		if at, known := places[step]; known {
			all[at].Like++
		} else if len(places) < maxLongAttempts {
			places[step], all = len(all), append(all, a)
		}
	}
	sampled := 0
	for i := range all {
		a := &all[i]
		a.Subject, a.Task = v.subject(a.ref), dispatch.DecodeKind(a.kind, v.Disk.MustGet(record.KeyKind(a.kind))).Name
		if a.Shard != nil && dag.NodeOf(a.ref.Shard).Level == 0 && !a.TimedOut && sampled < maxSampledMaps {
			a.Siblings, a.SiblingMS = v.siblingTimes(a.ref)
			sampled++
		}
	}
	return all, nil
}

// longAttemptsOf returns the oldest timed-out attempt of a session, if any, and its other attempts
// that started before a wall time.
func (v View) longAttemptsOf(s *dispatch.Session, beforeMS int64) (stuck, long []LongAttempt) {
	held := map[uint32]uint32{} // by queue
	v.EachLease(s.ID, func(_ record.Fence, l *dispatch.Lease) {
		held[l.Queue]++
		a := LongAttempt{Worker: s.Worker, SinceMS: v.State.Shown(l.GrantedMS), Like: 1, ref: l.Ref, kind: l.Kind}
		switch g := s.Group(l.Queue); {
		case l.Revoked && l.Cause == job.CauseTimeout && len(stuck) > 0:
			stuck[0].Like++
		case l.Revoked && l.Cause == job.CauseTimeout:
			a.TimedOut = true
			stuck = append(stuck, a)
		case a.SinceMS >= beforeMS, s.Shared == 0 && g != nil && held[l.Queue] > g.Slots:
		default:
			if l.Revoked {
				a.CanceledMS = v.finishedMS(l.Ref.Job)
			}
			long = append(long, a)
		}
	})
	return stuck, long
}

func (v View) finishedMS(id record.JobID) int64 {
	if b := v.Disk.Get(record.KeyJob(id)); b != nil {
		return v.State.Shown(job.DecodeJob(id, b).FinishedMS)
	}
	return 0
}

// siblingTimes samples the items of a map that have succeeded.
func (v View) siblingTimes(item record.TaskRef) (n int, p90MS int64) {
	var took []int64
	read, low := 0, job.KeyStepPart(item.Job, record.PartResult, item.Step)
	v.Disk.Scan(low, record.PrefixEnd(low), func(_, b []byte) bool {
		if r := job.DecodeResult(b); !r.Dead && r.By.Began != 0 {
			took = append(took, r.By.Ended-r.By.Began)
		}
		read++
		return read < maxSiblings
	})
	if len(took) == 0 {
		return 0, 0
	}
	slices.Sort(took)
	return len(took), took[len(took)*9/10]
}
