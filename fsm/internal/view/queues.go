package view

import (
	"bytes"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// QueueView is a queue as users see it.
type QueueView struct {
	Namespace, Name string
	Pending         uint64 // waiting tasks, including the waiting items of maps
	Started         uint64
	Slots, Free     uint64            // of live sessions
	Paused          bool              // it dispatches no tasks
	AgeingMS        int64             // waiting time that raises a task by one priority level; -1 = off
	Weights         map[string]uint32 // weights of partitions; the default is 1
	Jobs            QueueJobs
	Revision        string
}

// Queue returns a queue, or ErrNotFound.
func (v View) Queue(namespace, name string) (QueueView, error) {
	all, err := v.Queues()
	if err != nil {
		return QueueView{}, err
	}
	for _, q := range all {
		if q.Namespace == namespace && q.Name == name {
			return q, nil
		}
	}
	return QueueView{}, job.ErrNotFound
}

// QueuesByID reads all queue records.
func (v View) QueuesByID() map[uint32]*dispatch.Queue {
	all := make(map[uint32]*dispatch.Queue)
	v.Disk.Scan([]byte{record.TagQueue}, []byte{record.TagQueue + 1}, func(k, b []byte) bool {
		q := dispatch.DecodeQueue(record.BigEndian.Uint32(k[1:]), b)
		all[q.ID] = q
		return true
	})
	return all
}

// queueNames looks up the names of queues one by one, and each only once. A scan of all queues
// would also pass the old versions of their records, of which each commit adds some.
type queueNames struct {
	v     View
	names map[uint32]string
}

func (n *queueNames) of(id uint32) string {
	name, ok := n.names[id]
	if !ok {
		if n.names == nil {
			n.names = make(map[uint32]string)
		}
		name = dispatch.DecodeQueue(id, n.v.Disk.MustGet(record.KeyQueue(id))).Name
		n.names[id] = name
	}
	return name
}

// Queues lists the queues, sorted by namespace and name.
func (v View) Queues() (all []QueueView, err error) {
	defer record.Catch(&err)
	queues := v.QueuesByID()
	maps.DeleteFunc(queues, func(_ uint32, q *dispatch.Queue) bool { return q.Deleted })
	byID := make(map[uint32]*QueueView)
	for id, q := range queues {
		byID[id] = queueView(q)
		byID[id].Jobs = v.queueJobs(q)
		byID[id].Revision = q.Revision()
	}
	sessions, err := v.Sessions()
	if err != nil {
		return nil, err
	}
	for _, s := range sessions {
		for _, sl := range s.Queues {
			for id, q := range queues {
				if q.Namespace == s.Namespace && q.Name == sl.Queue {
					slots, used := sl.Slots, sl.Used
					if s.Shared > 0 {
						slots, used = s.Shared, s.Used()
					}
					byID[id].Slots += uint64(slots)
					if !s.Draining {
						byID[id].Free += uint64(slots - min(slots, used))
					}
				}
			}
		}
	}
	for _, q := range byID {
		all = append(all, *q)
	}
	slices.SortFunc(all, func(a, b QueueView) int {
		return bytes.Compare([]byte(a.Namespace+"\x00"+a.Name), []byte(b.Namespace+"\x00"+b.Name))
	})
	return all, nil
}

func queueView(q *dispatch.Queue) *QueueView {
	v := &QueueView{
		Namespace: q.Namespace, Name: q.Name, Pending: q.Pending, Started: q.Started, Paused: q.Paused,
		AgeingMS: q.Ageing(), Weights: q.Weights,
	}
	if q.AgeingMS < 0 {
		v.AgeingMS = -1
	}
	return v
}

// Backlog counts the waiting tasks of each route, as their queues count them.
func (v View) Backlog() (routes map[nodestats.Route]int64, err error) {
	defer record.Catch(&err)
	routes = map[nodestats.Route]int64{}
	z := v.Summarizer()
	v.eachJob(JobScan{Filter: JobFilter{State: record.JobRunning}, OldestFirst: true}, func(j *job.Job) bool {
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

// JobUsage counts jobs and the bytes of their inputs and results.
type JobUsage struct{ Jobs, Bytes uint64 }

// Retention limits the ended jobs of one state. A zero field means the default age, or no limit.
type Retention struct {
	AgeMS        int64
	Count, Bytes uint64
}

// Budget is a quota of unfinished jobs and of bytes. A zero field means no limit.
type Budget struct{ Jobs, Bytes uint64 }

// QueueJobs counts the jobs whose first step is in a queue, and gives their quota and retention.
type QueueJobs struct {
	Unfinished                 JobUsage
	Success, Failure, Canceled JobUsage
	Draining, Purging          bool
	Purged                     uint64 // jobs that the current or latest purge has canceled
	Budget                     Budget
	KeepSuccess, KeepFailure   Retention
	KeepCanceled               Retention
	StartedFirst               bool
	LatencyTargetMS            int64 // 0: none
	ResumedMS                  int64 // with a latency target: when the latest pause ended
}

// queueJobs returns the job counts and the operator settings of a queue.
func (v View) queueJobs(q *dispatch.Queue) QueueJobs {
	out := QueueJobs{
		StartedFirst: q.StartedFirst,
		Unfinished:   JobUsage{q.Live.Jobs, q.Live.Bytes}, Success: JobUsage{q.Ended[0].Jobs, q.Ended[0].Bytes},
		Failure: JobUsage{q.Ended[1].Jobs, q.Ended[1].Bytes}, Canceled: JobUsage{q.Ended[2].Jobs, q.Ended[2].Bytes},
	}
	b := v.Disk.Get(record.KeyControl(q.ID))
	if b == nil {
		return out
	}
	c := dispatch.DecodeQueueSettings(bytes.Clone(b))
	q.Control = c // for its revision
	out.Draining = c.Draining
	out.LatencyTargetMS = c.LatencyTargetMS
	out.ResumedMS = v.State.Shown(c.ResumedMS)
	out.Purging = c.PurgeSeq != 0
	out.Purged = c.Purged
	out.Budget = Budget{c.Budget.Jobs, c.Budget.Bytes}
	for i, to := range []*Retention{&out.KeepSuccess, &out.KeepFailure, &out.KeepCanceled} {
		*to = Retention{c.Keep[i].AgeMS, c.Keep[i].Count, c.Keep[i].Bytes}
	}
	return out
}

// Budget returns the cluster's quota and its usage: the unfinished jobs, and the bytes of all jobs.
func (v View) Budget() (b Budget, used JobUsage, err error) {
	defer record.Catch(&err)
	if raw := v.Disk.Get(record.KeyControl(0)); raw != nil {
		c := dispatch.DecodeQueueSettings(bytes.Clone(raw))
		b = Budget{c.Budget.Jobs, c.Budget.Bytes}
	}
	for _, q := range v.QueuesByID() {
		used.Jobs += q.Live.Jobs
		used.Bytes += q.Stored()
	}
	return b, used, nil
}

// StoredData is the size of a queue's jobs in one state, or of their replies.
type StoredData struct {
	Namespace, Queue string
	Kind             string // unfinished, success, failure, canceled or replies
	Bytes            uint64
}

// LargestData returns what takes the most space.
func (v View) LargestData() (largest StoredData, err error) {
	defer record.Catch(&err)
	const jobOverhead = 256 // roughly what a job takes besides its input and results
	for _, b := range v.Disk.ScanTag(record.TagQueue) {
		q := dispatch.DecodeQueue(0, b)
		used := append(q.Ended[:], q.Live, dispatch.Usage{Bytes: q.ReplyBytes})
		for i, kind := range []string{"success", "failure", "canceled", "unfinished", "replies"} {
			if size := used[i].Bytes + used[i].Jobs*jobOverhead; size > largest.Bytes {
				largest = StoredData{q.Namespace, q.Name, kind, size}
			}
		}
	}
	return largest, nil
}
