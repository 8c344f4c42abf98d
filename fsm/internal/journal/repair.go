package journal

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/children"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// Suppose that a function has started three payouts, and only the second has failed. A repair must
// give that call its corrected input, which only the function's code can compute. Cutting the journal
// there would pay the third again. So the failed entry becomes a gap, and workers see the journal only
// up to it. A worker therefore records the call again, as any released worker would. The cluster
// puts that record into the gap, ignores the records of the kept entries, and has the function
// replayed with the longer journal. The price is one replay for each write that fills gaps.
//
// A call keeps its child job, which is repaired in the same way as its caller.

// Repair follows Rerun, and prepares the journal of step i as package manage has planned.
func Repair(t *txn.Tx, j *job.Job, i uint32, r *job.JournalRepair) {
	f := function{t, j, j.Ref(i)}
	h := f.header()
	if h.ID == 0 {
		return
	}
	h.Gaps = slices.DeleteFunc(slices.Clone(r.Gaps), func(n uint64) bool { return n > h.Count })
	for n := uint64(1); n <= h.Count; n++ {
		e := f.entry(n)
		skippable := r.SkippableAfter != 0 && n > r.SkippableAfter
		isPlainResult := e.Kind == job.EntryStep && e.Err == nil && !e.MayBeMessage() // has no input to compare
		switch {
		case e.Kind == job.EntryInput:
			f.replaceRunInput(h, e, r.RunInput)
		case h.IsGap(n):
			f.suspendCall(h, n, e)
		case skippable || !isPlainResult:
			e.Kept = true
			e.Skippable = e.Skippable || skippable
			f.put(n, e)
		}
	}
	keep := h.Count
	for h.IsGap(keep) && f.entry(keep).Kind != job.EntryCall { // nothing that is kept follows it
		keep--
	}
	f.truncate(h, keep, true)
	if r.NewKeys {
		h.Begun = nil
		h.KeysReused = false
	}
	h.Stopped = len(h.Running) > 0
	f.save(h)
}

// replaceRunInput puts a corrected input, unless it is nil, into the first entry e.
func (f function) replaceRunInput(h *job.Journal, e *job.Entry, input []byte) {
	if input == nil {
		return
	}
	f.dropBlob(e.Value)
	h.Bytes -= e.Size()
	f.j.Bytes -= e.Size()
	e.Value = job.Value{Inline: input}
	h.Bytes += e.Size()
	f.j.Bytes += e.Size()
	f.put(1, e)
}

// suspendCall finishes entry n if it is a call that the retry would resume with its old input.
func (f function) suspendCall(h *job.Journal, n uint64, e *job.Entry) {
	if !h.Runs(n) {
		return
	}
	isThis := func(other uint64) bool { return other == n }
	h.Running = slices.DeleteFunc(h.Running, isThis)
	if c := e.Queued; c != nil {
		f.dropBlob(c.Input)
		h.Queued = slices.DeleteFunc(h.Queued, isThis)
		h.QueuedBytes -= c.Size()
		f.j.Bytes -= c.Size()
		e.Queued = nil
	}
	e.Undoable = !e.Child.IsZero() && job.KeepsEffects(f.t, e.Child)
	if e.Undoable {
		h.Undoable++
	}
	before := e.Size()
	e.Err = &fsmpb.Error{Type: errorCallCanceled, Message: "the call waits for its corrected input"}
	e.FinishedMS = f.t.Now
	h.Bytes += e.Size() - before
	f.j.Bytes += e.Size() - before
	f.put(n, e)
}

// fitsGap reports whether a record is for the operation that entry n has.
func (f function) fitsGap(n uint64, rec *fsmpb.JournalRecord) bool {
	e := f.entry(n)
	return uint32(e.Kind) == rec.Kind && e.Name == rec.Name && e.Occurrence == rec.Occurrence
}

// dropGaps lets a function take another path at its first gap, if no later entry has work that must
// be kept. It reports whether it has removed those entries.
func (f function) dropGaps(h *job.Journal) bool {
	for n := h.Gaps[0]; n <= h.Count; n++ {
		child := workflow.Child(f.t, f.link(n))
		if !h.IsGap(n) || (child != nil && !isSingleTask(child)) {
			return false
		}
	}
	f.t.RemoveUsage(f.j)
	f.truncate(h, h.Visible(), true)
	f.t.AddUsage(f.j)
	f.save(h)
	return true
}

func isSingleTask(j *job.Job) bool {
	return job.IsSingleTask(j.Plan.Graph) && !j.Plan.Steps[0].Step.Function()
}

// fill puts e into the gap at entry n. The caller saves the header.
func (f function) fill(h *job.Journal, n uint64, e *job.Entry) {
	old := f.entry(n)
	f.dropBlob(old.Value)
	if old.Undoable {
		h.Undoable--
	}
	if e.Undoable && e.Finished() {
		h.Undoable++
	}
	h.Bytes += e.Size() - old.Size()
	payload.Claim(f.t, e.Value, f.j)
	f.t.Resize(f.j, int64(e.Size())-int64(old.Size()))
	f.put(n, e)
	if e.Kind == job.EntryCall {
		at, _ := slices.BinarySearch(h.Running, n)
		h.Running = slices.Insert(h.Running, at, n)
	}
	h.Gaps = slices.DeleteFunc(h.Gaps, func(other uint64) bool { return other == n })
	h.ID = f.t.Index // a worker that has the function in memory lacks the entries after the gap
	h.Begun = nil
	h.Failing = nil
}

// gapRecord is a valid record for the gap at entry number.
type gapRecord struct {
	number uint64
	entry  *job.Entry
	call   call   // if the entry is one
	input  []byte // of the call, if it has a child job already
}

// fillGaps handles a write whose first record is at a gap. It returns nil if it has removed the gaps,
// so that the write is an ordinary one. Otherwise the worker gets a refusal, and replays.
func (a attempt) fillGaps(h *job.Journal, c *fsmpb.WriteJournal) *refusal.Refusal {
	switch first := c.Records[0]; {
	case c.After != h.Visible():
		return refuseLength(h, c)
	case len(c.Records) > job.MaxWriteRecords:
		return invalid("a write can have %d records", job.MaxWriteRecords)
	case a.fitsGap(h.Gaps[0], first):
	case a.dropGaps(h):
		return nil
	default:
		reason := "the corrected input takes the code to " + refusal.Truncate(first.Name, 255) + " instead"
		return a.holdAtGap(h, h.Gaps[0], reason, first.Kind == uint32(job.EntryStep))
	}
	if r := job.CheckReplies(c.Replies); r != nil {
		return r
	}
	records, r := a.checkGapRecords(h, c)
	if r != nil {
		return r
	}
	h.Strict = c.Strict
	var stopped []uint64
	if h.Stopped {
		stopped = slices.Clone(h.Running)
		h.Stopped = false
	}
	for _, g := range records {
		a.noteRejection(h, g.number, g.entry)
		a.fill(h, g.number, g.entry)
	}
	a.unlist(h)
	a.save(h)
	a.progressed()
	if len(c.Replies) > 0 {
		signals.Reply(a.t, a.j, c.Replies)
	}
	answer := a.requeue("job %s was repaired at this entry: the function is replayed with its later entries")
	a.resumeCalls(stopped)
	for _, g := range records {
		if g.entry.Kind == job.EntryCall && !a.task().State.Ended() { // a child can end its parent, through a key
			a.restartCall(g)
		}
	}
	return answer
}

// checkGapRecords returns the records of a write that fill gaps. It stops at the first that does not
// belong to the journal, which the replay will bring again.
func (a attempt) checkGapRecords(h *job.Journal, c *fsmpb.WriteJournal) (records []gapRecord, _ *refusal.Refusal) {
	w := new(checkedWrite)
	var graph []byte
	for k, rec := range c.Records {
		n := c.After + 1 + uint64(k)
		if n > h.Count || !a.fitsGap(n, rec) {
			break
		}
		if len(rec.Graph) > 0 {
			graph = rec.Graph
		}
		if !h.IsGap(n) {
			continue
		}
		if r := a.checkRecord(h, w, rec, graph, c.Scope); r != nil {
			return nil, r
		}
		g := gapRecord{number: n, entry: w.entries[len(w.entries)-1]}
		if g.entry.Kind == job.EntryCall {
			g.call = call{n, w.calls[len(w.calls)-1].QueuedCall}
			if r := a.checkGapCall(h, &g); r != nil {
				return nil, r
			}
		}
		records = append(records, g)
	}
	return records, nil
}

// checkGapCall completes the record of a call, or holds the function if the call would repeat work.
func (a attempt) checkGapCall(h *job.Journal, g *gapRecord) *refusal.Refusal {
	if r := a.mayCall(); r != nil {
		return r
	}
	if n := a.keptTwin(h, g); n != 0 {
		reason := fmt.Sprintf("the corrected input has shifted a loop, and this call would repeat entry %d", n)
		return a.holdAtGap(h, g.number, reason, false)
	}
	child := workflow.Child(a.t, a.link(g.number))
	if child == nil {
		return nil
	}
	input, err := job.ReadAll(a.t.SourceFor(a.j, a.t).Value(g.call.Input))
	record.Must(err)
	if manage.MayResumeWith(a.t, child, input) != nil {
		reason := "child job " + child.ID.String() + " cannot take the corrected input without repeating work"
		return a.holdAtGap(h, g.number, reason, false)
	}
	g.input = input
	g.entry.Child = child.ID
	g.entry.Undoable = child.Plan.Graph.Compensable()
	return nil
}

// maxTwinDistance limits how far keptTwin looks. Skipping an item shifts a loop by one position.
const maxTwinDistance = 32

// keptTwin returns a nearby call that has succeeded with the input that a gap is now getting, or 0.
func (f function) keptTwin(h *job.Journal, g *gapRecord) uint64 {
	if f.entry(g.number).Sum == g.entry.Sum {
		return 0
	}
	for n := g.number - min(g.number-1, maxTwinDistance); n <= min(h.Count, g.number+maxTwinDistance); n++ {
		if e := f.entry(n); e.Kind == job.EntryCall && e.Succeeded() && e.Name == g.entry.Name && e.Sum == g.entry.Sum {
			return n
		}
	}
	return 0
}

// holdAtGap holds a function whose corrected input does not fit its journal. The reason is stored.
func (a attempt) holdAtGap(h *job.Journal, n uint64, reason string, inStep bool) *refusal.Refusal {
	a.hold(h, n, reason+": cancel the job without compensation, and retry it with another input", inStep)
	return refusal.New(refusal.CodeStale, "job %s is held, because its corrected input does not fit", a.j.ID)
}

// restartCall runs a call that has filled its gap.
func (f function) restartCall(g gapRecord) {
	at := f.link(g.number)
	child := workflow.Child(f.t, at)
	if child == nil {
		h := f.header()
		h.CutCalls++ // a purged child may have had the ID that the new one would get
		f.save(h)
		f.startCall(h, g.call)
		return
	}
	children.WriteOffCall(f.t, at, nil)
	if !manage.NeedsResuming(f.t, child) {
		f.resumeCall(g.number)
	} else if r := manage.ResumeWith(f.t, child, g.input); r != nil {
		f.finishCall(g.number, f.entry(g.number), job.Value{}, callError(r))
	}
}
