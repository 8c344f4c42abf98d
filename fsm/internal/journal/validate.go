package journal

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/worker"
)

// checkedWrite is the content of a valid WriteJournal command.
type checkedWrite struct {
	entries    []*job.Entry
	calls      []call
	copied     uint64 // the size of the calls' inputs
	nextInput  job.Value
	moreCases  []job.Case
	compensate []uint64
	received   []string               // by entry: the name of the buffered signal that finishes it; nil if none does
	blobs      map[record.BlobID]bool // those that it uses
}

func invalid(format string, args ...any) *refusal.Refusal {
	return refusal.New(refusal.CodeInvalid, format, args...)
}

// check validates a write. It changes nothing.
func (f function) check(h *job.Journal, c *fsmpb.WriteJournal) (*checkedWrite, *refusal.Refusal) {
	switch {
	case !f.j.Plan.Steps[f.ref.Step].Plain():
		return nil, invalid("a durable function cannot be an item of a map or fold: run it in a child job for each item")
	case c.After != h.Visible():
		return nil, refuseLength(h, c)
	case len(c.Records) > job.MaxWriteRecords || len(c.Await) > job.MaxAwaited || len(c.Cancel) > job.MaxRunningCalls:
		return nil, invalid("a write can have %d records, await %d entries and cancel %d calls", job.MaxWriteRecords, job.MaxAwaited, job.MaxRunningCalls)
	case c.NextInput != nil && (c.Suspend || len(c.Records) > 0):
		return nil, invalid("a write that continues as new cannot also have records or suspend")
	}
	if r := job.CheckReplies(c.Replies); r != nil {
		return nil, r
	}
	w := &checkedWrite{entries: make([]*job.Entry, 0, len(c.Records))}
	var graph []byte
	for _, rec := range c.Records {
		if len(rec.Graph) > 0 {
			graph = rec.Graph
		}
		if r := f.checkRecord(h, w, rec, graph, c.Scope); r != nil {
			r.Message = refusal.Truncate(rec.Name, dag.MaxName) + ": " + r.Message
			return nil, r
		}
	}
	if f.t.Since(meta.VersionCanceledCalls) {
		if len(c.Compensate) > job.MaxWriteRecords || !inRange(c.Compensate, h.Count) {
			return nil, invalid("a write can compensate %d recorded calls", job.MaxWriteRecords)
		}
		w.compensate = c.Compensate
	}
	last := h.Count + uint64(len(w.entries))
	if (!awaitsRoom(c.Await) && !inRange(c.Await, last)) || !inRange(c.Cancel, last) {
		return nil, invalid("the write refers to an entry that does not exist")
	}
	var r *refusal.Refusal
	if f.t.Since(meta.VersionCommit) {
		if r = checkCommit(c, last); r != nil {
			return nil, r
		}
	}
	if len(c.MoreCases) > 0 && len(c.Await) == 1 && c.Await[0] != 0 && f.t.Since(meta.VersionHolds) {
		if w.moreCases, r = f.checkCases(h, w, c.MoreCases); r != nil {
			return nil, r
		}
	}
	if c.NextInput != nil {
		w.nextInput, r = f.checkValue(w, c.NextInput)
		return w, r
	}
	return w, f.checkLimits(h, w)
}

func refuseLength(h *job.Journal, c *fsmpb.WriteJournal) *refusal.Refusal {
	return refusal.New(refusal.CodeConflict,
		"the journal has %d entries, not %d: replay the function", h.Visible(), c.After)
}

func inRange(numbers []uint64, last uint64) bool {
	for _, n := range numbers {
		if n < 1 || n > last {
			return false
		}
	}
	return true
}

// checkRecord adds one record to w. The argument graph is the one that applies to it.
func (f function) checkRecord(h *job.Journal, w *checkedWrite, rec *fsmpb.JournalRecord, graph []byte, scope []string) (r *refusal.Refusal) {
	last := h.Count + uint64(len(w.entries))
	switch {
	case !f.acceptsKind(rec.Kind):
		return invalid("the kind of the record is unknown")
	case !refusal.ValidName(rec.Name) || rec.Occurrence == 0:
		return invalid("a record needs a name of 1 to 255 bytes without control characters, and an occurrence from 1")
	case rec.DelayMs < 0 || rec.DelayMs > dag.MaxDurationMS:
		return invalid("a timer or timeout must be from 0 to %d ms", int64(dag.MaxDurationMS))
	case !inRange(rec.Handles, last) || uint64(len(rec.Handles)) > last || rec.Undoes > last:
		return invalid("the record refers to an entry that does not exist")
	}
	e := &job.Entry{Kind: job.EntryKind(rec.Kind), Name: rec.Name, Occurrence: rec.Occurrence, Sum: rec.Sum, Added: rec.Added, StartedMS: f.t.Now}
	switch e.Kind {
	case job.EntryStep:
		e.FinishedMS = f.t.Now
		if f.t.Since(meta.VersionHolds) {
			e.TookMS = duration(rec.TookMs)
		}
		if rec.Error != nil {
			e.Err = worker.TruncateError(f.t, rec.Error)
			e.NoEffect = rec.NoEffect && f.t.Since(meta.VersionNoEffect) // until noteRejection has judged it
		} else {
			e.Value, r = f.checkValue(w, rec.Value)
		}
	case job.EntryCall:
		if w.copied > job.MaxBlob {
			return invalid("the inputs of the calls before it exceed %d MiB: send it in another write", job.MaxBlob>>20)
		}
		c := call{last + 1, job.QueuedCall{Graph: graph, Options: rec.Options, Scope: scope}}
		c.Input, r = f.checkValue(w, rec.Value)
		w.calls, w.copied = append(w.calls, c), w.copied+c.Input.Size()
	case job.EntryTimer:
		e.DueMS = f.t.Now + rec.DelayMs
	case job.EntryQuestion:
		if len(rec.Question) != len(e.Question) || rec.DelayMs == 0 {
			return invalid("a question needs an ID of %d bytes and a timeout", len(e.Question))
		}
		e.Question = job.QuestionID(rec.Question)
		e.DueMS = f.t.Now + rec.DelayMs
	case job.EntryMarker:
		e.FinishedMS = f.t.Now
	case job.EntrySignal, job.EntryReply:
		copy(e.Request[:], rec.Request)
		if rec.DelayMs > 0 {
			e.DueMS = f.t.Now + rec.DelayMs
		}
	case job.EntryFirst:
		e.Cases, r = f.checkCases(h, w, rec.Cases)
	case job.EntryCompensation:
		e.FinishedMS, e.Undoable, e.Undoes = f.t.Now, true, rec.Undoes
		if e.Graph, r = f.checkCompensation(graph, scope); r == nil {
			e.Value, r = f.checkValue(w, rec.Value)
		}
	}
	w.entries = append(w.entries, e)
	return r
}

func (f function) acceptsKind(kind uint32) bool {
	if kind == uint32(job.EntryQuestion) {
		return f.t.Since(meta.VersionQuestions)
	}
	if kind == uint32(job.EntryMarker) || kind == uint32(job.EntryReply) {
		return f.t.Since(meta.VersionHolds)
	}
	return kind >= uint32(job.EntryStep) && kind <= uint32(job.EntryCompensation)
}

// checkValue accepts each blob only once, because it is deleted with the entry that has it.
func (f function) checkValue(w *checkedWrite, p *fsmpb.Value) (job.Value, *refusal.Refusal) {
	v, r := payload.CheckValue(f.t, p, record.JobID{})
	if r != nil || v.Blob == nil {
		return v, r
	}
	if w.blobs[v.Blob.ID] {
		return v, invalid("blob %x is used twice: upload each value under an ID of its own", v.Blob.ID)
	}
	if w.blobs == nil {
		w.blobs = make(map[record.BlobID]bool)
	}
	w.blobs[v.Blob.ID] = true
	return v, nil
}

func (f function) checkCases(h *job.Journal, w *checkedWrite, all []*fsmpb.JournalCase) (cases []job.Case, r *refusal.Refusal) {
	if len(all) == 0 || len(all) > job.MaxAwaited {
		return nil, invalid("it has %d cases, and needs 1 to %d", len(all), job.MaxAwaited)
	}
	for _, c := range all {
		var kind job.EntryKind
		switch n := c.GetEntry(); {
		case n == 0 || n > h.Count+uint64(len(w.entries)):
		case n > h.Count:
			kind = w.entries[n-h.Count-1].Kind
		case h.Runs(n):
			kind = job.EntryCall
		default:
			kind = f.entry(n).Kind
		}
		isEntry := c.GetSignal() == "" && (kind == job.EntryCall || kind == job.EntryTimer || kind == job.EntryQuestion)
		if isSignal := c.GetEntry() == 0 && dag.ValidName(c.GetSignal()); !isEntry && !isSignal {
			return nil, invalid("a case must be an earlier call or timer, or the name of a signal")
		}
		cases = append(cases, job.Case{Entry: c.Entry, Signal: c.Signal})
	}
	return cases, nil
}

// checkCompensation returns the graph to store for a compensation.
func (f function) checkCompensation(graph []byte, scope []string) ([]byte, *refusal.Refusal) {
	graph, g, err := f.decodeGraph(graph, scope)
	switch {
	case err != nil:
		return nil, invalid("%v", err)
	case !job.IsSingleTask(g) || g.Compensable():
		return nil, invalid("a compensation must be an ordinary task, without a compensation of its own")
	}
	return graph, nil
}

// checkLimits refuses a write that would make the journal too large.
func (f function) checkLimits(h *job.Journal, w *checkedWrite) *refusal.Refusal {
	size, undoable := h.Bytes, h.Undoable
	for _, e := range w.entries {
		size += e.Size()
		if e.Undoable {
			undoable++
		}
	}
	const advice = "continue as new before that, or move a part of the work into a call"
	switch {
	case len(w.entries) == 0:
	case h.Count+uint64(len(w.entries)) > job.MaxJournalEntries:
		return refusal.New(refusal.CodeTooLarge, "a function can record at most %d entries: %s", job.MaxJournalEntries, advice)
	case size > h.MaxBytes():
		return refusal.New(refusal.CodeTooLarge, "a function can record at most %d MiB: %s", job.MaxJournalBytes>>20, advice)
	case undoable > job.MaxUndoable && !f.t.Since(meta.VersionUndoPages):
		return refusal.New(refusal.CodeTooLarge, "a function can have at most %d compensations, counting the calls that have some: %s", job.MaxUndoable, advice)
	case len(w.calls) > 0 && len(h.Running)+len(w.calls) > job.MaxRunningCalls:
		return refusal.New(refusal.CodeTooLarge, "a function can run at most %d calls at a time: wait for one first", job.MaxRunningCalls)
	}
	return nil
}
