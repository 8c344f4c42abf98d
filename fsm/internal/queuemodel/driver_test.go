package queuemodel_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/queuemodel"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

const tickMS = 10_000

var (
	ids     = []string{"a", "b", "c", "d", "e", "f"}
	batches = []string{"b1", "b2"}
	keys    = map[queuemodel.Mode]*fsmpb.Unique{
		queuemodel.Unique:     {Key: "u"},
		queuemodel.UntilStart: {Key: "s", Scope: fsmpb.Unique_UNTIL_START},
		queuemodel.Reject:     {Key: "j", OnConflict: fsmpb.Unique_REJECT},
		queuemodel.Replace:    {Key: "r", OnConflict: fsmpb.Unique_REPLACE},
		queuemodel.Wait:       {Key: "w", OnConflict: fsmpb.Unique_WAIT},
		queuemodel.Throttle:   {Key: "t", Mode: fsmpb.Unique_THROTTLE, PeriodMs: 2.5 * tickMS},
		queuemodel.Debounce:   {Key: "d", Mode: fsmpb.Unique_DEBOUNCE, PeriodMs: 1.5 * tickMS},
		queuemodel.KeepLatest: {Key: "l", Mode: fsmpb.Unique_KEEP_LATEST},
	}
)

// driver gives the same commands to the state machine and to the model.
type driver struct {
	h      *fsmtest.Harness
	model  *queuemodel.Cluster
	graph  *dag.Graph
	grants []txn.Grant // in the order of the model's attempts
	entry  []*fsmpb.Command
	want   map[int]queuemodel.Answer // of the submissions in entry
}

// run returns the first difference. With invariants, they are also checked after each entry.
func run(t *testing.T, ops []op, version uint32, invariants bool) error {
	h := &fsmtest.Harness{T: t, Fs: vfs.NewMem(), Now: 1_000_000, Hash: map[uint64]string{}}
	h.M = h.Open(h.Fs, "state")
	defer func() { h.M.Close() }()
	h.M.Opts.CheckInvariants = invariants
	h.Apply(kernel.FinishUpgrade(version), fsmtest.OpenWorker("w", 100, "t"))
	d := &driver{h: h, graph: fsmtest.OneStep(t, dag.Options{PartitionBy: "/tenant"}), want: map[int]queuemodel.Answer{}}
	d.setUp()
	for _, o := range ops {
		if alone := o.Verb == "tick" || o.Verb == "restart" || o.Verb == "delete"; alone && len(d.entry) > 0 {
			if err := d.flush(); err != nil {
				return err
			}
		}
		d.do(o)
		if o.Last {
			if err := d.flush(); err != nil {
				return err
			}
		}
	}
	if err := d.flush(); err != nil {
		return err
	}
	return h.M.Check()
}

func (d *driver) setUp() {
	d.model, d.grants = queuemodel.New(batches...), nil
	d.h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_SetLimit{SetLimit: &fsmpb.SetLimit{Limit: &fsmpb.Limit{
		Namespace: "default", Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: "t", PerPartition: true,
		Kind: fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, N: 1,
	}}}})
	for _, name := range batches {
		id := fsmtest.JobID(name)
		d.h.Apply(fsmtest.CreateBatchCmd(&fsmpb.CreateBatch{Batch: id[:], Namespace: "default"}))
	}
}

func (d *driver) do(o op) {
	id, input := fsmtest.JobID(o.ID), `{"tenant":"`+o.Input+`"}`
	send := func(c *fsmpb.Command) { d.entry = append(d.entry, c) }
	switch o.Verb {
	case "submit":
		options := &fsmpb.JobOptions{Unique: keys[o.Mode]}
		if batch := fsmtest.JobID(o.Batch); o.Batch != "" {
			options.Batch = batch[:]
		}
		c := fsmtest.With(fsmtest.Submit(o.ID, d.graph, input), options)
		c.GetSubmitJob().Key = o.Key
		d.want[len(d.entry)] = d.model.Submit(o.Submission)
		send(c)
	case "succeed", "fail", "release":
		if len(d.grants) == 0 {
			return
		}
		n := o.N % len(d.grants)
		g := d.grants[n]
		d.grants = slices.Delete(d.grants, n, n+1)
		d.model.Report(n, map[string]string{
			"succeed": queuemodel.Success, "fail": queuemodel.Failure, "release": queuemodel.Running,
		}[o.Verb])
		send(map[string]*fsmpb.Command{
			"succeed": fsmtest.Complete(g, `1`), "fail": fsmtest.Failure(g, "no", true), "release": fsmtest.Release(g),
		}[o.Verb])
	case "cancel":
		d.model.Cancel(o.ID)
		send(fsmtest.Cancel(id))
	case "retry":
		d.model.Retry(o.ID)
		send(fsmtest.Retry(id))
	case "purge":
		d.model.Purge(o.ID)
		send(fsmtest.Purge(id))
	case "change":
		d.model.Change(o.ID, o.Input)
		send(fsmtest.ChangeInput(id, "", input))
	case "pause":
		d.model.Paused = true
		send(fsmtest.PauseQ("default"))
	case "resume":
		d.model.Paused = false
		send(fsmtest.ResumeQ("default"))
	case "quota":
		d.model.Quota = o.N
		send(fsmtest.SetQ(&fsmpb.SetQueue{Queue: "default", Budget: &fsmpb.Budget{Jobs: uint64(o.N)}}))
	case "close":
		if o.Batch != "" {
			d.model.Batches[o.Batch].Closed = true
			send(fsmtest.CloseBatchCmd(o.Batch))
		}
	case "purge-queue":
		d.model.PurgeQueue()
		send(fsmtest.PurgeQ("default"))
	case "tick":
		d.h.Now += tickMS
		d.model.Tick()
		send(fsmtest.HashNow()) // so that the next tick does not share this entry
	case "restart":
		d.h.M.Settle()
		invariants := d.h.M.Opts.CheckInvariants
		d.h.Reopen()
		d.h.M.Opts.CheckInvariants = invariants
	case "delete":
		d.deleteNamespace()
	}
}

// deleteNamespace deletes the namespace and resets the model, which the machine must then match.
func (d *driver) deleteNamespace() {
	d.h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_DeleteNamespace{DeleteNamespace: &fsmpb.DeleteNamespace{Name: "default"}}})
	for range 15 {
		d.h.Now++
		d.h.Apply()
	}
	for _, g := range d.grants {
		d.h.Apply(fsmtest.Release(g))
	}
	d.setUp()
}

func nameOf(id record.JobID) string {
	for _, name := range ids {
		if fsmtest.JobID(name) == id {
			return name
		}
	}
	return ""
}

// flush applies the entry and compares its answers, its dispatches and the state after it.
func (d *driver) flush() error {
	r := d.h.Apply(d.entry...)
	for i, a := range r.Answers {
		got := queuemodel.Answer{Job: nameOf(a.Job), Existing: a.Existing}
		if a.Refusal != nil {
			got = queuemodel.Answer{}
		}
		if want, ok := d.want[i]; ok && got != want {
			return fmt.Errorf("command %d of the entry is answered with %+v (%v), want %+v", i, got, a.Refusal, want)
		}
	}
	d.entry, d.want = nil, map[int]queuemodel.Answer{}
	for _, g := range r.Grants {
		if err := d.model.Start(nameOf(g.Task.Job), strings.Split(d.h.Input(g), `"`)[3]); err != nil {
			return err
		}
		d.grants = append(d.grants, g)
	}
	v := d.h.M.View()
	defer v.Close()
	for _, name := range ids {
		got, want, j := "", "", d.model.Jobs[name]
		if _, state, err := v.JobHead(fsmtest.JobID(name)); err == nil {
			got = state.String()
		}
		if j != nil {
			want = j.State
		}
		if got != want || (j != nil && d.model.MayStart(j)) {
			return fmt.Errorf("job %s is %q and does not start, want %q", name, got, want)
		}
	}
	for _, name := range batches {
		b, err := v.Batch(fsmtest.JobID(name))
		if err != nil {
			return err
		}
		m := d.model.Batches[name]
		got := fmt.Sprint(b.State, b.Total, b.Succeeded, b.Failed, b.Canceled)
		want := fmt.Sprint(m.State(), " ", len(m.Members), m.Count(queuemodel.Success),
			m.Count(queuemodel.Failure), m.Count(queuemodel.Canceled))
		if got != want {
			return fmt.Errorf("batch %s is %s, want %s", name, got, want)
		}
	}
	return nil
}
