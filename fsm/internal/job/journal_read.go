package job

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// ReadJournal returns the header of a step's journal. It is zero if nothing was ever written.
func ReadJournal(r Reader, step record.TaskRef) *Journal {
	if b := r.Get(KeyJournal(step)); b != nil {
		return DecodeJournal(b)
	}
	return new(Journal)
}

// ReadEntry returns entry n of a step's journal. Precondition: n is from 1 to Journal.Count.
func ReadEntry(r Reader, step record.TaskRef, n uint64) *Entry {
	return DecodeEntry(r.MustGet(KeyEntry(step, n)))
}

// NumberedEntry is an entry with its position in the journal.
type NumberedEntry struct {
	Number uint64
	*Entry
}

// Excerpt is the part of a journal that travels with a grant. With it, a worker that still has the
// function in memory, or that replays a short one, needs no further request.
type Excerpt struct {
	ID, Count, Run uint64
	Entries        []NumberedEntry
	Running        []uint64
	Begun          *StepID          // see Journal.BegunStep
	Signals        []BufferedSignal // see Journal.SignalWindow

	HasReceipts, Resend, MessageWaited bool // see Messages

	Lenient   bool   // see Journal.Lenient
	Committed uint64 // see Journal.Committed
}

// BufferedSignal is a signal in a job's inbox.
type BufferedSignal struct {
	Name string
	Seq  uint64 // its arrival number
	Doc  []byte // the result of receiving it
}

const (
	// shortJournal is the length up to which an excerpt starts at the first entry.
	shortJournal = 16
	// An excerpt ends when it has reached one of these limits.
	excerptEntries = 128
	excerptBytes   = 32 << 10
	// MaxListedValue is the largest value that an excerpt or a list of entries includes.
	MaxListedValue = 64 << 10
)

// ReadExcerpt returns the excerpt for a grant of a function, or nil if it has no journal yet. A
// worker that has the function in memory needs only what it has waited for.
func ReadExcerpt(r Reader, step record.TaskRef, h *Journal, inMemory bool) *Excerpt {
	if h.ID == 0 {
		return nil
	}
	h = h.ForWorker(r, step)
	x := &Excerpt{ID: h.ID, Count: h.Count, Run: h.Run, Running: h.Running, Begun: h.BegunStep()}
	x.Lenient = h.Lenient()
	x.Committed = h.Committed
	h.Messages.addTo(x)
	whole, wanted, size := h.Count <= shortJournal && !inMemory, h.Awaited, 0
	if whole {
		wanted = make([]uint64, h.Count)
		for i := range wanted {
			wanted[i] = uint64(i + 1)
		}
	}
	for i := 0; i < len(wanted) && i < excerptEntries && size < excerptBytes; i++ {
		e := ReadEntry(r, step, wanted[i])
		if len(e.Value.Inline) > MaxListedValue {
			break
		}
		// A grant outlives the log entry, and must not keep a record of the write buffer alive.
		e.Value.Inline, e.Graph = bytes.Clone(e.Value.Inline), nil
		size += len(e.Value.Inline)
		x.Entries = append(x.Entries, NumberedEntry{wanted[i], e})
		if !whole && e.Kind == EntryFirst && e.Finished() && e.Cases[0].Entry != 0 {
			wanted = append(wanted, e.Cases[0].Entry)
		}
	}
	return x
}

// parkedMS is how long the SDK at least keeps a waiting function in memory.
const parkedMS = 2000

// LikelyInMemory reports whether a session suspended the function so recently that its worker
// probably still has the function in memory. A wrong guess costs the worker one more request.
func (h *Journal) LikelyInMemory(r Reader, step record.TaskRef, session uint64, nowMS int64) bool {
	return h.Seen == session && h.Count > 1 && h.Count <= shortJournal && len(h.Awaited) > 0 && nowMS-ReadEntry(r, step, h.Count).StartedMS < parkedMS
}

// LikelyParked is LikelyInMemory for a journal of any length. It looks only at the excerpt, which
// may be nil, because a further read would change the cost of old log entries.
func (h *Journal) LikelyParked(x *Excerpt, session uint64, nowMS int64) bool {
	return x != nil && h.Seen == session && slices.ContainsFunc(x.Entries, func(e NumberedEntry) bool {
		return nowMS-e.StartedMS < parkedMS
	})
}

// Wait describes what a suspended function waits for.
type Wait struct {
	Text   string
	Child  record.JobID // the first child job that it waits for; zero if there is none
	Signal string       // the first signal that it waits for, or ""
}

// maxWaitNames is how many of the awaited things a Wait names.
const maxWaitNames = 3

// WaitOf describes the wait of a function whose step is WAITING.
func WaitOf(r Reader, step record.TaskRef) (w Wait) {
	h := ReadJournal(r, step)
	if h.LacksRoom() {
		text := fmt.Sprintf("waiting for any of its %d running calls", len(h.Running))
		if h.CallsBelow == 0 {
			text += ", to start another"
		}
		return Wait{Text: text, Child: ReadEntry(r, step, h.Running[0]).Child}
	}
	var names []string
	separator := " and "
	add := func(c Case) {
		if c.Signal != "" {
			w.Signal, names = cmp.Or(w.Signal, c.Signal), append(names, "signal "+c.Signal)
			return
		}
		e := ReadEntry(r, step, c.Entry)
		if e.Kind == EntryCall && w.Child.IsZero() {
			w.Child = e.Child
		}
		if e.Kind == EntrySignal {
			w.Signal = cmp.Or(w.Signal, e.Name)
		}
		names = append(names, e.Describe())
	}
	for _, n := range h.Awaited {
		switch e := ReadEntry(r, step, n); {
		case e.Finished():
		case e.Kind == EntryFirst:
			separator = " or "
			for _, c := range e.Cases {
				add(c)
			}
		default:
			add(Case{Entry: n})
		}
	}
	if more := len(names) - maxWaitNames; more > 0 {
		names = append(names[:maxWaitNames], fmt.Sprintf("%d more", more))
	}
	w.Text = "waiting for " + strings.Join(names, separator)
	if len(names) == 0 {
		w.Text = "its wait is over; it continues when the job is resumed"
	}
	return w
}

// Describe names what an entry waits for.
func (x *Entry) Describe() string {
	switch {
	case x.Kind == EntryTimer:
		return "a timer"
	case x.Kind == EntryQuestion:
		return "someone to answer the question " + x.Name + " through its link"
	case x.Kind == EntryReply && !x.Child.IsZero():
		return fmt.Sprintf("the %s from job %s", x.Name, x.Child)
	case x.Kind == EntryReply:
		return "the " + x.Name
	case x.Queued != nil:
		return fmt.Sprintf("call %s (not started, because the quota of jobs is reached)", x.Name)
	case x.Kind == EntryCall && x.HandledBy != 0 && !x.Finished():
		return fmt.Sprintf("the compensation of the canceled call %s (child job %s)", x.Name, x.Child)
	case x.Kind == EntryCall && !x.Child.IsZero():
		return fmt.Sprintf("call %s (child job %s)", x.Name, x.Child)
	}
	return x.Kind.String() + " " + x.Name
}

// NeedsCompensation reports whether compensating a job that has ended could still have an effect.
// Every function is compensable by its graph, but most register nothing.
func (j *Job) NeedsCompensation(r Reader) bool {
	for i := range j.Steps {
		switch s := j.Plan.Graph.Step(dag.StepID(i)); {
		case s.Function():
			if h := ReadJournal(r, j.Ref(uint32(i))); h.Undoable > 0 && !h.Reverted {
				return true
			}
		case s.Compensable():
			return true
		}
	}
	return false
}

// AwaitsSignal reports whether a suspended function waits for a signal with the given name.
func AwaitsSignal(r Reader, step record.TaskRef, name string) bool {
	awaited := ReadJournal(r, step).Awaited
	if len(awaited) != 1 { // the SDK waits for signals one entry at a time
		return false
	}
	e := ReadEntry(r, step, awaited[0])
	return !e.Finished() && e.Accepts(name)
}

// MaxAttempts returns the limit on the attempts of a task of step s, or on those of the step that is
// failing in a function.
func MaxAttempts(r Reader, ref record.TaskRef, s *dag.Step) uint32 {
	if s.Function() {
		if f := ReadJournal(r, ref).Failing; f != nil && f.MaxAttempts > 0 {
			return f.MaxAttempts
		}
	}
	return s.Options.WithDefaults().Retry.WithDefaults().MaxAttempts
}
