package job

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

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
	EntryMarker       EntryKind = 8 // a decision of the function's code; from meta.VersionHolds
	EntryReply        EntryKind = 9 // the outcome of the request that the entry before has sent; likewise

	EntryQuestion EntryKind = 10 // what people answer through links; from meta.VersionQuestions
)

var entryKindNames = []string{
	"", "step", "call", "timer", "signal", "first", "compensation", "input", "marker", "reply", "question",
}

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
	DueMS      int64 // EntryTimer, EntryQuestion; EntrySignal and EntryReply with a timeout
	// Seq orders the calls and questions by when they finished. For a received signal it is the
	// arrival number.
	Seq uint64

	Value Value        // empty if the entry has none
	Err   *fsmpb.Error // nil unless it has failed

	Child record.JobID // EntryCall; zero if the job could not be created. EntryReply: the recipient
	// HandledBy is the first entry that the function appended after it had seen this call fail, or
	// the journal's length when it canceled the call. It is 0 if the function has done neither. A
	// retry of the job repeats only the failed calls that are not handled.
	HandledBy uint64
	Undoable  bool   // EntryCompensation, and an EntryCall whose child may need compensation
	Graph     []byte // EntryCompensation: a graph with the one task
	Undoes    uint64 // EntryCompensation: the earlier entry that it undoes, or 0

	Cases  []Case // EntryFirst; only the winner once it has finished
	Winner uint64 // EntryFirst: the winner's position among all cases

	Request record.KeyHash // EntryReply
	TookMS  int64          // EntryStep: the duration of its last attempt; 0 if unknown
	Copied  bool           // a fork has taken it over, and does not compensate it

	Queued *QueuedCall // EntryCall, while it waits for a quota
	Direct bool        // the signal that it has received was for this job alone; from meta.VersionDirectSignals

	Question QuestionID // EntryQuestion
	TakenBy  uint64     // EntryQuestion: the EntryFirst that has given the function its outcome, or 0

	// The other fields are zero before meta.VersionRepair.
	Kept      bool // it was recorded before a repair, so a replay does not compare its input
	Skippable bool // it is kept, and a replay may never reach it; see JournalRepair.SkippableAfter
	NoEffect  bool // a failed EntryStep was clearly rejected, at the only attempt under its key
	// KeyGeneration is one more than the generation of a failed step's idempotency key, which a retry
	// may since have left behind.
	KeyGeneration uint32

	// These two are false before meta.VersionCommit.
	Final bool // its function has committed it, so it is not Undoable
	Spent bool // EntryCompensation: it must not run, because it has, or its step was rejected
}

// The bits of a stored entry's flags. entryKeyGeneration and entryChain announce further fields.
const (
	entryCopied = 1 << iota
	entryKept
	entrySkippable
	entryNoEffect
	entryKeyGeneration
	entryChain
	entryFinal
	entrySpent
)

func (x *Entry) flags() (flags byte) {
	hasChain := len(x.Err.GetChain()) > 0
	all := [...]bool{x.Copied, x.Kept, x.Skippable, x.NoEffect, x.KeyGeneration != 0, hasChain, x.Final, x.Spent}
	for bit, set := range all {
		if set {
			flags |= 1 << bit
		}
	}
	return flags
}

func (x *Entry) decodeFlags(d *record.Decoder) {
	flags := d.Byte()
	x.Copied = flags&entryCopied != 0
	x.Kept = flags&entryKept != 0
	x.Skippable = flags&entrySkippable != 0
	x.NoEffect = flags&entryNoEffect != 0
	if flags&entryKeyGeneration != 0 {
		x.KeyGeneration = d.U32()
	}
	if flags&entryChain != 0 && x.Err != nil {
		x.Err.Chain = []byte(d.Str())
	}
	x.Final = flags&entryFinal != 0
	x.Spent = flags&entrySpent != 0
}

// QuestionID distinguishes a question from earlier ones that had the same entry number before a
// retry, a rewind or continue-as-new. The worker chooses it at random.
type QuestionID [16]byte

// QueuedCall is what the child job of a call is created from.
type QueuedCall struct {
	Graph   []byte
	Input   Value
	Options []byte
	Scope   []string // of the token of the function's worker
}

// Size returns what a queued call adds to the size of its job.
func (c *QueuedCall) Size() uint64 { return c.Input.Size() + uint64(len(c.Graph)+len(c.Options)) }

// Case is one alternative of an EntryFirst: an earlier call, timer or question, or a signal.
type Case struct {
	Entry  uint64
	Signal string
}

// Finished reports whether the entry has its outcome.
func (x *Entry) Finished() bool { return x.FinishedMS != 0 }

// ErrorWaitTimeout is the error type of a signal, reply or question whose timeout has expired.
const ErrorWaitTimeout = "fanfold.SignalTimeout"

// Error types of a question, and of the wait that it wins.
const (
	ErrorWithdrawn      = "fanfold.QuestionWithdrawn" // by a retry or fork; the worker asks again
	ErrorQuestionClosed = "fanfold.QuestionClosed"    // by its function, as when it cannot be sent
)

// RetriedIfLast reports whether a retry of the job removes the entry from the end of its journal. A
// wait that was interrupted thus starts again, and so does its timeout.
func (x *Entry) RetriedIfLast() bool {
	if x.Final {
		return false
	}
	switch x.Kind {
	case EntrySignal, EntryReply:
		return !x.Finished() || x.Err.GetType() == ErrorWaitTimeout
	case EntryCall, EntryQuestion:
		return false
	}
	return x.Err != nil && !x.Kept // the function had handled a kept failure, and its key may have changed
}

// Accepts reports whether a signal with a name would finish the entry.
func (x *Entry) Accepts(signal string) bool {
	return (x.Kind == EntrySignal && x.Name == signal) || slices.Contains(x.Cases, Case{Signal: signal})
}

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
	case EntryReply:
		e.Raw(x.Request[:])
		e.Raw(x.Child[:])
	case EntryQuestion:
		e.Raw(x.Question[:])
		e.Uint(x.TakenBy)
	}
	if flags := x.flags(); x.TookMS != 0 || flags != 0 || x.Queued != nil || x.Direct {
		e.Int(x.TookMS)
		e.Byte(flags)
	}
	if x.KeyGeneration != 0 {
		e.Uint(uint64(x.KeyGeneration))
	}
	if chain := x.Err.GetChain(); len(chain) > 0 {
		e.Bytes(chain)
	}
	if x.Direct {
		e.Bool(true)
	}
	if c := x.Queued; c != nil {
		e.Bytes(c.Graph)
		encodeValue(&e, c.Input)
		e.Bytes(c.Options)
		e.Strs(c.Scope)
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
	case EntryReply:
		copy(x.Request[:], d.Raw(len(x.Request)))
		copy(x.Child[:], d.Raw(len(x.Child)))
	case EntryQuestion:
		copy(x.Question[:], d.Raw(len(x.Question)))
		x.TakenBy = d.Uint()
	}
	if len(d.Rest) > 0 && !d.Bad {
		x.TookMS = d.Int()
		x.decodeFlags(d)
		x.Undoable = x.Undoable && !x.Copied && !x.Final
	}
	if len(d.Rest) > 0 && !d.Bad && x.Kind != EntryCall {
		x.Direct = d.Bool()
	}
	if len(d.Rest) > 0 && !d.Bad {
		x.Queued = &QueuedCall{Graph: d.Bytes(), Input: decodeValue(d), Options: d.Bytes(), Scope: d.Strs()}
	}
	d.Bad = d.Bad || x.Kind < EntryStep || x.Kind > EntryQuestion
	d.End()
	return x
}
