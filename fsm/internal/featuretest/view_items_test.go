package featuretest

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/view"
)

// The job's status, its task list and Explain all report the same failed items.
func TestView_FailedItemsAreCountedAndListedAlike(t *testing.T) {
	once := dag.Retry{MaxAttempts: 1}
	for name, o := range map[string]dag.Options{
		"settled": {Settled: true, Retry: once}, "tolerated": {Tolerate: 4, Retry: once},
		"one too many": {Tolerate: 2, Retry: once}, "run all": {RunAll: true, Retry: once},
	} {
		t.Run(name, func(t *testing.T) {
			h := fsmtest.NewHarness(t)
			h.Apply(kernel.FinishUpgrade(meta.Version))
			h.Apply(fsmtest.OpenWorker("w", 5, "t"))
			id := fsmtest.JobID("a")
			grants := h.Apply(fsmtest.Submit("a", fsmtest.Build(t, "m", func(b *dag.Builder) {
				b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input(), Options: o}))
			}), `[0,1,2,3,4]`)).Grants
			for _, g := range grants {
				if g.Task.Shard%2 == 0 {
					h.Apply(fsmtest.Failure(g, "boom", false))
				} else {
					h.Apply(fsmtest.Complete(g, "1"))
				}
			}
			if n := h.Job(id).Steps[0].Dead; n != 3 {
				t.Errorf("the status counts %d", n)
			}
			v := h.M.View()
			defer v.Close()
			var after record.TaskRef
			for _, shard := range []uint64{0, 2, 4} {
				page, next, err := v.Tasks(id, "m", record.TaskDead, after, 1)
				if err != nil || len(page) != 1 || page[0].Shard != shard || page[0].Attempts != 1 || page[0].Error.Err.GetMessage() != "boom" {
					t.Errorf("the list has %+v (%v) for item %d", page, err, shard)
				}
				after = next
				if e, err := v.Explain(id, "m", &shard); err != nil || e.State != record.TaskDead {
					t.Errorf("item %d is explained by %+v, %v", shard, e, err)
				}
			}
			if !after.Job.IsZero() {
				t.Errorf("there are more, after %v", after)
			}
		})
	}
}

// Pages of any size add up to the whole list, for a map with finished, running and failed items.
func TestView_PagesOfAttemptsAreTheWholeList(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 9, "t"))
	id := fsmtest.JobID("a")
	grants := h.Apply(fsmtest.Submit("a", fsmtest.Build(t, "m", func(b *dag.Builder) {
		b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input()}))
	}), `[0,1,2,3,4,5,6,7,8]`)).Grants
	for _, g := range grants {
		switch g.Task.Shard % 3 {
		case 0:
			h.Apply(fsmtest.Complete(g, "1"))
		case 1:
			h.Apply(fsmtest.Failure(g, "boom", false))
		}
	}
	v := h.M.View()
	defer v.Close()
	whole, _, err := v.Attempts(id, view.AttemptFilter{Step: "m"}, view.AttemptToken{}, 100)
	if err != nil || len(whole) != 9 {
		t.Fatalf("%+v, %v", whole, err)
	}
	for limit := 1; limit < 10; limit++ {
		var all []view.AttemptView
		for after := (view.AttemptToken{}); ; {
			page, next, err := v.Attempts(id, view.AttemptFilter{Step: "m"}, after, limit)
			if err != nil || len(page) > limit {
				t.Fatalf("%+v, %v", page, err)
			}
			all, after = append(all, page...), next
			if next.Ref.Job.IsZero() {
				break
			}
		}
		if len(all) != len(whole) {
			t.Errorf("pages of %d have %d attempts", limit, len(all))
		}
		for i := range all {
			if all[i].Token() != whole[i].Token() || all[i].Why != whole[i].Why {
				t.Errorf("pages of %d: %+v, want %+v", limit, all[i], whole[i])
			}
		}
	}
	tasks, _, err := v.Tasks(id, "m", 0, record.TaskRef{}, 100)
	if err != nil || len(tasks) != 6 {
		t.Fatalf("%+v, %v", tasks, err)
	}
	for _, task := range tasks {
		if failed := task.Shard%3 == 1; failed != (task.Error != nil) {
			t.Errorf("item %d has the error %v", task.Shard, task.Error)
		}
	}
}
