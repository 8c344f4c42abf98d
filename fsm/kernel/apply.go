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
// was applied before. What it changes reaches Pebble later (behind.go), in batches that end between two entries.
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
		timers, data, err := entry.Amended(e.Data)
		if err != nil {
			return nil, fmt.Errorf("%w (log index %d)", err, e.Index)
		}
		entry, err := entry.DecodeEntry(data)
		if err != nil {
			return nil, fmt.Errorf("%w (log index %d)", err, e.Index)
		}
		m.doing.apply(e.Index)
		for _, key := range timers {
			m.tx.dropTimer(key)
		}
		results[i] = m.apply(e, entry)
		m.doing.write()
		if hash := hashRequest(entry); hash != nil || len(m.tx.ranges) > 0 {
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

// apply is one entry: what is due by its time, its commands, then leases for what became runnable.
func (m *Machine) apply(e LogEntry, entry *fsmpb.Entry) *Result {
	t := m.tx
	m.State.Index, m.State.term = e.Index, e.Term
	m.setTimes(t, entry)
	t.Index, t.pos, t.extra = e.Index, 0, 0
	t.Retired, t.cost = 0, 0
	t.returned = false
	t.Result = &Result{Index: e.Index, Answers: make([]Answer, len(entry.Commands))}
	m.Did = Work{}
	t.expire()
	t.fire()
	t.cost = 0 // what is due must not keep out who calls
	for i, c := range entry.Commands {
		if i > 0 && t.Spent() && canWait(c) {
			t.Result.Answers[i].Again = true
			continue
		}
		if m.Opts.OnCommand != nil {
			m.Opts.OnCommand(c)
		}
		answer, known := m.features.Run(t, c)
		if !known {
			panic(record.Fault{Err: fmt.Errorf("%w (a command of an unknown kind at log index %d)", record.ErrFormat, t.Index)})
		}
		t.Result.Answers[i] = answer
	}
	t.cost = 0
	t.match()
	t.copySlow()
	t.flushSessions()
	t.forget()
	t.Result.NextDueMS = t.nextDue()
	if w, ok := t.M.wakes.Min(); ok {
		t.Result.NextDueMS = sooner(t.Result.NextDueMS, w.at)
	}
	t.Result.Work = m.Did
	return t.Result
}

func Refuse(code Code, format string, args ...any) *Refusal {
	return &Refusal{Code: code, Message: fmt.Sprintf(format, args...)}
}

func No(code Code, format string, args ...any) Answer {
	return Answer{Refusal: Refuse(code, format, args...)}
}
