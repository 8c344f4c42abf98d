package kernel_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/logentry"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// buffering returns a harness whose machine buffers writes across entries, as in production.
func buffering(t *testing.T) *fsmtest.Harness {
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false
	return h
}

func TestBehind_WhoReadsSeesAllThatWasApplied(t *testing.T) {
	h := buffering(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	reads := map[string]func(job string) error{
		"a job's head": func(job string) error { _, _, err := h.M.JobHead(fsmtest.JobID(job)); return err },
		"a view": func(job string) error {
			v := h.M.View()
			defer v.Close()
			if v.Index() != h.Index {
				t.Errorf("the view shows index %d of %d", v.Index(), h.Index)
			}
			_, err := v.Job(fsmtest.JobID(job))
			return err
		},
		"an input": func(job string) error {
			_, _, err := h.M.TaskInputBytes(record.TaskRef{Job: fsmtest.JobID(job)}, 100)
			return err
		},
	}
	for what, read := range reads {
		h.Apply(fsmtest.Submit(what, fsmtest.Chain(t, 1), "1"))
		if !h.M.Behind() {
			t.Fatal("everything is written: the test does not test")
		}
		if err := read(what); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestBehind_AFlushPromisesWhatItHasWritten(t *testing.T) {
	h := buffering(t)
	h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 1), "1"))
	w, err := h.M.Flush()
	if err != nil || w.Index != h.Index {
		t.Errorf("index %d is promised of %d: %v", w.Index, h.Index, err)
	}
	h.Apply(fsmtest.Submit("b", fsmtest.Chain(t, 1), "1"))
	if err := h.M.FlushStore(); err != nil { // flushes only what was committed to Pebble
		t.Fatal(err)
	}
	if w := h.M.Flushed(); w.Index != h.Index-1 {
		t.Errorf("index %d is promised, %d was written", w.Index, h.Index-1)
	}
}

// A task that is submitted, leased and completed between two commits writes neither a queue entry
// nor a lease, not even as tombstones.
func TestBehind_WhatComesAndGoesIsNeverWritten(t *testing.T) {
	h := buffering(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	h.M.Settle()
	r := h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 1), "1"))
	h.Apply(fsmtest.Complete(r.Grants[0], "2"))
	if _, written := h.M.WillWrite(); written[record.TagRunnable] > 0 || written[record.TagLease] > 0 {
		t.Errorf("keys that will be written, by tag: %v", written)
	}
}

// After a fault, reads and flushes must fail, because the store may lack entries that were already
// answered.
func TestBehind_AfterAFaultNobodyReads(t *testing.T) {
	var code int
	m, err := fsm.Open(vfs.NewMem(), "state", txn.Options{OnFatal: func(c int, _ string) { code = c }})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	if _, err := m.Apply([]txn.LogEntry{{Index: 1, Term: 1, Data: []byte("?")}}); !errors.Is(err, record.ErrFormat) {
		t.Fatal(err)
	}
	m.View().Close()
	if code != kernel.ExitVersion {
		t.Errorf("the process ends with %d, want %d", code, kernel.ExitVersion)
	}
	if _, err := m.Flush(); !errors.Is(err, record.ErrFormat) || errors.Is(err, pebble.ErrClosed) {
		t.Errorf("a flush promises something: %v", err)
	}
}

// When the write buffer is full, Apply calls OnFull and continues. It commits by itself only if the
// buffer keeps growing.
func TestBehind_TheAnswersDoNotWaitForTheStore(t *testing.T) {
	asked := 0
	m, err := fsm.Open(vfs.NewMem(), "state", txn.Options{OnFull: func() { asked++ }})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	graph := dag.Encode(fsmtest.Chain(t, 1))
	index := uint64(0)
	apply := func() {
		index++
		data, err := logentry.EncodeEntry(1, fsmtest.BenchSubmits(fsmtest.BenchBatch, graph))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.Apply([]txn.LogEntry{{Index: index, Term: 1, Data: data}}); err != nil {
			t.Fatal(err)
		}
	}
	for asked == 0 {
		apply()
	}
	if !m.Behind() {
		t.Error("everything is written")
	}
	m.Settle()
	if m.Behind() {
		t.Error("Settle has left something")
	}
	for apply(); m.Behind(); apply() {
		if n, _ := m.WillWrite(); n > 2*kernel.MaxBufferedChanges {
			t.Fatal("Apply waits for ever for somebody who writes")
		}
	}
}

// With many leases the buffer is committed less often, because each commit would write leases that
// the next one deletes.
func TestBehind_ManyLeasesWaitLonger(t *testing.T) {
	entries := func(slots uint32) (n int) {
		full := false
		m, err := fsm.Open(vfs.NewMem(), "state", txn.Options{OnFull: func() { full = true }})
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		index := uint64(0)
		apply := func(cmds ...*fsmpb.Command) *txn.Result {
			index++
			data, err := logentry.EncodeEntry(1, cmds)
			if err != nil {
				t.Fatal(err)
			}
			r, err := m.Apply([]txn.LogEntry{{Index: index, Term: 1, Data: data}})
			if err != nil {
				t.Fatal(err)
			}
			return r[0]
		}
		apply(fsmtest.OpenWorker("w", slots, "t", "sum"))
		grants := apply(fsmtest.Submit("map", fsmtest.MapFold(t, 16, dag.Options{}), "["+strings.Repeat("1,", 20_000)+"1]")).Grants
		m.Settle()
		full = false
		for ; !full; n++ {
			grants = append(grants[1:], apply(fsmtest.Complete(grants[0], "1")).Grants...)
		}
		return n
	}
	if few, many := entries(10), entries(1500); many < 3*few {
		t.Errorf("written after %d entries with 10 leases, after %d with 1,500", few, many)
	}
}

func TestBehind_BatchesAreSmallWhileSeveralNamespacesWork(t *testing.T) {
	h := buffering(t)
	graph, jobs := fsmtest.Chain(t, 1), 0
	submit := func(namespace string) {
		jobs++
		c := fsmtest.Submit(strconv.Itoa(jobs), graph, "1")
		c.GetSubmitJob().Namespace = namespace
		h.Apply(c)
	}
	batch := func() int {
		before := jobs
		for submit("noisy"); h.M.Behind(); {
			submit("noisy")
		}
		return jobs - before
	}
	alone := batch()
	submit("quiet")
	h.M.Settle()
	beside := batch()
	for range 100 {
		submit("noisy")
		h.M.Settle()
	}
	if again := batch(); beside > alone/10 || again < alone*9/10 {
		t.Errorf("a batch has %d jobs alone, %d beside another namespace, and %d alone again", alone, beside, again)
	}
}
