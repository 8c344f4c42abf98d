package engine

import (
	"context"
	"fmt"
	"sync"

	"github.com/fanfold/fanfold/fsm"
)

// LocalLog is a Log without Raft, for tests and for a process that needs the engine but no cluster.
// It stores no entries, so they are durable only as far as the machine has been flushed.
type LocalLog struct {
	machine *fsm.Machine
	wake    chan struct{} // capacity 1

	mu      sync.Mutex // guards the fields below
	waiting []proposal
	closed  bool
	next    uint64 // index of the next entry
}

type proposal struct {
	entry fsm.LogEntry
	done  func(*fsm.Result, error)
}

const localTerm = 1

// NewLocalLog returns a log that continues after the machine's applied index. Call Run to start it.
func NewLocalLog(m *fsm.Machine) *LocalLog {
	index, _ := m.Applied()
	return &LocalLog{machine: m, wake: make(chan struct{}, 1), next: index + 1}
}

// Propose appends an entry. See Log.
func (l *LocalLog) Propose(data []byte, done func(*fsm.Result, error)) {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		done(nil, ErrNotLeader)
		return
	}
	l.waiting = append(l.waiting, proposal{fsm.LogEntry{Index: l.next, Term: localTerm, Data: data}, done})
	l.next++
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// VerifyLeader returns nil while the log runs, because there is no other leader.
func (l *LocalLog) VerifyLeader(context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return ErrNotLeader
	}
	return nil
}

// Run applies proposals until ctx is canceled, and rejects them afterwards. If the machine fails,
// Run closes the log and returns the error.
func (l *LocalLog) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			for _, p := range l.close() {
				p.done(nil, ErrNotLeader)
			}
			return nil
		case <-l.wake:
			if err := l.apply(); err != nil {
				return err
			}
		}
	}
}

func (l *LocalLog) take() []proposal {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.waiting
	l.waiting = nil
	return all
}

func (l *LocalLog) close() []proposal {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	return l.take()
}

func (l *LocalLog) apply() error {
	all := l.take()
	entries := make([]fsm.LogEntry, len(all))
	for i, p := range all {
		entries[i] = p.entry
	}
	results, err := l.machine.Apply(entries)
	if err != nil {
		for _, p := range append(all, l.close()...) {
			p.done(nil, ErrOutcomeUnknown)
		}
		return fmt.Errorf("engine: local log: %w", err)
	}
	for i, p := range all {
		p.done(results[i], nil)
	}
	return nil
}
