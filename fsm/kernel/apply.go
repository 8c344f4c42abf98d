package kernel

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/fanfold/fanfold/fsm/entry"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// LogEntry is one committed entry of the replicated log.
type LogEntry struct {
	Index, Term uint64
	Data        []byte // EncodeEntry
}

// Apply applies committed entries in order, and returns a result for each; nil for one at or below the applied index, which
// was applied before. What it changes reaches Pebble later (commit.go), in batches that end between two entries.
//
// A panic costs the job, command or timer that caused it (rollback.go). Apply passes it on only if
// that does not help. The data of the entries must not change afterwards: it may be applied again.
//
// An error is a fault of this machine: a part of the entries may be applied in memory, and the process
// has to stop; after a restart the log repeats them. Only one goroutine may call Apply.
func (m *Machine) Apply(entries []LogEntry) (results []*Result, err error) {
	m.applying.Lock()
	defer m.applying.Unlock()
	whole := false
	defer func() {
		if !whole { // after a panic, too: nobody may write what is half done
			m.broken = cmp.Or(m.broken, err, errHalfApplied)
		}
	}()
	defer record.Catch(&err)
	results = make([]*Result, len(entries))
	m.begin()
	for i, e := range entries {
		if e.Index <= m.State.Index {
			continue
		}
		m.doing.apply(e.Index)
		result, f := m.attempt(e)
		if f != nil {
			result = m.recoverEntry(e, f)
		}
		results[i] = result
		m.reportIncidents()
		t := m.tx
		t.journal, t.journaled = append(t.journal, e), t.journaled+len(e.Data)
		m.doing.write()
		if hash := t.hashRequest; hash != nil || f != nil || t.endsBatch || m.writes.HasRanges() {
			m.commit()
			if hash != nil {
				m.hash(e.Index, hash)
			}
			m.begin()
		}
	}
	m.endCall()
	whole = true
	return results, nil
}

var errHalfApplied = errors.New("fsm: an entry of the log was not applied to its end")

func decodeEntry(e LogEntry) (droppedTimers [][]byte, decoded *fsmpb.Entry) {
	droppedTimers, data, err := entry.Amended(e.Data)
	if err == nil {
		decoded, err = entry.DecodeEntry(data)
	}
	if err != nil {
		panic(record.Fault{Err: fmt.Errorf("%w (log index %d)", err, e.Index)})
	}
	return droppedTimers, decoded
}

// applyEntry is apply for an entry as the log has it.
func (m *Machine) applyEntry(e LogEntry) *Result {
	droppedTimers, decoded := decodeEntry(e)
	for _, key := range droppedTimers {
		m.tx.dropTimer(key)
	}
	m.tx.hashRequest = hashRequest(decoded)
	return m.apply(e, decoded)
}

// apply is one entry: what is due by its time, its commands, then leases for what became runnable.
func (m *Machine) apply(e LogEntry, entry *fsmpb.Entry) *Result {
	t := m.tx
	m.State.Index, m.State.term = e.Index, e.Term
	t.enter(site{})
	m.setTimes(t, entry)
	t.Index, t.pos, t.extra = e.Index, 0, 0
	t.Retired, t.cost = 0, 0
	t.returned = false
	t.Result = &Result{Index: e.Index, Answers: make([]Answer, len(entry.Commands))}
	m.Did = Work{}
	t.M.expire()
	t.fire()
	t.cost = 0 // what is due must not keep out who calls
	for i, c := range entry.Commands {
		t.enter(site{phase: phaseCommand, n: uint64(i)})
		if i > 0 && t.Spent() && canWait(c) {
			t.Result.Answers[i].Again = true
			continue
		}
		t.Result.Answers[i] = t.command(c)
	}
	t.enter(site{})
	t.remedyDispatch()
	t.cost = 0
	if m.dispatch() {
		t.Result.More = true
	}
	t.copySlow()
	t.enter(site{})
	if t.miscounted {
		t.Repair()
	}
	m.endEntry()
	t.Result.NextDueMS = sooner(t.nextDue(), m.nextWakeMS())
	t.Result.Work = m.Did
	return t.Result
}

// command runs one command of the entry.
func (t *Tx) command(c *fsmpb.Command) Answer {
	if r := t.recovery.find(t.op.site); r != nil {
		if a, done := t.remedyCommand(r, c); done {
			return a
		}
	}
	if t.M.Opts.OnCommand != nil {
		t.M.Opts.OnCommand(c)
	}
	a, known := t.M.features.Run(t, c)
	if !known {
		panic(record.Fault{Err: fmt.Errorf("%w (a command of an unknown kind at log index %d)", record.ErrFormat, t.Index)})
	}
	if t.M.Opts.AfterOperation != nil {
		t.planted(describeCommand(c))
	}
	return a
}

// EndBatch has the current entry committed at once, so that it is never rolled back and replayed.
func (t *Tx) EndBatch() { t.endsBatch = true }

func Refuse(code Code, format string, args ...any) *Refusal {
	return &Refusal{Code: code, Message: fmt.Sprintf(format, args...)}
}

func No(code Code, format string, args ...any) Answer {
	return Answer{Refusal: Refuse(code, format, args...)}
}
