package kernel

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Peek returns the namespace and the state of each job as last applied; both are zero if the job
// does not exist. Unlike a View, it leaves the write buffer alone, so waiting clients do not shrink
// the batches.
//
// It includes the results that are cheap to get, until they add up to resultBytes.
func (m *Machine) Peek(ids []record.JobID, resultBytes int) (all []txn.Finished, err error) {
	defer record.Catch(&err)
	all, stored, err := m.peekCached(ids, resultBytes > 0)
	if err != nil {
		return nil, err
	}
	for i := range all {
		if doc, ok := all[i].Result(); ok && resultBytes <= 0 {
			all[i] = all[i].WithoutResult()
		} else {
			resultBytes -= len(doc)
		}
	}
	if len(stored) == 0 {
		return all, nil
	}
	snapshot, err := m.Store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snapshot.Close()
	d := job.Committed{Store: snapshot.Reader}
	for _, i := range stored {
		all[i] = txn.Finished{Job: ids[i]}
		b := d.Get(record.KeyJob(ids[i]))
		if b == nil {
			continue
		}
		j := job.DecodeJob(ids[i], b)
		if all[i].State, all[i].Namespace = j.State, j.Namespace; resultBytes > 0 {
			all[i] = txn.FinishedOf(j, m.Graphs.Get(d, j.Graph), d.Get)
			doc, _ := all[i].Result()
			resultBytes -= len(doc)
		}
	}
	return all, nil
}

// peekCached answers from memory, and lists the positions for which the store knows more. A job with
// buffered changes stays cached until they are committed, so the store is up to date for the others.
func (m *Machine) peekCached(ids []record.JobID, withResults bool) (all []txn.Finished, stored []int, err error) {
	all = make([]txn.Finished, len(ids))
	m.applying.Lock()
	defer m.applying.Unlock()
	for i, id := range ids {
		all[i].Job = id
		switch j := m.Jobs[id]; {
		case j == nil || j.Plan == nil:
			stored = append(stored, i)
		case !j.Purged:
			all[i] = txn.FinishedOf(j, j.Plan.Graph, m.Writes.Value)
			if _, ok := all[i].Result(); withResults && !ok && j.State == record.JobSuccess && !j.Listed {
				stored = append(stored, i)
			}
		}
	}
	return all, stored, m.broken
}
