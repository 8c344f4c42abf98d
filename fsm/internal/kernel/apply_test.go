package kernel_test

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/logentry"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// TestAmended_LeavesOutWhatIsNamed amends an entry that both cancels one job and fires the start
// timer of another, and checks that only the removed part loses its effect.
func TestAmended_LeavesOutWhatIsNamed(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Submit("now", fsmtest.Chain(t, 1), `1`))
	later := fsmtest.Submit("later", fsmtest.Chain(t, 1), `1`)
	later.GetSubmitJob().NotBeforeMs = h.Now + 1000
	h.Apply(later)
	h.Now += 2000
	h.Apply(fsmtest.Cancel(fsmtest.JobID("now")))
	timer := h.M.ApplyStatus().Timer
	last := &h.Log[len(h.Log)-1]
	original := last.Data

	for _, c := range []struct {
		name  string
		amend func([]byte) ([]byte, error)
		now   record.JobState
		later record.TaskState
	}{
		{"nothing", func(b []byte) ([]byte, error) { return b, nil }, record.JobCanceled, record.TaskPending},
		{"the commands", logentry.WithoutCommands, record.JobRunning, record.TaskPending},
		{"the timer", func(b []byte) ([]byte, error) {
			return logentry.WithoutTimer(b, timer)
		}, record.JobCanceled, record.TaskScheduled},
		{"both, and both again", func(b []byte) (_ []byte, err error) {
			for range 2 {
				if b, err = logentry.WithoutTimer(b, timer); err == nil {
					b, err = logentry.WithoutCommands(b)
				}
			}
			return b, err
		}, record.JobRunning, record.TaskScheduled},
	} {
		data, err := c.amend(original)
		if err != nil {
			t.Fatalf("without %s: %v", c.name, err)
		}
		last.Data = data
		m := h.Open(vfs.NewMem(), "amended")
		m.Opts.CheckInvariants = false // a job without its start timer violates them
		if _, err := m.Apply(h.Log); err != nil {
			t.Fatalf("without %s: %v", c.name, err)
		}
		v := m.View()
		now, _ := v.Job(fsmtest.JobID("now"))
		later, err := v.Job(fsmtest.JobID("later"))
		if err != nil || now.State != c.now || later.Steps[0].State != c.later {
			t.Errorf("without %s: a job is %v and a task %v, want %v and %v", c.name, now.State, later.Steps[0].State, c.now, c.later)
		}
		if err := errors.Join(v.Close(), m.Close()); err != nil {
			t.Error(err)
		}
	}
	if _, err := logentry.WithoutTimer(original, "15"); err == nil {
		t.Error("half a timer was taken")
	}
}

// Raft may deliver entries again after a restart.
func TestApply_SkipsWhatWasApplied(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`))
	want, _ := h.M.Hash()
	res, err := h.M.Apply(h.Log)
	if err != nil || res[0] != nil {
		t.Fatalf("%v %v", res, err)
	}
	if got, _ := h.M.Hash(); got != want {
		t.Fatal("an entry was applied twice")
	}
}

// A node must stop at an entry whose format or command it does not know.
func TestApply_UnknownIsAFault(t *testing.T) {
	for name, data := range map[string][]byte{
		"format":  {2, 0},
		"kind":    {logentry.FormatEntry, 0x12, 3, 0xfa, 0x3f, 0},
		"garbage": {logentry.FormatEntry, 0xff},
		"empty":   nil,
	} {
		h := fsmtest.NewHarness(t)
		if _, err := h.M.Apply([]txn.LogEntry{{Index: 1, Term: 1, Data: data}}); err == nil {
			t.Errorf("%s was applied", name)
		}
	}
}
