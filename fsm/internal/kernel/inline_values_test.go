package kernel_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/view"
)

// sized returns a JSON string of n bytes.
func sized(n int) string { return `"` + strings.Repeat("x", n-2) + `"` }

// Every reader finds a job's input and result, whether they are inline in the job's record or under
// their own keys. That depends on their size and on the number of steps.
func TestCarry_AllThatReadAValueFindIt(t *testing.T) {
	const in, out = job.MaxInlineInput, job.MaxInlineResult
	for i, c := range []struct{ steps, in, out, pending, ended int }{
		{1, in, out, 1, 1},
		{1, in + 1, out, 2, 2},
		{1, in, out + 1, 1, 2},
		{1, in + 1, out + 1, 2, 3},
		{2, in, out, 2, 4},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			h := fsmtest.NewHarness(t)
			input, result := sized(c.in), sized(c.out)
			h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, c.steps), input))
			if n := h.Own("a"); n != c.pending {
				t.Errorf("a job that waits has %d keys, want %d", n, c.pending)
			}
			h.Reopen() // empties the job cache
			g := h.Apply(fsmtest.OpenWorker("w", 1, "t")).Grants[0]
			if got := h.Input(g); got != input || (g.Input != nil && string(g.Input) != input) {
				t.Errorf("the task gets %.20s, and with its lease %.20s", got, g.Input)
			}
			for range c.steps - 1 {
				g = h.Apply(fsmtest.Complete(g, result)).Grants[0]
			}
			h.Apply(fsmtest.Complete(g, result))
			if n := h.Own("a"); n != c.ended {
				t.Errorf("a job that has ended has %d keys, want %d", n, c.ended)
			}
			if h.Result(fsmtest.JobID("a")) != result {
				t.Errorf("the result is %.20s", h.Result(fsmtest.JobID("a")))
			}
			h.Reopen()
			if a := h.Apply(fsmtest.Complete(g, result)).Answers[0]; !a.Duplicate {
				t.Errorf("the same result again: %+v", a)
			}
			if a := h.Apply(fsmtest.Complete(g, `1`)).Answers[0]; a.Refusal == nil || a.Refusal.Code != refusal.CodeStale {
				t.Errorf("another result: %+v", a)
			}
			if a := h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, c.steps), input)).Answers[0]; !a.Existing {
				t.Errorf("the same submission again: %+v", a)
			}
			h.Refused(fsmtest.Submit("a", fsmtest.Chain(t, c.steps), `1`), refusal.CodeConflict)
			v := h.M.View()
			defer v.Close()
			tries, _, err := v.Attempts(fsmtest.JobID("a"), view.AttemptFilter{}, view.AttemptToken{}, 10)
			if err != nil || len(tries) != c.steps || tries[0].Why != job.EndSuccess || tries[0].Worker != "w" {
				t.Errorf("attempts: %+v, %v", tries, err)
			}
			if later, _, _ := v.Attempts(fsmtest.JobID("a"), view.AttemptFilter{}, tries[len(tries)-1].Token(), 10); len(later) != 0 {
				t.Errorf("after the last attempt comes %+v", later)
			}
			h.Apply(fsmtest.Purge(fsmtest.JobID("a")))
			if n := h.Own("a"); n != 0 {
				t.Errorf("a purged job leaves %d keys", n)
			}
			h.Replay(3)
		})
	}
}

// As a debounce replaces the input, it moves from the job's record to its own key and back.
func TestCarry_ADebouncedInputMoves(t *testing.T) {
	h := fsmtest.NewHarness(t)
	u := &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_DEBOUNCE, PeriodMs: 1000}
	h.Created(fsmtest.Unique(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`), u))
	for i, n := range []int{job.MaxInlineInput + 1, job.MaxInlineInput + 2, 5, 6} {
		h.Existing(fsmtest.Unique(fsmtest.Submit(fmt.Sprint("b", i), fsmtest.Chain(t, 1), sized(n)), u), "a")
		if want := 1 + (5-i)/4; h.Own("a") != want {
			t.Errorf("with an input of %d bytes it has %d keys, want %d", n, h.Own("a"), want)
		}
	}
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	h.Now += 1000
	if got := h.Input(h.Apply().Grants[0]); got != sized(6) {
		t.Errorf("the input is %s", got)
	}
	h.Replay(3)
}

// The machine must not refer to an entry's bytes after applying it, because the log may reuse the
// buffer.
func TestCarry_NothingOfAnEntryIsKept(t *testing.T) {
	h := fsmtest.NewHarness(t)
	apply := func(cmds ...*fsmpb.Command) *txn.Result {
		r := h.Apply(cmds...)
		e := &h.Log[len(h.Log)-1]
		kept := bytes.Clone(e.Data)
		for i := range e.Data {
			e.Data[i] = 'z'
		}
		e.Data = kept
		return r
	}
	apply(fsmtest.Submit("a", fsmtest.Chain(t, 1), `"in"`))
	g := apply(fsmtest.OpenWorker("w", 1, "t")).Grants[0]
	if string(g.Input) != `"in"` {
		t.Errorf("the input is %s", g.Input)
	}
	apply(fsmtest.Complete(g, `"out"`))
	if a := apply(fsmtest.Complete(g, `"out"`)).Answers[0]; !a.Duplicate {
		t.Errorf("the same result again: %+v", a)
	}
	h.Replay(1)
}

// TestGolden_ValuesApart restores a snapshot from a binary that stored no values inline. Its
// finished, leased and waiting jobs must be readable and run to completion.
func TestGolden_ValuesApart(t *testing.T) {
	h := fsmtest.NewHarness(t)
	datadriven.RunTest(t, "testdata/snapshot_apart.golden", func(t *testing.T, d *datadriven.TestData) string {
		raw, err := hex.DecodeString(strings.ReplaceAll(d.Expected, "\n", ""))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := fsm.RestoreSnapshot(h.Fs, "old", bytes.NewReader(raw), txn.Options{}); err != nil {
			t.Fatal(err)
		}
		return d.Expected
	})
	if err := h.M.Close(); err != nil {
		t.Fatal(err)
	}
	h.M, h.Index = h.Open(h.Fs, "old"), 2
	ended := txn.Grant{Session: 1, Fence: record.Fence{Index: 1}, Task: record.TaskRef{Job: fsmtest.JobID("ended")}}
	leased := txn.Grant{Session: 1, Fence: record.Fence{Index: 2}, Task: record.TaskRef{Job: fsmtest.JobID("leased")}}
	if got := h.Input(ended) + h.Result(ended.Task.Job) + h.Input(leased); got != "1102" {
		t.Errorf("read %s", got)
	}
	if a := h.Apply(fsmtest.Complete(ended, `10`)).Answers[0]; !a.Duplicate {
		t.Errorf("the same result again: %+v", a)
	}
	waits := h.Apply(fsmtest.Complete(leased, `20`)).Grants[0]
	if got := h.Input(waits); got != "3" {
		t.Errorf("the one that waited gets %s", got)
	}
	h.Apply(fsmtest.Complete(waits, `30`))
	if got := h.Result(leased.Task.Job) + h.Result(waits.Task.Job); got != "2030" {
		t.Errorf("results %s", got)
	}
	for _, name := range []string{"ended", "leased", "waits"} {
		h.Apply(fsmtest.Purge(fsmtest.JobID(name)))
		if h.Own(name) != 0 {
			t.Errorf("job %s leaves %d keys", name, h.Own(name))
		}
	}
}

// If the notification of a finished job includes the result, it equals the stored result.
func TestFinished_BringsWhatTheStateSays(t *testing.T) {
	for _, c := range []struct {
		steps, out int
		with       bool
	}{{1, job.MaxInlineResult, true}, {1, job.MaxInlineResult + 1, true}, {2, 10, true}} {
		h := fsmtest.NewHarness(t)
		h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, c.steps), `1`))
		r := h.Apply(fsmtest.OpenWorker("w", 1, "t"))
		for range c.steps {
			r = h.Apply(fsmtest.Complete(r.Grants[0], sized(c.out)))
		}
		f := r.Finished[0]
		if doc, ok := f.Result(); ok != c.with || (ok && string(doc) != h.Result(fsmtest.JobID("a"))) {
			t.Errorf("%d steps, %d bytes: %t, %.20s", c.steps, c.out, ok, doc)
		}
		if f.Job != fsmtest.JobID("a") || f.State != record.JobSuccess || f.Namespace != "default" {
			t.Errorf("%+v", f)
		}
	}
}
