package kernel_test

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Continue-as-new keeps the job's ID and its unconsumed signals, and the stored state does not grow
// from run to run.
func TestAgain_IsTheSameJob(t *testing.T) {
	small := fsmtest.Build(t, "count", func(b *dag.Builder) {
		n := b.Task("n", dag.Step{Task: "t", Input: dag.Input()})
		s := b.Signal("s", dag.Step{Task: "go", Input: dag.Input(), After: []string{"n"}, Options: dag.Options{DelayMS: 1000}})
		b.Again(dag.Again{When: []dag.Condition{{Of: n, Is: []dag.Raw{dag.Raw("9")}, Not: true}}, Input: n})
		b.Output(s)
	})
	large := fsmtest.Build(t, "count", func(b *dag.Builder) {
		m := b.Map("m", dag.Step{Task: "t", Input: dag.Input()})
		s := b.Signal("s", dag.Step{Task: "go", Input: dag.Input(), After: []string{"m"}})
		b.Again(dag.Again{When: []dag.Condition{{Of: dag.Pick(m, "/0"), Is: []dag.Raw{dag.Raw("9")}, Not: true}}, Input: m})
		b.Output(s)
	})
	for name, c := range map[string]struct {
		g           *dag.Graph
		open, close string
	}{"small": {small, "", ""}, "large": {large, "[", "]"}} {
		t.Run(name, func(t *testing.T) {
			h := fsmtest.NewHarness(t)
			h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 1, "t"))
			id := fsmtest.JobID("a")
			r := h.Apply(fsmtest.Submit("a", c.g, c.open+`0`+c.close))
			for i := range 9 {
				h.Apply(fsmtest.Signal(id, "", "", `"`+string(rune('a'+i))+`"`))
			}
			keys := 0
			for n := 1; n <= 9; n++ {
				for i := 0; len(r.Grants) == 0 && i < 9; i++ {
					h.Now = max(h.Now, r.NextDueMS)
					r = h.Apply()
				}
				if len(r.Grants) != 1 {
					t.Fatalf("run %d: %d grants; %+v", n, len(r.Grants), h.Job(id))
				}
				if in := h.Input(r.Grants[0]); in != string(rune('0'+n-1)) {
					t.Errorf("run %d gets %s", n, in)
				}
				if g := r.Grants[0]; int(g.Undone) < n-1 || (n == 1 && g.Undone > 0) {
					t.Errorf("run %d has the key %d", n, g.Undone)
				}
				h.Reopen()
				was := keys
				keys = 0
				h.M.Disk.Scan(record.KeyData(id, 0)[:17], record.PrefixEnd(record.KeyData(id, 0)[:17]),
					func(k, _ []byte) bool {
						if k[17] != record.PartPastRun { // these have a limit of their own
							keys++
						}
						return true
					})
				h.M.Disk.Scan([]byte{record.TagBuffered}, []byte{record.TagBuffered + 1},
					func(_, _ []byte) bool { keys++; return true })
				if n > 2 && keys >= was {
					t.Errorf("run %d has %d keys, the one before %d: a signal less is there", n, keys, was)
				}
				r = h.Apply(fsmtest.Complete(r.Grants[0], string(rune('0'+n))))
			}
			for i := 0; h.Job(id).State == record.JobRunning && i < 9; i++ {
				h.Now = max(h.Now, r.NextDueMS)
				r = h.Apply()
			}
			j := h.Job(id)
			if j.State != record.JobSuccess || j.Run != 8 || !strings.Contains(h.Result(id), `"value":"i"`) {
				t.Errorf("%s after %d runs: %s", j.State, j.Run, h.Result(id))
			}
			h.Apply(fsmtest.Purge(id))
			h.Replay(100)
		})
	}
}

// A job that continues as new without running a task is limited to ten runs a second, and can be
// canceled.
func TestAgain_WithoutWorkDoesNotSpin(t *testing.T) {
	g := fsmtest.Build(t, "spin", func(b *dag.Builder) {
		b.Task("never", dag.Step{Task: "t", Input: dag.Input(), When: []dag.Condition{{Of: dag.Input(), Is: []dag.Raw{dag.Raw("2")}}}})
		b.Again(dag.Again{Input: dag.Input()})
		b.Output(dag.Input())
	})
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	r := h.Apply(fsmtest.Submit("a", g, `1`))
	entries := 0
	for end := h.Now + 10_000; h.Now < end; entries++ {
		h.Now = max(h.Now+1, r.NextDueMS)
		r = h.Apply()
	}
	if j := h.Job(fsmtest.JobID("a")); entries > 250 || j.Run < 90 || j.Run > 101 {
		t.Errorf("%d entries and %d runs in 10 s", entries, j.Run)
	}
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a")))
	if s := h.Job(fsmtest.JobID("a")).State; s != record.JobCanceled {
		t.Error(s)
	}
	h.Replay(100)
}
