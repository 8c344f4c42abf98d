package fsmtest

import (
	"fmt"
	"hash/crc32"
	"log/slog"
	"math/rand/v2"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// CompareColdReplica applies a log to two replicas. The warm one keeps its caches and buffers its
// writes. The cold one drops its caches after an entry with probability 1/every, at points derived
// from the log. It returns the first difference in an entry's answers, grants or budget charge, or
// in the state hashes.
//
// Charges are compared because a difference in them changes the state only when an entry happens to
// exhaust its budget, which random histories almost never hit.
func CompareColdReplica(log []txn.LogEntry, every int) error {
	var replicas [2]*fsm.Machine
	for i := range replicas {
		m, err := fsm.Open(vfs.NewMem(), "state", txn.Options{CacheBytes: 32 << 20, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			return err
		}
		defer m.Close()
		replicas[i] = m
	}
	warm, cold := replicas[0], replicas[1]
	for i, e := range log {
		var outcomes [2]string
		for r, m := range replicas {
			results, err := m.Apply(log[i : i+1])
			if err != nil {
				return fmt.Errorf("entry %d: %w", e.Index, err)
			}
			outcomes[r] = outcome(results[0])
		}
		if outcomes[0] != outcomes[1] {
			return fmt.Errorf("entry %d depends on a cache:\nwarm: %s\ncold: %s", e.Index, outcomes[0], outcomes[1])
		}
		random := rand.New(rand.NewPCG(e.Index, uint64(crc32.ChecksumIEEE(e.Data))))
		if random.IntN(every) == 0 {
			if err := cold.DropCaches(); err != nil {
				return err
			}
		}
		// Hashing flushes the warm replica, so it is rare. Differences in the state mostly persist.
		if random.IntN(16) == 0 || i == len(log)-1 {
			if err := sameState(warm, cold); err != nil {
				return fmt.Errorf("after entry %d: %w", e.Index, err)
			}
		}
	}
	return nil
}

// CheckColdReplica fails the test if the outcome of any entry so far depends on a cache.
func (h *Harness) CheckColdReplica() {
	h.T.Helper()
	if err := CompareColdReplica(h.Log, 3); err != nil {
		h.T.Fatal(err)
	}
}

// outcome describes the parts of a result that must be the same on every replica.
func outcome(r *txn.Result) string {
	text := fmt.Appendf(nil, "cost %d, revokes %v, closed %v", r.Work.Charged, r.Revokes, r.ClosedSessions)
	for _, a := range r.Answers {
		refusal := a.Refusal
		a.Refusal = nil
		text = fmt.Appendf(text, ", answer %v %v", a, refusal)
	}
	for _, g := range txn.EachGrant(r.Grants) {
		text = fmt.Appendf(text, ", grant %s %s to %d (attempt %d, key %d)", g.Task, g.Fence, g.Session, g.Attempt, g.Undone)
	}
	for _, f := range r.Finished {
		text = fmt.Appendf(text, ", %s ends in %s", f.Job, f.State)
	}
	return string(text)
}

func sameState(warm, cold *fsm.Machine) error {
	want, err := warm.Hash()
	if err != nil {
		return err
	}
	got, err := cold.Hash()
	if err == nil && got != want {
		err = fmt.Errorf("the state depends on a cache\n--- warm\n%s--- cold\n%s", warm.Dump(), cold.Dump())
	}
	return err
}
