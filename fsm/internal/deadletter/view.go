package deadletter

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// DeadView is a job in the dead-letter queue as users see it.
type DeadView struct {
	ID                    record.JobID
	FinishedMS            int64
	Workflow, Step, Queue string
	ErrorType, Message    string // Message is truncated to 200 bytes
	Fingerprint           uint64
	Canceled              bool // only from FailedCompensations; Message is then the reason
}

// DeadToken is a page token for the dead-letter queue. The zero value starts at the newest job.
type DeadToken struct {
	FinishedMS int64
	ID         record.JobID
}

// DeadGroup summarizes the dead jobs whose errors have the same job.Fingerprint, or the same
// job.ErrorGroup.
type DeadGroup struct {
	Fingerprint       uint64
	Jobs              uint64
	FirstMS, LastMS   int64
	Newest            DeadView
	Workflows, Queues []string // at most 10 of each
	Messages          job.ErrorMessages
}

// deadScan limits how many entries one call scans.
const deadScan = 100_000

// Dead returns up to limit dead jobs of a namespace that match f, newest first, starting after a
// token. The returned token is zero on the last page. An earlier page may also be short, because
// one call scans at most 100,000 entries.
func (v View) Dead(namespace string, f *fsmpb.DeadFilter, after DeadToken, limit int) (all []DeadView, next DeadToken, err error) {
	f = v.State.Filter(f)
	var last DeadToken // holds elapsed time, because the wall clock may change between pages
	err = v.eachDead(namespace, after, func(e *deadJob, scanned int) bool {
		if e.matches(f, v.State.Version) {
			if len(all) == limit {
				next = last
				return false
			}
			all, last = append(all, v.dead(e)), DeadToken{e.finishedMS, e.id}
		}
		if scanned == deadScan {
			next = DeadToken{e.finishedMS, e.id}
			return false
		}
		return e.finishedMS >= f.GetSinceMs()
	})
	return all, next, err
}

// DeadGroups groups the dead jobs of a namespace that match f by error fingerprint, largest group
// first. If partial is true, only the newest 100,000 entries were scanned.
func (v View) DeadGroups(namespace string, f *fsmpb.DeadFilter) (groups []DeadGroup, partial bool, err error) {
	return v.groupDead(namespace, f, func(e *deadJob) uint64 { return e.fingerprint })
}

// DeadGroupsIgnoringAddresses is like DeadGroups, but groups by job.ErrorGroup.
func (v View) DeadGroupsIgnoringAddresses(
	namespace string, f *fsmpb.DeadFilter,
) (groups []DeadGroup, partial bool, err error) {
	return v.groupDead(namespace, f, func(e *deadJob) uint64 { return e.groupIn(v.State.Version) })
}

func (v View) groupDead(
	namespace string, f *fsmpb.DeadFilter, groupOf func(*deadJob) uint64,
) (groups []DeadGroup, partial bool, err error) {
	f = v.State.Filter(f)
	index := make(map[uint64]int)
	err = v.eachDead(namespace, DeadToken{}, func(e *deadJob, scanned int) bool {
		if e.matches(f, v.State.Version) {
			group := groupOf(e)
			i, ok := index[group]
			if !ok {
				i = len(groups)
				index[group] = i
				groups = append(groups, DeadGroup{Fingerprint: group, LastMS: v.State.Shown(e.finishedMS), Newest: v.dead(e)})
			}
			g := &groups[i]
			g.Jobs++
			g.Messages.Add(e.message)
			g.FirstMS = v.State.Shown(e.finishedMS)
			g.Workflows, g.Queues = addName(g.Workflows, e.workflow), addName(g.Queues, e.queue)
		}
		partial = scanned == deadScan
		return !partial && e.finishedMS >= f.GetSinceMs()
	})
	slices.SortStableFunc(groups, func(x, y DeadGroup) int { return cmp.Compare(y.Jobs, x.Jobs) })
	return groups, partial, err
}

func addName(names []string, name string) []string {
	if len(names) < 10 && !slices.Contains(names, name) {
		names = append(names, name)
	}
	return names
}

// eachDead calls f for the dead jobs of a namespace, the newest first, until f returns false.
func (v View) eachDead(namespace string, after DeadToken, f func(e *deadJob, scanned int) bool) (err error) {
	defer record.Catch(&err)
	low := record.KeyDeadIn(namespace)
	high := record.PrefixEnd(low)
	if after != (DeadToken{}) {
		high = record.KeyDead(namespace, after.FinishedMS, after.ID)
	}
	it := v.Disk.Iter(low, high)
	defer func() { record.Must(it.Close()) }()
	scanned := 0
	for ok := it.Last(); ok; ok = it.Prev() {
		b, err := it.ValueAndErr()
		record.Must(err)
		scanned++
		if !f(decodeDead(it.Key(), b), scanned) {
			return nil
		}
	}
	return nil
}

func (v View) dead(e *deadJob) DeadView {
	return DeadView{
		ID: e.id, FinishedMS: v.State.Shown(e.finishedMS), Workflow: e.workflow, Step: e.step, Queue: e.queue,
		ErrorType: e.errorType, Message: e.message, Fingerprint: e.fingerprint,
	}
}

// RedriveView is a redrive as users see it.
type RedriveView struct {
	ID        record.JobID
	Start     *fsmpb.StartRedrive
	State     RedriveState
	StartedMS int64
	EndedMS   int64
	Done      uint64
	Refused   uint64
	Refusal   string // the latest rejection, or the reason for waiting
}

// Redrives lists the redrives of a namespace, oldest first. Of the finished ones, the cluster keeps
// only the last 100.
func (v View) Redrives(namespace string) (all []RedriveView, err error) {
	err = v.eachRedrive(func(d *redrive) {
		if d.start.Namespace == namespace && d.start.Bulk == nil {
			all = append(all, v.redrive(d))
		}
	})
	return all, err
}

func (v View) eachRedrive(f func(*redrive)) (err error) {
	defer record.Catch(&err)
	v.Disk.Scan([]byte{record.TagRedrive}, []byte{record.TagRedrive + 1}, func(k, b []byte) bool {
		f(decodeRedrive(RedriveID(k[1:]), bytes.Clone(b)))
		return true
	})
	return nil
}

func (v View) redrive(d *redrive) RedriveView {
	return RedriveView{
		ID: record.JobID(d.id), Start: d.start, State: d.state,
		StartedMS: v.State.Shown(d.startedMS), EndedMS: v.State.Shown(d.endedMS),
		Done: d.done, Refused: d.refused, Refusal: d.refusal,
	}
}
