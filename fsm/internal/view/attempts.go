package view

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// AttemptView is one attempt of a task as users see it.
type AttemptView struct {
	Step    string
	Ref     record.TaskRef
	Number  uint32 // from 1 in each round; reused after an attempt was released or lost its worker
	Round   uint32 // from 1; each RetryJob starts a new round
	Run     uint64 // how often the job had continued as new
	Fence   record.Fence
	Session uint64
	Worker  string
	BeganMS int64          // Unix ms, by the cluster's clock
	EndedMS int64          // 0 while it runs
	Why     job.AttemptEnd // how it ended; 0 while it runs
	Error   *fsmpb.Error
	// Compensated is set for a success that was compensated before its job was retried.
	Compensated bool

	order uint32 // sort position among the attempts of its task
}

// Sort positions of the successful and the running attempt, which have no attempt record. They come
// after all attempts that have one.
const (
	orderSuccess = job.StepErrorNumber - 2
	orderRunning = job.StepErrorNumber - 1
)

// AttemptToken is a page token for a list of attempts. The zero value starts at the beginning.
type AttemptToken struct {
	Ref   record.TaskRef
	Order uint32
	Run   uint64 // ignored without AttemptFilter.EarlierRuns
}

// Token returns the page token that continues after a.
func (a *AttemptView) Token() AttemptToken { return AttemptToken{a.Ref, a.order, a.Run} }

func (x AttemptToken) compare(y AttemptToken) int {
	return cmp.Or(cmp.Compare(x.Run, y.Run), x.Ref.Compare(y.Ref), cmp.Compare(x.Order, y.Order))
}

// AttemptFilter selects attempts of one job. An empty field matches all.
type AttemptFilter struct {
	Step  string
	Shard *uint64 // only together with Step
	// EarlierRuns adds the attempts that are kept of runs that have continued as new.
	EarlierRuns bool
}

// Attempts returns up to limit attempts of a job's tasks, ordered by run, step, shard and time. For
// each task these are the earlier attempts that are kept (the first one and the latest 31),
// the successful one, and the running one. The page starts after the given token, and next is zero
// on the last page.
func (v View) Attempts(id record.JobID, f AttemptFilter, after AttemptToken, limit int) (all []AttemptView, next AttemptToken, err error) {
	defer record.Catch(&err)
	j := job.ReadJob(v.Disk, id)
	if j == nil {
		return nil, next, job.ErrNotFound
	}
	g := v.StoredGraph(j.Graph)
	step := dag.StepID(0)
	if f.Step != "" {
		var ok bool
		if step, ok = g.Lookup(f.Step); !ok {
			return nil, next, job.ErrNotFound
		}
	}
	l := attemptList{v: v, j: j, g: g, run: job.ReadRunInfo(v.Disk, id).Number, after: after, limit: limit + 1}
	if !f.EarlierRuns || after.Run > l.run {
		l.after.Run = l.run
	}
	if f.EarlierRuns {
		l.addPastRuns(f, uint32(step))
	}
	// results first: in a large map they fill the page and narrow the other scans
	for _, part := range []byte{record.PartResult, record.PartAttempt, record.PartTask} {
		l.scan(part, f, uint32(step))
	}
	l.addPlain(f, uint32(step))
	slices.SortFunc(l.all, func(x, y AttemptView) int { return x.Token().compare(y.Token()) })
	if len(l.all) > limit {
		l.all = l.all[:limit]
		next = l.all[limit-1].Token()
	}
	return l.all, next, nil
}

// attemptList builds one page of attempts from several key ranges. It reads the first limit
// attempts after the token from each range, so their union contains the first limit overall.
type attemptList struct {
	v     View
	j     *job.Job
	g     *dag.Graph
	run   uint64 // the number of the current run
	after AttemptToken
	limit int
	until record.TaskRef // if nonzero, the page is full by this task, so later tasks are skipped
	all   []AttemptView
}

// addPastRuns collects the attempts of earlier runs, until the page is full.
func (l *attemptList) addPastRuns(f AttemptFilter, step uint32) {
	for run := max(l.after.Run, job.OldestPastRun(l.run)); run < l.run && len(l.all) < l.limit; run++ {
		b := l.v.Disk.Get(job.KeyPastRun(l.j.ID, run))
		if b == nil {
			continue
		}
		for _, p := range job.DecodePastRun(b) {
			if (f.Step != "" && p.Step != step) || (f.Shard != nil && *f.Shard != p.Shard) {
				continue
			}
			a := AttemptView{
				Ref: record.TaskRef{Job: l.j.ID, Step: p.Step, Shard: p.Shard}, Run: run,
				Fence: p.Fence, Why: p.Why, Error: p.Err, order: cmp.Or(p.Try, orderSuccess),
			}
			a.fill(p.Run)
			l.take(a)
		}
	}
}

// scan collects attempts from one part of the job's data: attempt records, results, or the records
// of running items.
func (l *attemptList) scan(part byte, f AttemptFilter, step uint32) {
	low := record.KeyData(l.j.ID, part)
	high := record.PrefixEnd(low)
	if f.Step != "" {
		low = record.BigEndian.AppendUint32(low, step)
		high = record.PrefixEnd(low)
		if f.Shard != nil {
			low = record.BigEndian.AppendUint64(low, *f.Shard)
			high = record.PrefixEnd(low)
		}
	}
	if from := record.KeyTaskPart(part, l.after.Ref); !l.after.Ref.Job.IsZero() && l.after.Run == l.run && bytes.Compare(from, low) > 0 {
		low = from
	}
	if to := record.PrefixEnd(record.KeyTaskPart(part, l.until)); !l.until.Job.IsZero() && bytes.Compare(to, high) < 0 {
		high = to
	}
	n := 0
	add := func(k, b []byte) bool {
		if l.add(part, k, b) {
			n++
		}
		if n == l.limit {
			l.until = record.ParseTaskPart(k)
		}
		return n < l.limit
	}
	if part == record.PartResult {
		l.j.EachResult(l.v.Disk, low, high, add)
	} else {
		l.v.Disk.Scan(low, high, add)
	}
}

func (l *attemptList) add(part byte, k, b []byte) bool {
	a := AttemptView{Ref: record.ParseTaskPart(k), Run: l.run}
	switch part {
	case record.PartAttempt:
		_, a.order = record.ParseAttempt(k)
		if a.order == job.StepErrorNumber {
			return false // the step's own error, which belongs to no attempt
		}
		h := job.DecodeAttempt(b)
		a.fill(h.Run)
		a.Fence = h.Fence
		a.Why = h.Why
		a.Error = h.Err
	case record.PartResult:
		r := job.DecodeResult(bytes.Clone(b))
		if r.Dead {
			return false
		}
		a.order = orderSuccess
		a.Fence = r.Fence
		a.Why = job.EndSuccess
		a.fill(r.By)
	case record.PartTask:
		if !l.running(&a, job.DecodeTask(bytes.Clone(b))) {
			return false
		}
	}
	return l.take(a)
}

// addPlain collects the running attempts of plain steps, whose tasks are stored in the job's
// record.
func (l *attemptList) addPlain(f AttemptFilter, step uint32) {
	for i := range l.j.Steps {
		if (f.Step != "" && uint32(i) != step) || (f.Shard != nil && *f.Shard != 0) || !l.g.Step(dag.StepID(i)).Single() {
			continue
		}
		a := AttemptView{Ref: l.j.Ref(uint32(i)), Run: l.run}
		if l.running(&a, &l.j.Steps[i].Task) {
			l.take(a)
		}
	}
}

func (l *attemptList) running(a *AttemptView, tk *job.Task) bool {
	if tk.State != record.TaskStarted {
		return false
	}
	a.order = orderRunning
	a.Number = tk.Attempts + 1
	a.Round = l.j.Round + 1
	a.Fence = tk.Fence
	a.Session = tk.Session
	a.Worker = l.v.worker(tk.Session)
	if b := l.v.Disk.Get(record.KeyLease(tk.Session, tk.Fence)); b != nil {
		a.BeganMS = dispatch.DecodeLease(b).GrantedMS
	}
	return true
}

func (l *attemptList) take(a AttemptView) bool {
	if a.Token().compare(l.after) <= 0 && !l.after.Ref.Job.IsZero() {
		return false
	}
	a.BeganMS, a.EndedMS = l.v.State.Shown(a.BeganMS), l.v.State.Shown(a.EndedMS)
	a.Step = l.g.Step(dag.StepID(a.Ref.Step)).Name
	if a.Why == job.EndCompensated {
		a.Why = job.EndSuccess
		a.Compensated = true
	}
	l.all = append(l.all, a)
	return true
}

func (a *AttemptView) fill(r job.Run) {
	a.Number = r.Number
	a.Round = r.Round + 1
	a.Session = r.Session
	a.Worker = r.Worker
	a.BeganMS = r.Began
	a.EndedMS = r.Ended
}
