package kernel

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/quarantine"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A panic leaves the transaction and the machine's memory half changed, and neither can be undone:
// an undo log would slow down every entry. Instead the machine keeps a journal of the entries that
// it has applied since the last commit. After a panic it drops its memory, loads the committed
// state, replays the journal and commits. The store then holds the state just before the faulty
// entry.
//
// From there the entry runs again, each time on a freshly loaded machine, until recovery actions
// (quarantine/recovery.go) let it complete. Every replica makes these runs from the same state and
// with empty caches, so all choose the same actions, however they had batched and flushed their
// entries.
//
// The price is a pause of a few reloads for each faulty operation.

const (
	// journalEntries and journalBytes are the size at which the journal forces a commit. Entries
	// that change little, such as rejected submissions, would otherwise pile up in it.
	journalEntries = 2048
	journalBytes   = 8 << 20
)

// tryApply applies an entry, and returns the panic of a bug as a Failure, after which the caller
// must reload. It passes on faults of the node, and every panic if passesPanicsOn is true.
func (m *Machine) tryApply(e txn.LogEntry) (res *txn.Result, f *txn.Failure) {
	defer func() {
		v := recover()
		if v == nil {
			return
		}
		if _, fault := v.(record.Fault); fault || m.passesPanicsOn() || panicIsFromStore() {
			panic(v)
		}
		f = &txn.Failure{Op: m.Tx.Op, Value: v, Stack: string(debug.Stack())}
	}()
	return m.applyEntry(e), nil
}

// panicIsFromStore reports whether the current panic began in Pebble. Such a panic is local to this
// node, so no job may be blamed for it.
func panicIsFromStore() bool {
	var callers [64]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers[:])])
	for {
		frame, more := frames.Next()
		if strings.HasPrefix(frame.Function, "github.com/cockroachdb/pebble") {
			return true
		}
		if !more {
			return false
		}
	}
}

// recoverEntry rolls back after firstPanic, and runs the entry again with escalating recovery
// actions until it completes. It panics if no action helps.
func (m *Machine) recoverEntry(e txn.LogEntry, firstPanic *txn.Failure) *txn.Result {
	grants := m.Names.GrantCounts()
	m.Meters.SkipThrough(e.Index - 1) // the journal is about to be replayed
	m.rollBack()
	_, decoded := decodeEntry(e)
	r := new(txn.Recovery)
	for {
		m.reload()
		m.Names.RestoreGrantCounts(grants)
		m.Progress.BeginEntry(e.Index)
		m.Tx.Recovery = r
		res, f := m.tryApply(e)
		if f == nil {
			m.Tx.Recovery = nil
			if len(r.Actions) == 0 {
				m.noteTransient(firstPanic)
			}
			return res
		}
		if !quarantine.Escalate(&m.Env, r, f, decoded) {
			m.Opts.Logger.Error("internal error that cannot be isolated", "index", e.Index, "panic", f.Value, "stack", f.Stack)
			panic(f.Value)
		}
	}
}

// rollBack replays the journal and commits, so that the store holds every entry before the faulty
// one.
func (m *Machine) rollBack() {
	journal := m.Tx.Journal
	if len(journal) == 0 {
		return
	}
	m.reload()
	for _, e := range journal {
		if _, f := m.tryApply(e); f != nil {
			// Clients have already seen this entry's results, so recovery must not change its
			// outcome.
			m.Progress.BeginWrite()
			panic(fmt.Sprintf("fsm: entry %d was applied, and panics when it is replayed: %v\n%s", e.Index, f.Value, f.Stack))
		}
	}
	m.Tx.Incidents = nil // they were reported when the entries were first applied
	m.commit()
}

// reload drops everything that is not committed, and begins a new transaction.
//
// Readers are not affected: they either hold m.applying or read the store, which is never rolled
// back. The published applied index does not change, and m.uncommitted stays set until the journal
// is committed, so a reader that needs those entries waits for them.
func (m *Machine) reload() {
	m.Progress.Advance()
	m.ResetMemory()
	m.load()
	m.begin()
}

// passesPanicsOn reports whether Apply passes a panic on instead of isolating it. That is the case
// in every test binary, including a user's, unless Options.OnIncident is set. A bug then always
// fails the test, instead of hiding as a failed job that the test would have to check for.
func (m *Machine) passesPanicsOn() bool { return m.Opts.OnIncident == nil && testing.Testing() }

// noteTransient records an incident for a panic that did not recur after a reload, and so depended
// on this node's memory.
func (m *Machine) noteTransient(f *txn.Failure) {
	m.retried.Add(1)
	m.Tx.Incidents = append(m.Tx.Incidents, txn.Incident{
		Index: m.Tx.Index, AtMS: m.Tx.Wall, Action: txn.ActionRetried, Operation: "entry", Panic: fmt.Sprint(f.Value), Stack: f.Stack,
	})
}
