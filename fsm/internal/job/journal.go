package job

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/record"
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
	// MaxUndoable limits the compensations and calls that one compensation job covers. Each becomes a
	// step of its graph, which must stay below dag.MaxEncoded. Before meta.VersionUndoPages, it is
	// also the limit for a journal.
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
	// AwaitsRoom is set if the latest suspension lasts until fewer calls run than CallsBelow, or else
	// than MaxRunningCalls. Awaited is then empty.
	AwaitsRoom bool

	// The other fields are zero before meta.VersionHolds.
	CallsBelow uint64
	Strict     bool // the latest write came from a function that holds when it does not fit
	// Seen is the session that last suspended the function. Offers counts how often in a row the
	// function was then dispatched in the hope of reaching a newer worker; see journal/offers.go.
	Seen   uint64
	Offers uint32
	// Unexpected is set while the function is in the list OfferUnexpected, because its job has
	// buffered signals that the function does not wait for.
	Unexpected bool
	Hold       *Hold        // set while it is in the list OfferHeld
	Failing    *FailingStep // nil unless a step has failed since the last entry

	// These fields are zero before meta.VersionAccounts.
	Queued      []uint64 // the calls in Running that have no child job yet, ascending
	QueuedBytes uint64   // the sum of their QueuedCall.Size
	CutCalls    uint64   // how many calls retries have removed; part of the IDs of later ones
	// Leftover is the number of entries after Count that a retry has cut off, and that are still to
	// be deleted. They count in Bytes, QueuedBytes and Undoable until then.
	Leftover uint64

	// RewindTo is the first entry that the job's next retry removes, or 0. A called function keeps
	// it until its parent resumes it. It is 0 before meta.VersionRewind.
	RewindTo uint64
	Messages Messages

	// Begun is a step that has run since the last entry, and has no entry of its own yet, as when
	// its attempt was interrupted. It may have had its effect. Begun is nil before
	// meta.VersionBegunSteps; see BegunStep.
	Begun *StepID
	// SignalWindow is how many buffered signals the latest suspension has asked for with the next grant.
	SignalWindow uint32
	// Discarded has the child jobs of calls that a rewind has removed. The function waits for their
	// compensation, which would otherwise undo what their replacements do.
	Discarded []record.JobID

	// CompensatesLate is set once the run has registered a compensation after its step. It is false
	// before meta.VersionLateCompensations.
	CompensatesLate bool

	// Gaps are the entries that a repair has the function record again, ascending; see
	// journal/repair.go. Each has finished, and stays stored until then.
	Gaps []uint64
	// KeysReused is set if a rewind has removed steps that may have run under the present keys. Like
	// Gaps, it is zero before meta.VersionRepair.
	KeysReused bool

	// The other fields are zero before meta.VersionCommit.

	// Committed is how many entries precede the function's latest commit. A retry keeps them.
	Committed uint64
	// Returned has the failed entries whose errors the function has returned, until it is retried.
	Returned []uint64
	// Reverted is set once a function whose failure its job has caught is compensated.
	Reverted bool
}

// Lenient reports whether the run was recorded by a function that tolerates deviations, as those of
// durable.New did until release 0.9. Before its first write, only a failing step can show that: a
// strict function also reports it as begun.
func (h *Journal) Lenient() bool {
	hasWritten := h.Fence != record.Fence{}
	return !h.Strict && (hasWritten || (h.Failing != nil && h.Begun == nil))
}

// StepID identifies a step of a function within a run.
type StepID struct {
	Name       string
	Occurrence uint64
}

// BegunStep returns the step that must become the next entry, or nil if none is known to have begun.
func (h *Journal) BegunStep() *StepID {
	if h.Begun == nil && h.Failing != nil {
		return &StepID{h.Failing.Name, h.Failing.Occurrence}
	}
	return h.Begun
}

// Hold says why a function waits for other code.
type Hold struct {
	Entry              uint64 // where the code departs from the journal
	Reason             string
	Worker             string // the latest one whose code did not fit
	Session            uint64
	Offers             uint32
	SinceMS, OfferedMS int64 // the times of the first and the latest offer

	// InStep is set if the attempt ran a step before it was held. Each offer to the same code would
	// run that step again, so only a new worker gets one. MeantFor is then the session of that
	// worker, or 0.
	InStep   bool
	MeantFor uint64
}

// IsNew reports whether a session has started since the latest offer, and so may have other code.
func (x *Hold) IsNew(session uint64, openedMS int64) bool {
	return session > x.Session && openedMS >= x.OfferedMS
}

// FailingStep is a step of a function that has attempts left.
type FailingStep struct {
	Name        string
	Occurrence  uint64
	SinceMS     int64  // the start of its first attempt
	MaxAttempts uint32 // of its own policy; 0 if it has none
}

// The bits of a stored header's flags. Each of the last four announces further fields.
const (
	journalStopped = 1 << iota
	journalAwaitsRoom
	journalStrict
	journalUnexpected
	journalWait
	journalHold
	journalFailing
	journalQueue
)

// From cluster version 8, a header may end with sections, each after its tag, in ascending order.
const (
	sectionBegun           = 1
	sectionRewind          = 2
	sectionMessages        = 3
	sectionHeldInStep      = 8
	sectionSignalWindow    = 9
	sectionDiscarded       = 10
	sectionCompensatesLate = 11
	sectionGaps            = 12
	sectionKeysReused      = 13
	sectionCommitted       = 14
	sectionReturned        = 15
	sectionReverted        = 16
)

// MaxBytes returns the limit on Bytes. A strict function holds at MaxJournalBytes, before it runs a
// step, so there must be room for the result that crosses that limit.
func (h *Journal) MaxBytes() uint64 {
	if h.Strict {
		return MaxJournalBytes + 2*MaxBlob
	}
	return MaxJournalBytes
}

// LacksRoom reports whether a suspended function must still wait for a call to end.
func (h *Journal) LacksRoom() bool {
	return h.AwaitsRoom && uint64(len(h.Running)) >= cmp.Or(h.CallsBelow, MaxRunningCalls)
}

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
	hasCounts := h.CallsBelow|h.Seen|uint64(h.Offers) != 0
	hasQueue := uint64(len(h.Queued))|h.QueuedBytes|h.CutCalls|h.Leftover != 0
	for bit, set := range [...]bool{h.Stopped, h.AwaitsRoom, h.Strict, h.Unexpected, hasCounts, h.Hold != nil, h.Failing != nil, hasQueue} {
		if set {
			flags |= 1 << bit
		}
	}
	e.Byte(flags)
	if flags&journalWait != 0 {
		e.Uint(h.CallsBelow)
		e.Uint(h.Seen)
		e.Uint(uint64(h.Offers))
	}
	if x := h.Hold; x != nil {
		e.Uint(x.Entry)
		e.Str(x.Reason)
		e.Str(x.Worker)
		e.Uint(x.Session)
		e.Uint(uint64(x.Offers))
		e.Int(x.SinceMS)
		e.Int(x.OfferedMS)
	}
	if x := h.Failing; x != nil {
		e.Str(x.Name)
		e.Uint(x.Occurrence)
		e.Int(x.SinceMS)
		e.Uint(uint64(x.MaxAttempts))
	}
	if hasQueue {
		e.Uints(h.Queued)
		e.Uint(h.QueuedBytes)
		e.Uint(h.CutCalls)
		e.Uint(h.Leftover)
	}
	if x := h.Begun; x != nil {
		e.Byte(sectionBegun)
		e.Str(x.Name)
		e.Uint(x.Occurrence)
	}
	if h.RewindTo != 0 {
		e.Byte(sectionRewind)
		e.Uint(h.RewindTo)
	}
	if h.Messages != (Messages{}) {
		e.Byte(sectionMessages)
		h.Messages.encode(&e)
	}
	if x := h.Hold; x != nil && x.InStep {
		e.Byte(sectionHeldInStep)
		e.Uint(x.MeantFor)
	}
	if h.SignalWindow > 0 {
		e.Byte(sectionSignalWindow)
		e.Uint(uint64(h.SignalWindow))
	}
	if len(h.Discarded) > 0 {
		e.Byte(sectionDiscarded)
		e.Uint(uint64(len(h.Discarded)))
		for _, id := range h.Discarded {
			e.Raw(id[:])
		}
	}
	if h.CompensatesLate {
		e.Byte(sectionCompensatesLate)
	}
	if len(h.Gaps) > 0 {
		e.Byte(sectionGaps)
		e.Uints(h.Gaps)
	}
	if h.KeysReused {
		e.Byte(sectionKeysReused)
	}
	if h.Committed > 0 {
		e.Byte(sectionCommitted)
		e.Uint(h.Committed)
	}
	if len(h.Returned) > 0 {
		e.Byte(sectionReturned)
		e.Uints(h.Returned)
	}
	if h.Reverted {
		e.Byte(sectionReverted)
	}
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
	h.Strict, h.Unexpected = flags&journalStrict != 0, flags&journalUnexpected != 0
	if flags&journalWait != 0 {
		h.CallsBelow, h.Seen, h.Offers = d.Uint(), d.Uint(), d.U32()
	}
	if flags&journalHold != 0 {
		h.Hold = &Hold{Entry: d.Uint(), Reason: d.Str(), Worker: d.Str(), Session: d.Uint(), Offers: d.U32(), SinceMS: d.Int(), OfferedMS: d.Int()}
	}
	if flags&journalFailing != 0 {
		h.Failing = &FailingStep{Name: d.Str(), Occurrence: d.Uint(), SinceMS: d.Int(), MaxAttempts: d.U32()}
	}
	if flags&journalQueue != 0 {
		h.Queued, h.QueuedBytes, h.CutCalls, h.Leftover = d.Uints(), d.Uint(), d.Uint(), d.Uint()
	}
	for len(d.Rest) > 0 && !d.Bad {
		switch d.Byte() {
		case sectionBegun:
			h.Begun = &StepID{Name: d.Str(), Occurrence: d.Uint()}
		case sectionRewind:
			h.RewindTo = d.Uint()
		case sectionMessages:
			h.Messages = decodeMessages(d)
		case sectionHeldInStep:
			if d.Bad = h.Hold == nil; !d.Bad {
				h.Hold.InStep = true
				h.Hold.MeantFor = d.Uint()
			}
		case sectionDiscarded:
			for n := d.Uint(); n > 0 && !d.Bad; n-- {
				var id record.JobID
				copy(id[:], d.Raw(len(id)))
				h.Discarded = append(h.Discarded, id)
			}
		case sectionCompensatesLate:
			h.CompensatesLate = true
		case sectionGaps:
			h.Gaps = d.Uints()
		case sectionKeysReused:
			h.KeysReused = true
		case sectionCommitted:
			h.Committed = d.Uint()
		case sectionReturned:
			h.Returned = d.Uints()
		case sectionReverted:
			h.Reverted = true
		case sectionSignalWindow:
			h.SignalWindow = d.U32()
		default:
			d.Bad = true
		}
	}
	d.End()
	return h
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

// The lists of the functions that a new worker may be able to continue.
const (
	OfferHeld       = 'h'
	OfferUnexpected = 'w'
	OfferSetAside   = 'x' // steps of any kind that could not decode a signal; from meta.VersionSetAside
)

// KeyOffers returns the prefix of the functions of one kind in a list.
func KeyOffers(list byte, kind uint32) []byte {
	return record.BigEndian.AppendUint32(append(record.NewKey(record.TagOffer), list), kind)
}

// KeyOffer returns the key of a function in a list.
func KeyOffer(list byte, kind uint32, step record.TaskRef) []byte {
	return record.AppendRef(KeyOffers(list, kind), step)
}

// ParseOffer is the inverse of KeyOffer.
func ParseOffer(k []byte) (list byte, kind uint32, step record.TaskRef) {
	step, _ = record.ParseRef(k[6:])
	return k[1], record.BigEndian.Uint32(k[2:]), step
}
