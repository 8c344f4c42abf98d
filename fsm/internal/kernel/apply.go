package kernel

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/logentry"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/quarantine"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
)

// Apply applies committed log entries in order and returns a result for each, or nil for an entry
// at or below the applied index. Changes are buffered and reach Pebble later (commit.go), in
// batches of whole entries. Only one goroutine may call Apply. The caller must not modify the
// entries' data afterwards, because it may be applied again.
//
// If a bug causes a panic, Apply rolls back and isolates the job, command or timer that caused it
// (rollback.go). It panics itself only if that does not help.
//
// An error is a fault of this node. Some of the entries may then be applied in memory only, and the
// process must stop; after a restart they are replayed from the log.
func (m *Machine) Apply(entries []txn.LogEntry) (results []*txn.Result, err error) {
	m.applying.Lock()
	defer m.applying.Unlock()
	completed := false
	defer func() {
		// Also after a panic: a half-applied entry must never be committed.
		if !completed {
			m.broken = cmp.Or(m.broken, err, errHalfApplied)
		}
	}()
	defer record.Catch(&err)
	results = make([]*txn.Result, len(entries))
	m.begin()
	for i, e := range entries {
		if e.Index <= m.State.Index {
			continue
		}
		m.Progress.BeginEntry(e.Index)
		result, f := m.tryApply(e)
		if f != nil {
			result = m.recoverEntry(e, f)
		}
		results[i] = result
		incidents := m.reportIncidents()
		if err := m.confirmIncidents(incidents); err != nil {
			completed = true // the state is whole, as of the previous entry
			return nil, err
		}
		t := m.Tx
		t.Journal, t.JournalBytes = append(t.Journal, e), t.JournalBytes+len(e.Data)
		m.Progress.BeginWrite()
		if hash := t.HashRequest; hash != nil || f != nil || len(incidents) > 0 || t.EndsBatch || m.Writes.HasRanges() {
			m.commit()
			if hash != nil {
				m.hash(e.Index, hash)
			}
			m.begin()
		}
	}
	m.endApply()
	completed = true
	return results, nil
}

var errHalfApplied = errors.New("fsm: an entry of the log was not applied to its end")

func decodeEntry(e txn.LogEntry) (droppedTimers [][]byte, decoded *fsmpb.Entry) {
	droppedTimers, data, err := logentry.Amended(e.Data)
	if err == nil {
		decoded, err = logentry.DecodeEntry(data)
	}
	if err != nil {
		panic(record.Fault{Err: fmt.Errorf("%w (log index %d)", err, e.Index)})
	}
	return droppedTimers, decoded
}

// applyEntry decodes and applies an entry. It first removes the timers that `fanfold debug skip`
// has marked in the entry.
func (m *Machine) applyEntry(e txn.LogEntry) *txn.Result {
	droppedTimers, decoded := decodeEntry(e)
	for _, key := range droppedTimers {
		m.Tx.DropTimer(txn.ParseTimer(key))
	}
	m.Tx.HashRequest = hashRequest(decoded)
	m.idleEntries++
	if len(decoded.Commands) > 0 {
		m.idleEntries = 0
	}
	return m.apply(e, decoded)
}

// apply applies one decoded entry in three phases: it fires the due timers, runs the commands, and
// dispatches the runnable tasks. Each phase has its own budget.
func (m *Machine) apply(e txn.LogEntry, entry *fsmpb.Entry) *txn.Result {
	t := m.Tx
	m.State.Index, m.State.Term = e.Index, e.Term
	t.Enter(txn.Site{})
	beforeMS := m.State.NowMS
	m.SetTimes(t, entry)
	m.State.AdvanceRestore(beforeMS)
	t.Index, t.NextFencePos, t.ExtraGrants = e.Index, 0, 0
	t.Retired, t.Cost = 0, 0
	t.ResultReturned = false
	t.Result = &txn.Result{Index: e.Index, Answers: make([]txn.Answer, len(entry.Commands))}
	m.EntryWork = nodestats.Work{}
	t.Env.ExpireLimiters()
	if !m.State.Restore.StopsTimers() {
		fireTimers(t)
	}
	if m.State.Restore.Phase == meta.RestoreCatchingUp && !t.Result.More {
		m.State.Restore.Phase = meta.RestoreHolding
	}
	t.Cost = 0 // a fresh budget, so that timers cannot starve commands
	for i, c := range entry.Commands {
		t.Enter(txn.Site{Phase: txn.PhaseCommand, N: uint64(i)})
		if i > 0 && t.Spent() && m.features.Deferrable(t, c) {
			t.Result.Answers[i].Again = true
			continue
		}
		t.Result.Answers[i] = runCommand(t, c)
	}
	t.Enter(txn.Site{})
	quarantine.RecoverDispatch(t)
	t.Cost = 0
	if m.Dispatch() {
		t.Result.More = true
	}
	worker.Speculate(t)
	t.Enter(txn.Site{})
	if t.NeedsRepair {
		manage.Repair(t)
	}
	m.EndEntry()
	switch m.State.Restore.Phase {
	case meta.RestorePaused: // nothing falls due
	case meta.RestoreResumed:
		t.Result.NextDueMS = t.Now + 1
	default:
		t.Result.NextDueMS = meta.Earliest(t.NextDue(), m.NextWakeMS())
	}
	t.Result.Work = m.EntryWork
	return t.Result
}

// runCommand runs one command of the entry, after its recovery action if it has panicked before.
func runCommand(t *txn.Tx, c *fsmpb.Command) txn.Answer {
	if r := t.Recovery.Find(t.Op.Site); r != nil {
		if a, done := quarantine.RecoverCommand(t, r, c); done {
			return a
		}
	}
	if t.Env.Opts.OnCommand != nil {
		t.Env.Opts.OnCommand(c)
	}
	a, known := t.Env.Hooks.Run(t, c)
	if !known {
		panic(record.Fault{Err: fmt.Errorf("%w (a command of an unknown kind at log index %d)", record.ErrFormat, t.Index)})
	}
	if t.Env.Opts.AfterOperation != nil {
		t.AfterOperation(txn.DescribeCommand(c))
	}
	return a
}

// fireTimers fires the due timers, earliest first. It leaves the rest to the next entry when it
// reaches txn.MaxTimersPerEntry, txn.MaxTimerWork or the entry's budget.
func fireTimers(t *txn.Tx) {
	t.TimerWork = 0
	for n := 0; ; n++ {
		timer, ok := t.DueTimer()
		if !ok {
			t.Env.Progress.EndTimers()
			return
		}
		if n == txn.MaxTimersPerEntry || t.TimerWork >= txn.MaxTimerWork || t.Spent() {
			t.Result.More = true
			t.Env.Progress.EndTimers()
			return
		}
		lease.Preload(t, t.UpcomingPurges(timer)) // outside the timer's site: it reads other jobs
		t.Env.Progress.BeginTimer(timer)
		t.Enter(txn.Site{Phase: txn.PhaseTimer, N: uint64(n), Ref: timer.Ref})
		fireTimer(t, timer)
		t.Op.Site = txn.Site{}
	}
}

func fireTimer(t *txn.Tx, timer txn.Timer) {
	t.Op.TimerKind = timer.Kind
	if r := t.Recovery.Find(t.Op.Site); r != nil && !quarantine.RecoverTimer(t, r, timer) {
		return
	}
	if t.Env.Opts.OnCommand != nil {
		t.Env.Opts.OnCommand(nil)
	}
	t.DropTimer(timer)
	t.Env.State.TimersFired++
	t.Env.EntryWork.Visits++
	t.Spend(2 * txn.KeyCost)
	if quarantine.IsStaleTimer(t, timer.Kind, timer.Ref) {
		return
	}
	t.Env.Hooks.Fire(t, timer.Kind, timer.Ref)
	if t.Env.Opts.AfterOperation != nil {
		name, owner := t.Env.Hooks.DescribeTimer(timer.Kind)
		if owner == txn.OwnerOther {
			timer.Ref.Job = record.JobID{}
		}
		t.AfterOperation(name, timer.Ref.Job)
	}
}
