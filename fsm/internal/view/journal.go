package view

import (
	"io"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// JournalQuery selects a page of a function's journal.
type JournalQuery struct {
	Step    string   // "": the job's first function
	After   uint64   // the page starts after this entry
	Tail    bool     // instead: it ends with the last entry
	Numbers []uint64 // instead: it has these entries
	Limit   int      // entries per page
}

// JournalView is a page of a function's journal.
type JournalView struct {
	Step    string
	Header  job.Journal
	Ended   bool   // the function's step has ended, so unfinished entries will not finish
	Waiting string // what the function waits for, if it is suspended
	Entries []JournalEntryView
	More    bool

	Running bool       // a worker has the function
	Held    string     // why the function is held, or ""
	Failing *job.Entry // the step whose last attempt has failed, with wall times; or nil
	Undone  uint32     // part of the function's idempotency keys

	V12Rules bool // see job.Step.V12Rules
}

// JournalEntryView is an entry whose times are wall times.
type JournalEntryView struct {
	job.NumberedEntry
	CaseNames []string // describes Cases
	DelayMS   int64    // of a timer or timeout
}

// maxJournalPage is the size of the values after which a page ends, in bytes.
const maxJournalPage = 1 << 20

// Journal returns a page of a function's journal. It returns ErrNotFound for an unknown job.
func (v View) Journal(id record.JobID, q JournalQuery) (page *JournalView, err error) {
	defer record.Catch(&err)
	j, g, i, err := v.function(id, q.Step)
	if err != nil {
		return nil, err
	}
	ref := j.Ref(i)
	h := job.ReadJournal(v.Disk, ref)
	if !j.Steps[i].State.Ended() { // workers read this page too
		h = h.ForWorker(v.Disk, ref)
	}
	page = &JournalView{Step: g.Steps[i].Name, Header: *h, Ended: j.Steps[i].State.Ended()}
	page.V12Rules = j.Steps[i].V12Rules
	if j.Steps[i].State == record.TaskWaiting {
		page.Waiting = job.WaitOf(v.Disk, ref).Text
	}
	page.Running, page.Undone = j.Steps[i].State == record.TaskStarted, j.TimesUndone(v.Disk, i, &g.Steps[i])
	if x := v.holdOf(j, i); x != nil {
		page.Held = holdText(x)
	} else if f := h.Failing; f != nil && !page.Ended {
		page.Failing = &job.Entry{Kind: job.EntryStep, Name: f.Name, Occurrence: f.Occurrence, StartedMS: v.State.Shown(f.SinceMS), Err: v.lastError(ref)}
	}
	total, nth := h.Count-min(q.After, h.Count), func(k uint64) uint64 { return q.After + 1 + k }
	if q.Tail { // backward, so that a page which ends early still has the last entry
		total, nth = h.Count, func(k uint64) uint64 { return h.Count - k }
	} else if len(q.Numbers) > 0 {
		total, nth = uint64(len(q.Numbers)), func(k uint64) uint64 { return q.Numbers[k] }
	}
	size := 0
	for k := uint64(0); k < total; k++ {
		if len(page.Entries) == q.Limit || size > maxJournalPage {
			page.More = true
			break
		}
		if n := nth(k); n < 1 || n > h.Count {
			return nil, noSuchEntry(id, n)
		}
		e := v.journalEntry(ref, nth(k))
		page.Entries = append(page.Entries, e)
		size += min(len(e.Value.Inline), job.MaxListedValue) + len(e.Err.GetMessage()) + len(e.Err.GetDetails())
	}
	if q.Tail {
		slices.Reverse(page.Entries)
	}
	return page, nil
}

// maxCaseNames is how many cases of an entry are described.
const maxCaseNames = 10

func (v View) journalEntry(ref record.TaskRef, n uint64) JournalEntryView {
	e := JournalEntryView{Number: n, Entry: job.ReadEntry(v.Disk, ref, n)}
	e.DelayMS = max(e.DueMS-e.StartedMS, 0)
	e.StartedMS, e.FinishedMS, e.DueMS = v.State.Shown(e.StartedMS), v.State.Shown(e.FinishedMS), v.State.Shown(e.DueMS)
	for _, c := range e.Cases[:min(len(e.Cases), maxCaseNames)] {
		if c.Signal != "" {
			e.CaseNames = append(e.CaseNames, "signal "+c.Signal)
		} else {
			e.CaseNames = append(e.CaseNames, job.ReadEntry(v.Disk, ref, c.Entry).Describe())
		}
	}
	return e
}

// JournalValue streams the value of entry n of a function's journal.
func (v View) JournalValue(w io.Writer, id record.JobID, step string, n uint64) (err error) {
	defer record.Catch(&err)
	j, g, i, err := v.function(id, step)
	if err != nil {
		return err
	}
	if n < 1 || n > job.ReadJournal(v.Disk, j.Ref(i)).Count {
		return noSuchEntry(id, n)
	}
	e := job.ReadEntry(v.Disk, j.Ref(i), n)
	value := e.Value
	if e.Queued != nil { // a replay compares inputs, and there is no child job to read it from
		value = e.Queued.Input
	}
	if value.Size() == 0 {
		return refusal.New(refusal.CodeNotFound, "entry %d of job %s has no value", n, id)
	}
	doc := job.Source{InlineValues: j.InlineValues, R: v.Disk, ID: id, Graph: g}.Value(value)
	_, err = io.Copy(w, io.NewSectionReader(doc, 0, doc.Size()))
	return err
}

// QueueOfStep returns the queue of a job's named step. The name "" stands for its first function, or
// its only step.
func (v View) QueueOfStep(id record.JobID, name string) (queue string, err error) {
	defer record.Catch(&err)
	i, err := v.Step(id, name)
	if err != nil {
		_, _, i, err = v.function(id, name)
	}
	if err != nil {
		return "", err
	}
	return v.StoredGraph(job.GraphOf(v.Disk.MustGet(record.KeyJob(id)))).Steps[i].Options.WithDefaults().Queue, nil
}

func noSuchEntry(id record.JobID, n uint64) error {
	return refusal.New(refusal.CodeNotFound, "the journal of job %s has no entry %d", id, n)
}

// function finds the named step of a job, or its first function if the name is "".
func (v View) function(id record.JobID, step string) (j *job.Job, g *dag.Graph, i uint32, err error) {
	if j = job.ReadJob(v.Disk, id); j == nil {
		return nil, nil, 0, job.ErrNotFound
	}
	g = v.StoredGraph(j.Graph)
	n, ok := g.Lookup(step)
	switch all := g.FunctionSteps(); {
	case step == "" && len(all) > 0:
		return j, g, uint32(all[0]), nil
	case step == "":
		return nil, nil, 0, refusal.New(refusal.CodeNotFound, "job %s has no durable function, and so no journal", id)
	case !ok:
		return nil, nil, 0, noSuchStep(id, step)
	case !g.Step(n).Function():
		return nil, nil, 0, refusal.New(refusal.CodeNotFound, "step %s of job %s is not a durable function, and so has no journal", step, id)
	}
	return j, g, uint32(n), nil
}

// function explains a durable function that is suspended.
func (x *explainer) function(tk *job.Task, sinceMS int64) {
	w := job.WaitOf(x.v.Disk, x.j.Ref(x.step))
	r := Reason{Why: WhyWaiting, Text: w.Text, SinceMS: sinceMS, UntilMS: x.v.State.Shown(tk.Due), Job: w.Child}
	if w.Signal != "" {
		defer x.unconsumedSignals()
	}
	if w.Child.IsZero() {
		x.add(r)
		return
	}
	x.waitFor(r)
}
