package backupstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/fsm"
)

// A cluster whose disks were rolled back keeps its ID, and reuses log indexes and even terms for
// other entries. Joining the two histories would restore a state that never existed.

// sameHistory reports whether changes can be from the log that has led to the state m. Within one
// log, neither the term nor the cluster's time decreases, and a state has those of its last entry.
func sameHistory(m *fsm.Machine, changes []backup.Change) bool {
	index, term := m.Applied()
	for _, c := range changes {
		if c.Index < index {
			continue
		}
		if c.Term < term || (c.Index == index && c.Term != term) {
			return false
		}
		entry, err := fsm.DecodeEntry(c.Data)
		if err != nil || entry.GetNowMs() == 0 {
			continue // it has no time; Apply reports an invalid entry
		}
		if c.Index == index {
			return entry.GetNowMs() == m.StoredNowMS()
		}
		return entry.GetNowMs() >= m.StoredNowMS()
	}
	return true
}

// checkHistory fails if the cluster has another entry in place of the last one in the repository.
// That finds a rollback after the cluster's log has overtaken the repository again.
func (f *Follower) checkHistory(ctx context.Context) error {
	if f.last.Index != f.at || f.at == 0 {
		return nil // no segment ends there
	}
	_, theirs, err := f.From.Changes(ctx, f.cluster, f.at-1, Claim{})
	if errors.Is(err, backup.ErrLogCut) {
		return nil
	}
	if err != nil || len(theirs) == 0 {
		return err
	}
	if theirs[0].Term != f.last.Term || theirs[0].At.UnixMilli() != f.last.At.UnixMilli() {
		return f.rolledBack("have another entry at that index")
	}
	return nil
}

// confirmRollback is called when the cluster's log is behind the repository. A single response does
// not prove a rollback, because one node can be a moment behind another.
func (f *Follower) confirmRollback(ctx context.Context) error {
	if err := apiclient.Sleep(ctx, FollowEvery/2); err != nil {
		return err
	}
	now, _, err := f.From.Changes(ctx, "", 0, Claim{})
	if err != nil || now.Cluster != f.cluster || now.Index >= f.at {
		return err
	}
	return f.rolledBack(fmt.Sprintf("are at entry %d", now.Index))
}

func (f *Follower) rolledBack(evidence string) error {
	return exit.With(exit.Conflict, "restore from it if that was a mistake, and otherwise use a new backup directory",
		fmt.Errorf("%s has the log of cluster %s up to entry %d, but the nodes %s: their disks were rolled back",
			f.Repository.Path(""), f.cluster, f.at, evidence))
}
