package workflowmodel_test

import (
	"bytes"
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/logentry"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
)

// node is the real state machine on a file system in memory.
type node struct {
	*fsm.Machine
	fs    vfs.FS
	log   []txn.LogEntry
	index uint64
	now   int64
}

// applied records the kinds of commands that any node has applied.
var applied = map[string]bool{}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func options() txn.Options {
	return txn.Options{CacheBytes: 32 << 20, Still: true, Logger: slog.New(slog.DiscardHandler)}
}

func newNode() *node {
	n := &node{fs: vfs.NewMem(), now: epoch}
	n.Machine = must(fsm.Open(n.fs, "state", options()))
	n.apply(kernel.FoundCluster([16]byte{1}, meta.Version)...)
	return n
}

func (n *node) apply(commands ...*fsmpb.Command) *txn.Result {
	data := logentry.AppendTimes(nil, n.now, n.now)
	for _, c := range commands {
		data = must(logentry.AppendCommand(data, c))
	}
	for _, c := range commands {
		m := c.ProtoReflect()
		applied[string(m.WhichOneof(m.Descriptor().Oneofs().ByName("kind")).Name())] = true
	}
	n.index++
	n.log = append(n.log, txn.LogEntry{Index: n.index, Term: 1, Data: data})
	return must(n.Apply(n.log[len(n.log)-1:]))[0]
}

// restart replaces the machine by one that has only what is stored, or what a snapshot holds.
func (n *node) restart(fromSnapshot bool) {
	before := must(n.Hash())
	var snapshot bytes.Buffer
	if fromSnapshot {
		must(n.WriteSnapshot(&snapshot))
	}
	check(n.Close())
	if fromSnapshot {
		n.fs = vfs.NewMem()
		var err error
		n.Machine, _, err = fsm.Restore(n.fs, "state", &snapshot, options())
		check(err)
	} else {
		n.Machine = must(fsm.Open(n.fs, "state", options()))
	}
	if after := must(n.Hash()); after != before {
		panic(fmt.Errorf("the state hash changed with a restart: %s, was %s", after, before))
	}
}

// checkNothingInferred panics if a job is taken for one that has ended under an older cluster version,
// and so lists a task that was compensated or had no effect.
func checkNothingInferred(v *fsm.View, id record.JobID) {
	inference := uncertaineffect.NewInference(v.Disk, v.StoredGraph, meta.Version)
	if tasks := inference.OfJob(job.ReadJob(v.Disk, id)); len(tasks) > 0 {
		panic(fmt.Sprintf("step %s is listed without a note: %s", tasks[0].Step, tasks[0].Reason()))
	}
}
