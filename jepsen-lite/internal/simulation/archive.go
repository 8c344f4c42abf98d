package simulation

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster"
)

// archive collects the whole committed log for the checkers, because nodes compact their logs and
// replace them with snapshots.
//
// Applied entries are committed. If a node's log contains its last applied entry, all earlier
// entries in it are committed too, by Raft's log matching property. That prefix is archived before
// each change to a log. The first node to compact an entry has applied it from its own log, so no
// entry is missed.
type archive struct {
	mu        sync.Mutex  // guards what follows
	entries   []*raft.Log // entries[i] has index i+1, and is nil if not seen yet
	conflicts []string
}

// keep copies the committed prefix of a node's log to the archive. The caller must hold d.turn.
func (d *logDisk) keep() {
	if d.applied == nil || d.life.dead() {
		return
	}
	index, term := d.applied()
	var last raft.Log
	if index <= d.kept || d.GetLog(index, &last) != nil || last.Term != term {
		return
	}
	first, _ := d.FirstIndex() // never fails
	var committed []*raft.Log
	for i := max(first, d.kept+1); i <= index; i++ {
		e := new(raft.Log)
		if d.GetLog(i, e) != nil {
			return
		}
		committed = append(committed, e)
	}
	d.archive.add(committed)
	d.kept = index
}

func (a *archive) add(committed []*raft.Log) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, e := range committed {
		for uint64(len(a.entries)) < e.Index {
			a.entries = append(a.entries, nil)
		}
		was := a.entries[e.Index-1]
		switch {
		case was == nil:
			a.entries[e.Index-1] = e
		case was.Term != e.Term || was.Type != e.Type || !bytes.Equal(was.Data, e.Data):
			a.conflicts = append(a.conflicts, fmt.Sprintf("index %d was applied with term %d and with term %d", e.Index, was.Term, e.Term))
		}
	}
}

// records visits the archived entries in order.
func (a *archive) records(visit func(cluster.LogRecord) error) error {
	var seen []*raft.Log
	for _, e := range a.entries {
		if e != nil {
			seen = append(seen, e)
		}
	}
	return walk(seen, visit)
}
