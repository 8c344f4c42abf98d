package replay

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// The kinds of entries, as the API names them.
const (
	kindStep         = "step"
	kindCall         = "call"
	kindTimer        = "timer"
	kindSignal       = "signal"
	kindFirst        = "first"
	kindCompensation = "compensation"
	kindInput        = "input"
	kindMarker       = "marker"
	kindReply        = "reply"
	kindQuestion     = "question"
)

// Limits of the cluster, and of one write.
const (
	maxEntries      = 25_000
	maxBytes        = 256 << 20
	maxRunningCalls = 1000
	maxAwaited      = 1000
	maxRecords      = 100
	maxPendingBytes = 128 << 10
	// maxUndoBytes limits the inputs of all compensations, which become the input of one job. The
	// margin is for its separators and the IDs of calls.
	maxUndoBytes = 64<<20 - 64<<10
)

// identity is how an operation finds its entry.
type identity struct {
	name       string
	occurrence uint64
}

func (id identity) String() string {
	if id.occurrence == 1 {
		return fmt.Sprintf("%q", id.name)
	}
	return fmt.Sprintf("%q (occurrence %d)", id.name, id.occurrence)
}

// Entry is what an execution knows about one entry of its journal.
type Entry struct {
	identity
	x       *Execution
	number  uint64
	kind    string
	sum     uint64
	added   bool
	copied  bool   // from another job, whose inputs need not be those of this one
	delayMS *int64 // nil if the node does not tell

	kept      bool // it is copied only in that a repair has changed the function's input since
	skippable bool // it follows a failure that a repair has removed, so the function may never reach it

	final, spent, noEffect bool   // as in apiv1.JournalEntry
	keyGeneration          uint32 // likewise

	question []byte // the ID of a question

	met      bool // the function has reached it
	seen     bool // the function knows that it has failed
	attended bool // the function has waited for it or canceled it
	call     callState

	finished bool
	value    []byte // as stored; released once the function has it
	large    bool
	winner   int
	won      *apiv1.JournalCase // nil if the node does not tell
	order    uint64             // of a call
	// Err is the entry's error, or nil. Job is the child job of a call.
	Err *apiv1.TaskError
	Job string
}

// journal is an execution's copy of its journal, with the entries that it has yet to write.
type journal struct {
	id, run   uint64
	entries   []*Entry // by number - 1
	byName    map[identity]*Entry
	written   uint64   // how many of the entries the cluster has
	running   []uint64 // calls that have not finished, as far as the execution knows
	bytes     uint64   // of the values
	undoBytes uint64   // of the values of compensations
	metBefore int      // the function has met this many entries from the start

	// The function must meet the entries in the order of their numbers, except for the added ones,
	// which changed code has inserted during a replay.
	ordered uint64 // the number of the last entry that is not added
	cursor  uint64 // the number of the last such entry that the function has met
	// skippableCursor is like cursor for the skippable entries, which keep their order among themselves.
	skippableCursor uint64
	// begun is a step that has run after the last entry without being recorded, until a strict function
	// reaches it. It counts as one more entry, because it may have had its effect.
	begun *apiv1.JournalEntry

	// Calls, timers and compensations wait here until the function runs a step or blocks, so that
	// they share one write with the suspension.
	pending      []*apiv1.JournalRecord
	pendingBytes int
	lastGraph    []byte // of the pending records
	cancels      []uint64
	spent, final []uint64 // as in apiv1.JournalWrite
	commitAt     uint64   // its Commit

	committed   uint64 // as in apiv1.JournalExcerpt
	finalBefore uint64 // this many entries from the start need no further commit
}

// hasMarks reports whether the next write has to mark earlier entries.
func (j *journal) hasMarks() bool { return len(j.spent) > 0 || j.commitAt > 0 }

// add appends an entry to the copy.
func (j *journal) add(e *Entry) {
	j.entries = append(j.entries, e)
	e.number = uint64(len(j.entries))
	if e.kind == kindInput {
		e.met = true
		return
	}
	if j.byName == nil {
		j.byName = make(map[identity]*Entry)
	}
	j.byName[e.identity] = e
	e.met = e.met || isOptional(e.kind, e.added)
	if e.kind == kindCall {
		j.running = append(j.running, e.number)
	}
	if !e.added && !e.skippable {
		j.ordered = e.number
	}
}

// behind reports whether an earlier attempt has come further than the function is now.
func (j *journal) behind() bool { return j.cursor < j.ordered || j.begun != nil }

// merge takes over entries from the cluster. It ignores those that would leave a gap.
func (x *Execution) merge(all []*apiv1.JournalEntry) {
	for _, m := range all {
		if m.Number == x.written+1 {
			x.add(&Entry{identity: identity{m.Name, m.Occurrence}, x: x, kind: m.Kind, sum: m.Sum,
				added: m.Added, copied: m.Copied, delayMS: m.DelayMs, question: m.Question, Job: m.Job,
				kept: m.Kept, skippable: m.Skippable, final: m.Final, spent: m.Spent, keyGeneration: m.KeyGeneration})
			x.written++
			if m.Kind == kindCompensation && (!m.Copied || m.Kept) {
				x.undoBytes += m.Size
			}
		}
		if m.Number == 0 || m.Number > x.written {
			continue
		}
		e := x.entries[m.Number-1]
		e.noEffect = m.NoEffect
		if !e.finished && (m.State == "SUCCESS" || m.State == "FAILURE") {
			e.finished, e.value, e.large, e.winner, e.Err, e.Job = true, m.Value, m.Large, int(m.Winner), m.Error, m.Job
			e.won, e.order = m.Won, m.Order
			e.call.undoable = m.Undoable
			x.bytes += m.Size
		}
	}
	x.running = x.unfinished(x.running)
}

// unfinished removes the finished entries from a list of numbers, in place.
func (j *journal) unfinished(numbers []uint64) []uint64 {
	return slices.DeleteFunc(numbers, func(n uint64) bool { return j.entries[n-1].finished })
}

var errReset = errors.New("the journal has changed while it was read")

// catchUp brings the copy up to date at the start of a turn. The function has waited for the given
// entries.
func (x *Execution) catchUp(awaited []uint64) {
	now := x.host().Assignment().GetJournal()
	x.id, x.run = now.GetId(), now.GetRun()
	x.committed = now.GetCommitted()
	if x.strict {
		x.begun = now.GetBegun()
		x.batch.offered = slices.Clone(now.GetSignals())
	}
	stale := slices.Clone(awaited)
	if x.written < now.GetCount() { // the function has gone on elsewhere
		stale = append(stale, x.running...)
	}
	x.merge(now.GetEntries())
	for x.written < now.GetCount() {
		x.fetch(&apiv1.ListJournalRequest{After: x.written})
	}
	x.refresh(slices.DeleteFunc(stale, x.ranAtDispatch))
}

// ranAtDispatch reports whether entry n is known to be a call that had not finished when this
// attempt was dispatched.
func (x *Execution) ranAtDispatch(n uint64) bool {
	_, ok := slices.BinarySearch(x.host().Assignment().GetJournal().GetRunning(), n)
	return ok
}

// refresh reads the given entries again, unless they have finished.
func (x *Execution) refresh(stale []uint64) {
	for stale = x.unfinished(stale); len(stale) > 0; {
		stale = stale[x.fetch(&apiv1.ListJournalRequest{Numbers: stale[:min(len(stale), maxAwaited)]}):]
	}
}

// fetch merges one page, and returns its length.
func (x *Execution) fetch(q *apiv1.ListJournalRequest) int {
	q.WithValues, q.PageSize = true, maxAwaited
	page, err := x.host().List(q)
	if err == nil && (page.JournalId != x.id || len(page.Entries) == 0) {
		err = errReset
	}
	if err != nil {
		x.giveUp(fmt.Errorf("read the journal: %w", err))
	}
	x.merge(page.Entries)
	return len(page.Entries)
}

// value returns the document of a finished entry, and releases the entry's copy.
func (x *Execution) value(e *Entry) []byte {
	doc, err := e.value, error(nil)
	if e.large {
		doc, err = x.host().Read(e.number)
	}
	if err == nil {
		doc, err = x.host().Unseal(doc)
	}
	if err != nil {
		x.giveUp(fmt.Errorf("read the value of %s %s: %w", e.kind, e.identity, err))
	}
	e.value = nil
	return doc
}

// store prepares a document for a record.
func (x *Execution) store(what string, doc []byte) *apiv1.Value {
	if x.dry != nil {
		return nil
	}
	v, err := x.host().Store(doc)
	if err != nil {
		x.giveUp(fmt.Errorf("%s: %w", what, err))
	}
	return v
}

// record completes a record with its identity, whether it is added, and the failed calls that the
// function has seen since its previous entry.
func (x *Execution) record(id identity, r *apiv1.JournalRecord) *apiv1.JournalRecord {
	r.Name, r.Occurrence, r.Added, r.Handles = id.name, id.occurrence, x.cursor < x.ordered, x.seen
	return r
}

// append adds a new entry, which is written with the next write.
func (x *Execution) append(id identity, r *apiv1.JournalRecord) *Entry {
	size := uint64(len(r.Value.GetInline())) + r.Value.GetBlob().GetSize()
	if r.Kind == kindCompensation {
		if x.undoBytes += size; x.undoBytes > maxUndoBytes {
			x.Hazard("the inputs of the function's compensations exceed 64 MiB together, so none could run: give them IDs instead of data")
		}
	}
	if isOptional(r.Kind, r.Added) { // it handles no failure, since other code goes on without it
		r.Name = id.name
		r.Occurrence = id.occurrence
	} else {
		x.record(id, r)
		x.seen = nil
	}
	e := &Entry{identity: id, x: x, kind: r.Kind, sum: r.Sum, added: r.Added, question: r.Question, met: true}
	x.add(e)
	if !e.added {
		x.cursor = e.number
		x.reached.Store(e.number)
	}
	if r.Kind != kindCall { // whose input is stored with its job
		x.bytes += size
	}
	if bytes.Equal(r.Graph, x.lastGraph) {
		r.Graph = nil
	} else if r.Graph != nil {
		x.lastGraph = r.Graph
	}
	x.pending = append(x.pending, r)
	x.pendingBytes += len(r.Graph) + int(size)
	if len(x.pending) >= maxRecords || x.pendingBytes >= maxPendingBytes {
		x.flush()
	}
	return e
}

// flush writes what is pending, if there is anything.
func (x *Execution) flush() {
	if len(x.pending)+len(x.cancels) > 0 || x.hasMarks() || x.host().HasReplies() {
		x.write(&apiv1.JournalWrite{})
	}
}

// write sends w with all that is pending, and returns when the cluster has it.
func (x *Execution) write(w *apiv1.JournalWrite) {
	x.stopIfDry()
	x.PublishViews()
	w.Replies = x.takeReplies()
	w.After, w.Records, w.Cancel, w.Strict = x.written, x.pending, x.cancels, x.strict
	w.Spent = x.spent
	w.Final = x.final
	w.Commit = x.commitAt
	x.commit(w)
	x.pending, x.pendingBytes, x.lastGraph, x.cancels = nil, 0, nil, nil
	x.committed = max(x.committed, x.commitAt)
	x.spent = nil
	x.final = nil
	x.commitAt = 0
}

// commit sends a complete write, and returns when the cluster has it.
func (x *Execution) commit(w *apiv1.JournalWrite) {
	host := x.host()
	yield, err := host.Write(w)
	if err != nil {
		if n := len(w.Records); n > 0 {
			err = fmt.Errorf("%s %q: %w", w.Records[n-1].Kind, w.Records[n-1].Name, err)
		}
		x.giveUp(err)
	}
	if x.id == 0 {
		x.id = host.Assignment().GetFence().GetIndex()
	}
	x.written += uint64(len(w.Records))
	x.yield = yield
}

// suspend frees the function's slot until the given entries have finished, which takes at least
// atLeast. It can also return earlier.
func (x *Execution) suspend(await []uint64, atLeast time.Duration) {
	x.park(&apiv1.JournalWrite{Suspend: true, Await: await}, Outcome{Suspended: true}, atLeast)
	x.resume(await)
}

// awaitRoom suspends the function until fewer calls run than below, or with 0 until it may start
// another. It can also return earlier.
func (x *Execution) awaitRoom(below int) {
	x.park(&apiv1.JournalWrite{Suspend: true, Await: []uint64{0}, CallsBelow: uint64(below)}, Outcome{Suspended: true}, 0)
	x.resume(x.running)
}

// resume begins the turn of an execution that was parked.
func (x *Execution) resume(awaited []uint64) {
	before := x.written
	x.catchUp(awaited)
	x.setReplaying(x.written > before)
}

// await returns when the given entries have finished.
func (x *Execution) await(numbers []uint64, atLeast time.Duration) {
	x.batch.streak = 0
	x.checkWait(numbers)
	for numbers = x.unfinished(numbers); len(numbers) > 0; numbers = x.unfinished(numbers) {
		x.suspend(slices.Clone(numbers[:min(len(numbers), maxAwaited)]), atLeast)
	}
}

// IsCompensation reports whether a record registers a compensation.
func IsCompensation(r *apiv1.JournalRecord) bool { return r.Kind == kindCompensation }
