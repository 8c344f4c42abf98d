package kernel_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

func TestJobCache_KeepsLargeJobsWhenItOverflows(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false
	g := fsmtest.Chain(t, 1)
	busy := fsmtest.Submit("busy", fsmtest.Chain(t, 100), `1`)
	h.Apply(busy, fsmtest.Submit("idle", g, `1`))
	for range 5000 / fsmtest.BenchBatch {
		h.Apply(append(fsmtest.BenchSubmits(fsmtest.BenchBatch, dag.Encode(g)), busy)...)
		h.M.Settle()
		if h.M.Jobs[fsmtest.JobID("busy")] == nil || len(h.M.Jobs) > 4096 {
			t.Fatalf("of %d cached jobs, none is the one that every entry uses, or they are too many", len(h.M.Jobs))
		}
	}
	if h.M.Jobs[fsmtest.JobID("idle")] != nil {
		t.Error("the oldest small job is still cached")
	}
}

// TestValueCache_FollowsANewValueUnderTheSameKey reuses a job's ID with an input of the same size
// in which the picked part lies elsewhere.
func TestValueCache_FollowsANewValueUnderTheSameKey(t *testing.T) {
	g := chainOf(t, "pick", 1, func(_ int, s *dag.Step) { s.Input = dag.Pick(dag.Input(), "/a") })
	for _, size := range []int{10_000, 300_000} {
		w := &workload{Harness: fsmtest.NewHarness(t)}
		w.do(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 1, "t"))
		for i, format := range []string{`{"a":%[1]d,"b":%[2]s}`, `{"b":%[2]s,"a":%[1]d}`} {
			w.submit("j", g, fmt.Sprintf(format, i, itemOf(0, size)))
			if got := w.Input(w.grants[i]); got != fmt.Sprint(i) {
				t.Errorf("job %d with %d bytes has the input %.20q", i, size, got)
			}
			w.do(succeed(w.grants[i], ""))
			w.do(fsmtest.Purge(fsmtest.JobID("j")))
		}
	}
}

// TestHead_FindsKeysWrittenBelowTheFloor writes and deletes keys in an order that moves the scan
// floor (the key below which a prefix is known to be empty) up, down, and past the last key.
func TestHead_FindsKeysWrittenBelowTheFloor(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false
	prefix := []byte{record.TagAuditEvent}
	var live []byte
	for _, b := range []byte{5, 7, 5, 3, 3, 7, 9, 1, 9, 1, 255, 0, 0} {
		h.Apply()
		tx, key := h.M.Tx, []byte{record.TagAuditEvent, b}
		if i, found := slices.BinarySearch(live, b); found {
			tx.Del(key)
			live = slices.Delete(live, i, i+1)
		} else {
			tx.Set(key, nil)
			live = slices.Insert(live, i, b)
		}
		var got []byte
		tx.Head(prefix, 1, func(key, _ []byte) { got = append(got, key[1]) })
		if want := live[:min(1, len(live))]; !slices.Equal(got, want) {
			t.Fatalf("the head of %v is %v", live, got)
		}
		h.M.Settle()
	}
}
