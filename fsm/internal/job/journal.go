package job

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// Limits of a durable function's journal. They apply to each run; continue-as-new starts another.
const (
	MaxJournalEntries = 25_000
	MaxJournalBytes   = 256 << 20
	// MaxWriteRecords limits the records of one WriteJournal command.
	MaxWriteRecords = 100
	// MaxRunningCalls limits the child jobs that one function runs at a time, and so the work of
	// canceling them.
	MaxRunningCalls = 1_000
	// MaxAwaited limits the entries of one suspension, and the cases of one EntryFirst.
	MaxAwaited = 1_000
	// MaxUndoable limits the compensations and the calls that need compensation. Each becomes a step
	// of the compensation job, whose graph must stay below dag.MaxEncoded.
	MaxUndoable = 1_000
)

// Journal is the header of what a durable function has recorded. The entries have records of their
// own, so that appending one costs the same at any length.
type Journal struct {
	// ID changes whenever entries are removed or reopened. It is a log index. A worker may resume a
	// function from memory only while the ID is the same.
	ID       uint64
	Count    uint64 // the entries are numbered from 1 to Count
	Bytes    uint64 // the sum of their Size
	Run      uint64 // how often the function has continued as new
	Undoable uint64 // entries that are Undoable and have finished

	// Fence and Sequence identify the latest write, which its worker may repeat.
	Fence    record.Fence
	Sequence uint64

	Running []uint64 // calls that have not finished, ascending
	Awaited []uint64 // what the latest suspension waits or waited for
	// Stopped is set from the end of the function's step until its first write after a retry. The
	// calls in Running have been canceled, and their outcomes are ignored.
	Stopped bool
	// AwaitsRoom is set if the latest suspension lasts until fewer than MaxRunningCalls calls run.
	// Awaited is then empty.
	AwaitsRoom bool
}

// The bits of a stored header's last byte.
const (
	journalStopped = 1 << iota
	journalAwaitsRoom
)

// LacksRoom reports whether a suspended function must still wait before it can start a call.
func (h *Journal) LacksRoom() bool { return h.AwaitsRoom && len(h.Running) >= MaxRunningCalls }

// Runs reports whether entry n is a call that has not finished.
func (h *Journal) Runs(n uint64) bool {
	_, ok := slices.BinarySearch(h.Running, n)
	return ok
}

func (h *Journal) Encode() []byte {
	e := record.NewEncoder(40 + 3*(len(h.Running)+len(h.Awaited)))
	e.Uint(h.ID)
	e.Uint(h.Count)
	e.Uint(h.Bytes)
	e.Uint(h.Run)
	e.Uint(h.Undoable)
	e.Fence(h.Fence)
	e.Uint(h.Sequence)
	e.Uints(h.Running)
	e.Uints(h.Awaited)
	var flags byte
	if h.Stopped {
		flags |= journalStopped
	}
	if h.AwaitsRoom {
		flags |= journalAwaitsRoom
	}
	e.Byte(flags)
	return e
}

func DecodeJournal(b []byte) *Journal {
	d := record.NewDecoder("journal", b)
	h := &Journal{
		ID: d.Uint(), Count: d.Uint(), Bytes: d.Uint(), Run: d.Uint(), Undoable: d.Uint(),
		Fence: d.Fence(), Sequence: d.Uint(), Running: d.Uints(), Awaited: d.Uints(),
	}
	flags := d.Byte()
	h.Stopped, h.AwaitsRoom = flags&journalStopped != 0, flags&journalAwaitsRoom != 0
	d.End()
	return h
}

// EntryKind says what a journal entry records. The numbers are stored: append only.
type EntryKind uint8

const (
	EntryStep         EntryKind = 1 // code that the function's worker ran
	EntryCall         EntryKind = 2 // a child job
	EntryTimer        EntryKind = 3
	EntrySignal       EntryKind = 4
	EntryFirst        EntryKind = 5 // which of several cases finished first
	EntryCompensation EntryKind = 6 // a task to run if the job fails
	EntryInput        EntryKind = 7 // the input of a run after continue-as-new; always entry 1
)

var entryKindNames = []string{"", "step", "call", "timer", "signal", "first", "compensation", "input"}

// String returns the name that users see.
func (k EntryKind) String() string { return entryKindNames[k] }

// ParseEntryKind is the inverse of EntryKind.String. It returns 0 for an unknown name.
func ParseEntryKind(name string) EntryKind {
	return EntryKind(max(slices.Index(entryKindNames, name), 0))
}

// Entry is one operation of a durable function. Its worker appends it, and it finishes once: at
// once, or when the cluster has its outcome. Times are elapsed times in unix milliseconds.
type Entry struct {
	Kind       EntryKind
	Name       string
	Occurrence uint64
	Sum        uint64 // only the worker interprets Sum and Added
	Added      bool

	StartedMS  int64
	FinishedMS int64 // 0: not finished
	DueMS      int64 // EntryTimer; EntrySignal with a timeout
	// Seq orders the calls by when they finished. For a received signal it is the arrival number.
	Seq uint64

	Value Value        // empty if the entry has none
	Err   *fsmpb.Error // nil unless it has failed

	Child record.JobID // EntryCall; zero if the job could not be created
	// HandledBy is the entry with which the function went on after it had seen this call fail, or
	// had canceled it. It is 0 if the function has not.
	HandledBy uint64
	Undoable  bool   // EntryCompensation, and an EntryCall whose child may need compensation
	Graph     []byte // EntryCompensation: a graph with the one task
	Undoes    uint64 // EntryCompensation: the earlier entry that it undoes, or 0

	Cases  []Case // EntryFirst; only the winner once it has finished
	Winner uint64 // EntryFirst: the winner's position among all cases
}

// Case is one alternative of an EntryFirst: an earlier call or timer, or a signal.
type Case struct {
	Entry  uint64
	Signal string
}

// Finished reports whether the entry has its outcome.
func (x *Entry) Finished() bool { return x.FinishedMS != 0 }

// Signal returns the name of the signal that the entry has consumed, or "".
func (x *Entry) Signal() string {
	switch {
	case !x.Finished() || x.Err != nil:
		return ""
	case x.Kind == EntrySignal:
		return x.Name
	case x.Kind == EntryFirst:
		return x.Cases[0].Signal
	}
	return ""
}

// Size returns what the entry adds to Journal.Bytes and to the size of its job.
func (x *Entry) Size() uint64 {
	return x.Value.Size() + uint64(len(x.Name)+len(x.Graph)+len(x.Err.GetMessage())+len(x.Err.GetDetails()))
}

func (x *Entry) Encode() []byte {
	e := record.NewEncoder(56 + len(x.Name) + len(x.Value.Inline) + len(x.Graph))
	e.Byte(byte(x.Kind))
	e.Str(x.Name)
	e.Uint(x.Occurrence)
	e.Uint(x.Sum)
	e.Bool(x.Added)
	e.Int(x.StartedMS)
	e.Int(x.FinishedMS)
	e.Int(x.DueMS)
	e.Uint(x.Seq)
	encodeValue(&e, x.Value)
	e.Bool(x.Err != nil)
	if x.Err != nil {
		e.Str(x.Err.Type)
		e.Str(x.Err.Message)
		e.Str(x.Err.Details)
	}
	switch x.Kind {
	case EntryCall:
		e.Raw(x.Child[:])
		e.Uint(x.HandledBy)
		e.Bool(x.Undoable)
	case EntryCompensation:
		e.Bytes(x.Graph)
		e.Uint(x.Undoes)
	case EntryFirst:
		e.Uint(x.Winner)
		e.Uint(uint64(len(x.Cases)))
		for _, c := range x.Cases {
			e.Uint(c.Entry)
			e.Str(c.Signal)
		}
	}
	return e
}

// DecodeEntry decodes an entry, whose value and graph point into b.
func DecodeEntry(b []byte) *Entry {
	d := record.NewDecoder("journal entry", b)
	x := &Entry{
		Kind: EntryKind(d.Byte()), Name: d.Str(), Occurrence: d.Uint(), Sum: d.Uint(), Added: d.Bool(),
		StartedMS: d.Int(), FinishedMS: d.Int(), DueMS: d.Int(), Seq: d.Uint(), Value: decodeValue(d),
	}
	if d.Bool() {
		x.Err = &fsmpb.Error{Type: d.Str(), Message: d.Str(), Details: d.Str()}
	}
	switch x.Kind {
	case EntryCall:
		copy(x.Child[:], d.Raw(len(x.Child)))
		x.HandledBy, x.Undoable = d.Uint(), d.Bool()
	case EntryCompensation:
		x.Graph, x.Undoes, x.Undoable = d.Bytes(), d.Uint(), true
	case EntryFirst:
		x.Winner = d.Uint()
		for n := d.Uint(); n > 0 && !d.Bad; n-- {
			x.Cases = append(x.Cases, Case{d.Uint(), d.Str()})
		}
	}
	d.Bad = d.Bad || x.Kind < EntryStep || x.Kind > EntryInput
	d.End()
	return x
}

// KeyJournal returns the key of the header of a step's journal, which is also the prefix of its
// entries.
func KeyJournal(step record.TaskRef) []byte {
	return KeyStepPart(step.Job, record.PartJournal, step.Step)
}

// KeyEntry returns the key of entry n of a step's journal.
func KeyEntry(step record.TaskRef, n uint64) []byte {
	return record.BigEndian.AppendUint32(KeyJournal(step), uint32(n))
}
