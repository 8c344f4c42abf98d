package cluster

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// raftLog is engine.Log over one Raft instance.
//
// What an error means decides whether a client may be told "no" (it did not happen) or must be told
// "unknown" (it may happen yet). Only what Raft refused before it touched the log is a no.
type raftLog struct {
	raft   *raft.Raft
	self   raft.ServerID
	rounds *rounds
	fail   func(code int, reason string)
	lease  time.Duration // how old a contact the leader lives on
	stuck  time.Duration // how long a leadership transfer may block proposals

	mu           sync.Mutex
	open         map[*proposal]bool
	closed       bool
	ended        chan struct{} // closed with it
	blockedSince time.Time     // proposals are refused because a transfer is under way
}

var _ engine.Log = (*raftLog)(nil)

type proposal struct {
	done func(*fsm.Result, error)
}

func newRaftLog(r *raft.Raft, conf *raft.Config, answers *rounds, fail func(int, string)) *raftLog {
	return &raftLog{raft: r, self: conf.LocalID, rounds: answers, fail: fail, lease: conf.LeaderLeaseTimeout, stuck: 4*conf.ElectionTimeout + 5*time.Second, open: map[*proposal]bool{}, ended: make(chan struct{})}
}

// Propose appends an entry. Raft's channel for proposals has room for many more than an engine has
// in flight, so it does not block.
func (l *raftLog) Propose(data []byte, done func(*fsm.Result, error)) {
	p := &proposal{done: done}
	l.mu.Lock()
	closed := l.closed
	if !closed {
		l.open[p] = true
	}
	l.mu.Unlock()
	if closed {
		go done(nil, engine.ErrNotLeader)
		return
	}
	future := l.raft.Apply(data, 0)
	endWith(future, l.ended)
	go func() { // an entry carries hundreds of commands: one goroutine each is nothing
		err := future.Error()
		result, _ := future.Response().(*fsm.Result)
		if err == nil && result == nil {
			err = fmt.Errorf("cluster: the entry was not applied here: %v", future.Response())
		}
		l.settle(p, result, l.classify(err))
	}()
}

// endWith makes a future end when a channel is closed. Raft forgets what is in its channels when it shuts down, and whoever waits for
// that would wait for ever. Its futures have a field for it, which it sets in some of them; without the field they wait.
func endWith(future raft.Future, ended chan struct{}) {
	if v := reflect.ValueOf(future); v.Kind() == reflect.Pointer && v.Elem().Kind() == reflect.Struct {
		if f := v.Elem().FieldByName("ShutdownCh"); f.IsValid() && f.CanSet() && f.Type() == reflect.TypeOf(ended) && f.IsNil() {
			f.Set(reflect.ValueOf(ended))
		}
	}
}

// settle answers a proposal once. A future that Raft has forgotten at its shutdown is answered by close instead.
func (l *raftLog) settle(p *proposal, result *fsm.Result, err error) {
	l.mu.Lock()
	open := l.open[p]
	delete(l.open, p)
	l.mu.Unlock()
	if open {
		p.done(result, err)
	}
}

// classify turns Raft's errors into the two that an engine knows.
func (l *raftLog) classify(err error) error {
	l.noteTransfer(err)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return engine.ErrNotLeader
	}
	// ErrLeadershipLost, ErrRaftShutdown (also given to entries that are committed), a failed append:
	return fmt.Errorf("%w: %v", engine.ErrOutcomeUnknown, err)
}

// noteTransfer ends the process when a transfer of leadership never ends: hashicorp/raft can leave
// its mark set when it steps down at the wrong moment, and then refuses every entry as leader (#696).
func (l *raftLog) noteTransfer(err error) {
	l.mu.Lock()
	if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		l.blockedSince = time.Time{}
	} else if l.blockedSince.IsZero() {
		l.blockedSince = time.Now()
	}
	long := !l.blockedSince.IsZero() && time.Since(l.blockedSince) > l.stuck
	l.mu.Unlock()
	if long && l.raft.State() == raft.Leader {
		l.fail(ExitInvariant, "Raft has been rejecting entries since a leadership transfer that never completed")
	}
}

// close answers every proposal that is still open, after Raft has shut down.
func (l *raftLog) close() {
	l.mu.Lock()
	open := l.open
	if !l.closed {
		close(l.ended)
	}
	l.open, l.closed = map[*proposal]bool{}, true
	l.mu.Unlock()
	for p := range open {
		p.done(nil, engine.ErrOutcomeUnknown)
	}
}

// VerifyLeader asks a majority whether this node leads, in a round that begins after the call (rounds.go).
func (l *raftLog) VerifyLeader(ctx context.Context) error {
	since := answer{term: l.raft.CurrentTerm(), round: l.rounds.begin()}
	if err := l.wait(ctx, l.raft.VerifyLeader); err != nil { // it makes Raft send heartbeats, and may take older answers
		return notLeading(ctx, err)
	}
	for {
		confirmed, moved := l.rounds.confirm(l.self, l.raft.GetConfiguration().Configuration().Servers, since)
		if l.raft.CurrentTerm() != since.term || l.raft.State() != raft.Leader {
			return engine.ErrNotLeader
		}
		if confirmed {
			return nil
		}
		select {
		case <-moved:
		case <-time.After(l.lease): // a leader that hears nothing any more steps down
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// wait waits for a future, or for ctx. An error that is not of this node's leadership says what Raft says.
func (l *raftLog) wait(ctx context.Context, begin func() raft.Future) error {
	done := make(chan error, 1)
	go func() {
		future := begin()
		endWith(future, l.ended)
		done <- future.Error()
	}()
	select {
	case err := <-done:
		l.noteTransfer(err)
		if slices.ContainsFunc(leadershipErrors, func(lost error) bool { return errors.Is(err, lost) }) {
			return fmt.Errorf("%w: %v", engine.ErrNotLeader, err)
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// change waits as wait does for what would say something else when it is repeated: leadership that was lost on the way leaves it unknown.
func (l *raftLog) change(ctx context.Context, begin func() raft.Future) error {
	var lost error
	err := l.wait(ctx, func() raft.Future {
		future := begin()
		if err := future.Error(); errors.Is(err, raft.ErrLeadershipLost) || errors.Is(err, raft.ErrRaftShutdown) {
			lost = err
		}
		return future
	})
	if errors.Is(err, engine.ErrNotLeader) && lost != nil { // in this order: begin may still run after the end of ctx
		return fmt.Errorf("%w: %v", engine.ErrOutcomeUnknown, lost)
	}
	return err
}

// leadershipErrors are what Raft says when this node does not lead, or not any more.
var leadershipErrors = []error{
	raft.ErrNotLeader, raft.ErrLeadershipLost, raft.ErrLeadershipTransferInProgress, raft.ErrAbortedByRestore, raft.ErrRaftShutdown, raft.ErrEnqueueTimeout,
}

// notLeading takes any error of Raft for the end of the leadership: where a leader has to prove itself, one that cannot does not lead.
func notLeading(ctx context.Context, err error) error {
	if ctx.Err() != nil || errors.Is(err, engine.ErrNotLeader) {
		return err
	}
	return fmt.Errorf("%w: %w", engine.ErrNotLeader, err)
}
