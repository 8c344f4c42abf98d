package featuretest

import (
	"fmt"
	"log/slog"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// cancelBoth makes a scheduled run cancel two jobs. The second waits for the unique key of the
// first. It succeeds as soon as the first is canceled, because its list is empty.
func cancelBoth(t *testing.T, version uint32) (h *fsmtest.Harness, second record.JobID) {
	h = fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(version))
	options, err := proto.Marshal(&fsmpb.JobOptions{Unique: &fsmpb.Unique{Mode: fsmpb.Unique_KEEP_LATEST, Key: "k"}})
	if err != nil {
		t.Fatal(err)
	}
	each := fsmtest.Build(t, "each", func(b *dag.Builder) { b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input()})) })
	set := func(input string) *fsmpb.Command {
		return fsmtest.Every(t, "s", 60_000, func(c *fsmpb.SetSchedule) {
			c.Graph, c.Input, c.Options, c.Overlap = dag.Encode(each), fsmtest.Inline(input), options, fsmpb.Overlap_OVERLAP_CANCEL_OLD
		})
	}
	first, second := record.JobID{1}, record.JobID{2} // they are canceled in this order
	trigger := func(id record.JobID) *fsmpb.Command {
		c := fsmtest.Trigger("s", "")
		c.GetTriggerSchedule().Job = id[:]
		return c
	}
	h.Accepted(h.Apply(fsmtest.OpenWorker("w", 1, "t"), set(`[1]`), trigger(first)))
	if version >= meta.VersionQueueRules { // otherwise the second job would wait for the worker to stop the first
		h.Apply(fsmtest.CloseWorker(h.Last.Answers[0].Session, false))
	}
	h.Accepted(h.Apply(set(`[]`), trigger(second)))
	h.M.Opts.CheckInvariants = version >= meta.VersionEndOnce
	h.Now += 60_000
	h.Apply()
	return h, second
}

func TestCancelOld_EndsNoJobTwice(t *testing.T) {
	h, second := cancelBoth(t, meta.Version)
	if s := h.Schedule("s"); h.Job(second).State != record.JobSuccess || s.Running != 0 || s.Fired != 1 {
		t.Errorf("the second job is %s, the schedule has %d running and %d fired", h.Job(second).State, s.Running, s.Fired)
	}
}

// At cluster version 4 the job ends twice, and later releases must replay that. Every code path
// that encounters the wrong counters repairs them.
func TestCancelOld_WrongCountersAreRepaired(t *testing.T) {
	upgrade := kernel.FinishUpgrade(meta.Version)
	for name, meet := range map[string]func(*testing.T, *fsmtest.Harness){
		"by the upgrade": func(_ *testing.T, h *fsmtest.Harness) { h.Apply(upgrade) },
		"by retention, which looped for ever": func(_ *testing.T, h *fsmtest.Harness) {
			h.Apply(fsmtest.SetQ(&fsmpb.SetQueue{Queue: "default", Success: &fsmpb.Retention{Bytes: 1}}))
			for range 3 {
				h.Now++
				h.Apply()
			}
			h.Apply(upgrade)
		},
		"when they reach zero after the upgrade": func(t *testing.T, h *fsmtest.Harness) {
			h.Apply(fsmtest.Unschedule("s"), fsmtest.Submit("hides it", fsmtest.Chain(t, 1), `"an input"`))
			h.Apply(upgrade)
			h.Apply(fsmtest.Cancel(fsmtest.JobID("hides it")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, _ := cancelBoth(t, meta.Version4)
			if running := h.Schedule("s").Running; running != 1<<64-1 {
				t.Fatalf("version 4 has changed: the schedule has %d running jobs", running)
			}
			var actions []txn.Action
			h.M.Opts.Logger = slog.New(slog.DiscardHandler)
			h.M.Opts.OnIncident = func(i txn.Incident) { actions = append(actions, i.Action) }
			meet(t, h)
			h.Now += 25 * 3_600_000 // past the stale purge timer from the job's first end
			h.Apply()
			if err := h.M.Check(); err != nil || fmt.Sprint(actions) != "[recounted]" {
				t.Errorf("after %v: %v", actions, err)
			}
			wantSameAfterAnyRestart(t, h)
		})
	}
}
