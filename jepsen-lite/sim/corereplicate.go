package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/engine"
)

// replicate runs one round of replication. It sends the leader's log, waits for the syncs, and
// commits the entries if a majority has synced them.
func (w *coreWorld) replicate() {
	w.mu.Lock()
	l, term := w.liveLeader(), w.term
	if l == nil {
		w.mu.Unlock()
		return
	}
	last := len(l.log)
	type sent struct {
		n    *coreNode
		life int
	}
	var to []sent
	for _, n := range w.reachable(l) {
		if n != l && w.raftRand.IntN(100) < 15 { // this follower misses the round
			continue
		}
		if err := n.adopt(l.log[:last]); err != nil {
			w.violate("X2", "what was applied is never taken back", err.Error())
		}
		to = append(to, sent{n, n.lives})
	}
	w.mu.Unlock()
	time.Sleep(time.Duration(1+w.raftRand.Int64N(1+int64(w.plan.Sync/time.Microsecond))) * time.Microsecond)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.liveLeader() != l || w.term != term {
		return
	}
	on := 0
	for _, s := range to {
		if s.n.up() && s.n.lives == s.life && (s.n == l || !s.n.partitioned && !l.partitioned) {
			s.n.synced = max(s.n.synced, min(last, len(s.n.log)))
			on++
		}
	}
	if on >= w.majority() && uint64(last) > w.commit {
		w.commit = uint64(last)
		w.decided = append(w.decided, l.log[len(w.decided):last]...)
	}
	w.applyAll(l)
	if w.end == nil && w.err == nil && l.applied() >= w.firstOf(l) {
		w.beginEngine(l)
	}
}

// firstOf returns the index of the first entry of the leader's term. The caller must hold w.mu.
func (w *coreWorld) firstOf(l *coreNode) uint64 {
	i := len(l.log)
	for i > 0 && l.log[i-1].term == w.term {
		i--
	}
	return uint64(i) + 1
}

// applyAll applies the committed entries on all reachable nodes. Followers sometimes skip a round.
// The caller must hold w.mu.
func (w *coreWorld) applyAll(l *coreNode) {
	for _, n := range w.reachable(l) {
		to := min(w.commit, uint64(len(n.log)))
		if n != l {
			to = min(to, uint64(n.synced))
			if w.raftRand.IntN(4) == 0 {
				continue
			}
			if !w.agrees(n, to) {
				continue // it has not heard from this leader yet
			}
		}
		results, err := n.apply(to, 1+w.raftRand.IntN(4))
		if err != nil {
			w.err = errors.Join(w.err, fmt.Errorf("n%d: %w", n.index+1, err))
			return
		}
		if n != l {
			continue
		}
		for _, index := range sortedIndexes(w.open) {
			if index <= to {
				w.open[index](results[index], nil)
				delete(w.open, index)
			}
		}
		if w.plan.Threshold < 100 && w.commit%w.plan.Threshold == 0 {
			_, err := n.machine.Flush()
			w.err = errors.Join(w.err, err)
		}
	}
}

// agrees reports whether a node's log matches the committed log up to index to. The caller must
// hold w.mu.
func (w *coreWorld) agrees(n *coreNode, to uint64) bool {
	return to == 0 || n.log[to-1].term == w.decided[to-1].term
}

// beginEngine starts the engine of a new leader. The caller must hold w.mu.
func (w *coreWorld) beginEngine(l *coreNode) {
	log := &coreLog{w, w.term}
	e, err := engine.New(engine.Config{Log: log, Machine: l.machine, EntryCommands: 1 + w.raftRand.IntN(8), Time: w.timeOf(l)})
	if err != nil {
		w.err = errors.Join(w.err, err)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	w.engine = e
	w.end = func() { cancel(); <-ended }
	go func() {
		defer close(ended)
		if l.machine.ClusterID() == "" && !beginLog(ctx, log, w.plan.Seed) {
			return
		}
		if err := e.Run(ctx); err != nil && !errors.Is(err, engine.ErrNotLeader) && !errors.Is(err, engine.ErrOutcomeUnknown) {
			w.mu.Lock()
			w.err = errors.Join(w.err, err)
			w.mu.Unlock()
		}
	}()
}
