package view

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// RetryView is a task that waits out its backoff.
type RetryView struct {
	Queue, Task        string
	Attempts           uint32 // attempts that have failed
	DueMS              int64
	Fingerprint        uint64
	ErrorType, Message string // empty for a task that snoozed before any failure
}

// EachRetry calls f for the tasks of a job that are in RETRY, until f returns false.
func (v View) EachRetry(id record.JobID, f func(RetryView) bool) (err error) {
	defer record.Catch(&err)
	j := kernel.ReadJob(v.Disk, id)
	if j == nil || j.State != record.JobRunning {
		return nil
	}
	g := v.StoredGraph(j.Graph)
	for i := range j.Steps {
		if !v.eachRetry(j, g, uint32(i), f) {
			break
		}
	}
	return nil
}

func (v View) eachRetry(j *kernel.Job, g *dag.Graph, i uint32, f func(RetryView) bool) (more bool) {
	s := &g.Steps[i]
	visit := func(ref record.TaskRef, tk *kernel.Task) bool {
		e := v.lastError(ref)
		return f(RetryView{
			Queue: s.Options.WithDefaults().Queue, Task: s.Task, Attempts: tk.Attempts, DueMS: v.State.Shown(tk.Due),
			Fingerprint: kernel.Fingerprint(e), ErrorType: e.GetType(), Message: kernel.Truncate(e.GetMessage(), errorPrefixBytes),
		})
	}
	if tk := &j.Steps[i].Task; s.Single() {
		return tk.State != record.TaskRetry || visit(j.Ref(i), tk)
	}
	group := v.group(j, s, i)
	if group == nil || group.Retry == 0 {
		return true
	}
	left, prefix := group.Retry, record.BigEndian.AppendUint32(record.KeyData(j.ID, record.PartTask), i)
	more = true
	v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
		if tk := kernel.DecodeTask(bytes.Clone(b)); tk.State == record.TaskRetry {
			left, more = left-1, visit(record.ParseTaskPart(k), tk)
		}
		return more && left > 0
	})
	return more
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
		l := kernel.DecodeLease(bytes.Clone(b))
		r := RunningView{
			Ref: l.Ref, SinceMS: v.State.Shown(l.GrantedMS), Revoked: l.Revoked, Stuck: l.Revoked && l.Cause == kernel.CauseTimeout,
			Queue: kernel.DecodeQueue(l.Queue, v.Disk.MustGet(record.KeyQueue(l.Queue))).Name,
			Task:  kernel.DecodeKind(l.Kind, v.Disk.MustGet(record.KeyKind(l.Kind))).Name,
		}
		if job := v.Disk.Get(record.KeyJob(l.Ref.Job)); job != nil {
			if g := v.StoredGraph(kernel.GraphOf(job)); int(l.Ref.Step) < g.Len() {
				r.Step = g.Steps[l.Ref.Step].Name
			}
		}
		all = append(all, r)
		return len(all) < limit
	})
	return all, nil
}

// Backlog counts the waiting tasks of each route, as their queues count them. It reads every job.
func (v View) Backlog() (routes map[kernel.Route]int64, err error) {
	defer record.Catch(&err)
	routes = map[kernel.Route]int64{}
	z := v.Summarizer()
	v.Disk.Scan([]byte{record.TagJob}, []byte{record.TagJob + 1}, func(k, b []byte) bool {
		j := kernel.DecodeJob(record.ParseJobKey(k), b)
		if j.State != record.JobRunning {
			return true
		}
		j = z.withAllSteps(j)
		sh := z.shape(j)
		for i := range j.Steps {
			if g := v.group(j, &sh.graph.Steps[i], uint32(i)); g != nil {
				routes[sh.steps[i]] += int64(runnable(g))
			} else if j.Steps[i].State == record.TaskPending {
				routes[sh.steps[i]]++
			}
		}
		return true
	})
	return routes, nil
}
