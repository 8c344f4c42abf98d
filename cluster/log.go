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

	"github.com/fanfold/fanfold/cluster/internal/raftadapter"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// raftLog implements engine.Log over one Raft instance.
//
// The classification of an error decides whether a client is told that its request failed or that
// the outcome is unknown. A request has definitely failed only if Raft rejected it before touching
// the log.
type raftLog struct {
	raft        *raft.Raft
	self        raft.ServerID
	rounds      *raftadapter.Rounds
	committed   func(took time.Duration) // called for each proposal that was applied
	fail        func(code int, reason string)
	lease       time.Duration // how long the leader leads without contact with a majority
	maxTransfer time.Duration // how long a leadership transfer may block proposals

	mu           sync.Mutex
	pending      map[*proposal]bool
	closed       bool
	ended        chan struct{} // closed when closed is set
	blockedSince time.Time     // since when a leadership transfer has been rejecting proposals
}

var _ engine.Log = (*raftLog)(nil)

type proposal struct {
	done func(*fsm.Result, error)
}

func newRaftLog(r *raft.Raft, conf *raft.Config, rounds *raftadapter.Rounds, committed func(time.Duration), fail func(int, string)) *raftLog {
	return &raftLog{
		raft: r, self: conf.LocalID, rounds: rounds, committed: committed, fail: fail,
		lease: conf.LeaderLeaseTimeout, maxTransfer: 4*conf.ElectionTimeout + 5*time.Second,
		pending: map[*proposal]bool{}, ended: make(chan struct{}),
	}
}

// Propose appends an entry. It does not block, because Raft's proposal channel holds many more
// entries than an engine has in flight.
func (l *raftLog) Propose(data []byte, done func(*fsm.Result, error)) {
	p := &proposal{done: done}
	l.mu.Lock()
	closed := l.closed
	if !closed {
		l.pending[p] = true
	}
	l.mu.Unlock()
	if closed {
		go done(nil, engine.ErrNotLeader)
		return
	}
	began := time.Now()
	future := l.raft.Apply(data, 0)
	endWith(future, l.ended)
	go func() { // one goroutine per entry is cheap, because an entry carries many commands
		err := future.Error()
		result, _ := future.Response().(*fsm.Result)
		if err == nil && result == nil {
			err = fmt.Errorf("cluster: the entry was not applied here: %v", future.Response())
		}
		if err == nil {
			l.committed(time.Since(began))
		}
		l.complete(p, result, l.classify(err))
	}()
}

// endWith makes a future fail when ended is closed. Raft abandons the futures in its channels at
// shutdown, so their waiters would block forever. Futures have a ShutdownCh field for this, but
// Raft sets it only in some of them. A future without the field is left unchanged.
func endWith(future raft.Future, ended chan struct{}) {
	if v := reflect.ValueOf(future); v.Kind() == reflect.Pointer && v.Elem().Kind() == reflect.Struct {
		if f := v.Elem().FieldByName("ShutdownCh"); f.IsValid() && f.CanSet() && f.Type() == reflect.TypeOf(ended) && f.IsNil() {
			f.Set(reflect.ValueOf(ended))
		}
	}
}

// complete calls a proposal's callback at most once. For a future that Raft abandoned at shutdown,
// close calls it instead.
func (l *raftLog) complete(p *proposal, result *fsm.Result, err error) {
	l.mu.Lock()
	pending := l.pending[p]
	delete(l.pending, p)
	l.mu.Unlock()
	if pending {
		p.done(result, err)
	}
}

// classify maps Raft's errors to engine.ErrNotLeader and engine.ErrOutcomeUnknown.
func (l *raftLog) classify(err error) error {
	l.noteTransfer(err)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return engine.ErrNotLeader
	}
	// This covers ErrLeadershipLost, a failed append, and ErrRaftShutdown, which committed entries
	// can get too.
	return fmt.Errorf("%w: %v", engine.ErrOutcomeUnknown, err)
}

// noteTransfer stops the process if a leadership transfer never ends. hashicorp/raft can leave its
// in-progress flag set when it steps down at the wrong moment, and then rejects every entry as
// leader (hashicorp/raft #696).
func (l *raftLog) noteTransfer(err error) {
	l.mu.Lock()
	if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		l.blockedSince = time.Time{}
	} else if l.blockedSince.IsZero() {
		l.blockedSince = time.Now()
	}
	long := !l.blockedSince.IsZero() && time.Since(l.blockedSince) > l.maxTransfer
	l.mu.Unlock()
	if long && l.raft.State() == raft.Leader {
		l.fail(ExitInvariant, "Raft has been rejecting entries since a leadership transfer that never completed")
	}
}

// close fails every pending proposal. It is called after Raft has shut down.
func (l *raftLog) close() {
	l.mu.Lock()
	pending := l.pending
	if !l.closed {
		close(l.ended)
	}
	l.pending, l.closed = map[*proposal]bool{}, true
	l.mu.Unlock()
	for p := range pending {
		p.done(nil, engine.ErrOutcomeUnknown)
	}
}

// VerifyLeader confirms leadership with a majority, in a heartbeat round that begins after the call
// (see raftadapter.Rounds).
func (l *raftLog) VerifyLeader(ctx context.Context) error {
	since := raftadapter.Ack{Term: l.raft.CurrentTerm(), Round: l.rounds.Begin()}
	if err := l.wait(ctx, l.raft.VerifyLeader); err != nil { // triggers heartbeats, but may accept older responses
		return notLeading(ctx, err)
	}
	for {
		confirmed, moved := l.rounds.Confirm(l.self, l.raft.GetConfiguration().Configuration().Servers, since)
		if l.raft.CurrentTerm() != since.Term || l.raft.State() != raft.Leader {
			return engine.ErrNotLeader
		}
		if confirmed {
			return nil
		}
		select {
		case <-moved:
		case <-time.After(l.lease): // a leader without contact has stepped down by then
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// termLog is the log of one engine. The engine is canceled by a goroutine that may run late, after
// this node has lost its leadership and won it again. Until that term's barrier, the state can lack
// what another leader has acknowledged, so the old engine must not answer reads.
type termLog struct {
	*raftLog
	term uint64
}

func (l termLog) VerifyLeader(ctx context.Context) error {
	if err := l.raftLog.VerifyLeader(ctx); err != nil {
		return err
	}
	if l.raft.CurrentTerm() != l.term {
		return engine.ErrNotLeader
	}
	return nil
}

// wait starts a future and waits for it, or for ctx. It maps a loss of leadership to
// engine.ErrNotLeader, and returns other Raft errors unchanged.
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

// change is like wait, for operations that are not idempotent: if leadership is lost after the
// operation started, it returns engine.ErrOutcomeUnknown.
func (l *raftLog) change(ctx context.Context, begin func() raft.Future) error {
	var lost error
	err := l.wait(ctx, func() raft.Future {
		future := begin()
		if err := future.Error(); errors.Is(err, raft.ErrLeadershipLost) || errors.Is(err, raft.ErrRaftShutdown) {
			lost = err
		}
		return future
	})
	// test err first: after ctx ends, begin may still be writing lost
	if errors.Is(err, engine.ErrNotLeader) && lost != nil {
		return fmt.Errorf("%w: %v", engine.ErrOutcomeUnknown, lost)
	}
	return err
}

// leadershipErrors are the errors by which Raft reports that this node is not the leader.
var leadershipErrors = []error{
	raft.ErrNotLeader, raft.ErrLeadershipLost, raft.ErrLeadershipTransferInProgress,
	raft.ErrAbortedByRestore, raft.ErrRaftShutdown, raft.ErrEnqueueTimeout,
}

// notLeading treats any Raft error as a loss of leadership. It is for operations by which a leader
// proves that it leads.
func notLeading(ctx context.Context, err error) error {
	if ctx.Err() != nil || errors.Is(err, engine.ErrNotLeader) {
		return err
	}
	return fmt.Errorf("%w: %w", engine.ErrNotLeader, err)
}
