package featuretest

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/view"
)

func numbers(n int) string {
	list := make([]int, n)
	for i := range list {
		list[i] = i
	}
	return strings.ReplaceAll(fmt.Sprint(list), " ", ",")
}

func startTraced(t *testing.T, slots uint32, input string, build func(b *dag.Builder)) (*fsmtest.Harness, *txn.Result) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	h.Apply(fsmtest.OpenWorker("w", slots, "t", "sum"))
	return h, h.Apply(fsmtest.Submit("a", fsmtest.Build(t, "a", build), input))
}

func trace(t *testing.T, h *fsmtest.Harness) []view.StepTrace {
	t.Helper()
	v := h.M.View()
	defer v.Close()
	steps, err := v.Trace(fsmtest.JobID("a"))
	if err != nil {
		t.Fatal(err)
	}
	return steps
}

// After a job has finished, each of its tasks still has the input that its worker received, and the
// result that it returned.
func TestTrace_ValuesAreThoseThatWorkersSaw(t *testing.T) {
	h, r := startTraced(t, 7, numbers(23), func(b *dag.Builder) {
		list := b.Task("list", dag.Step{Task: "t", Input: dag.Input()})
		chunks := b.Map("chunks", dag.Step{Task: "t", Input: dag.Chunk(list, 2)})
		items := b.Map("items", dag.Step{Task: "t", Input: dag.Flatten(chunks)})
		b.Fold("stored", dag.Step{Task: "sum", Input: list, Options: dag.Options{FanIn: 3}})
		b.Output(b.Fold("streamed", dag.Step{Task: "sum", Input: items, Options: dag.Options{FanIn: 3}}))
	})
	inputs, results := map[record.TaskRef]string{}, map[record.TaskRef]string{}
	h.Run(t, r, func(g txn.Grant, in string) *fsmpb.Command {
		c := fsmtest.Work(g, in)
		inputs[g.Task], results[g.Task] = in, string(c.GetCompleteTask().GetResult().GetInline())
		return c
	})
	v := h.M.View()
	defer v.Close()
	proceed := func() error { return nil }
	for ref, want := range inputs {
		var in, out strings.Builder
		err := v.ItemResult(&out, ref)
		if ref.Step == 0 {
			err = errors.Join(err, v.StepInput(&in, ref.Job, ref.Step))
		} else {
			err = errors.Join(err, v.ItemInput(&in, ref, proceed))
		}
		if err != nil || in.String() != want || out.String() != results[ref] {
			t.Errorf("%v: %s gave %s, want %s and %s (%v)", ref, &in, &out, want, results[ref], err)
		}
	}
	if len(inputs) != 1+12+23+2*12 {
		t.Errorf("%d tasks ran", len(inputs))
	}
	item := record.TaskRef{Job: fsmtest.JobID("a"), Step: 1, Shard: 12}
	if err := v.ItemInput(io.Discard, item, proceed); !errors.Is(err, job.ErrNotFound) {
		t.Errorf("an item beyond the end: %v", err)
	}
	item.Shard = 11
	if err := v.ItemInput(io.Discard, item, func() error { return io.EOF }); !errors.Is(err, io.EOF) {
		t.Errorf("the search does not stop: %v", err)
	}
}

func TestTrace_AMapEndsWithItsSlowestItem(t *testing.T) {
	h, r := startTraced(t, 3, numbers(3), func(b *dag.Builder) { b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input()})) })
	began := h.Wall()
	for _, item := range []int{2, 0, 1} {
		h.Now += 100
		h.Apply(fsmtest.Complete(r.Grants[item], "1"))
	}
	if m := trace(t, h)[0]; m.BeganMS != began || m.EndedMS != began+300 || m.Sampled {
		t.Errorf("%+v, want it to begin at %d", m, began)
	}
}

func TestTrace_PrefersChildrenThatFailedOrStillRun(t *testing.T) {
	child := fsmtest.Build(t, "child", func(b *dag.Builder) {
		b.Output(b.Task("work", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Retry: dag.Retry{MaxAttempts: 1}}}))
	})
	h, r := startTraced(t, 40, numbers(30), func(b *dag.Builder) {
		b.Output(b.Jobs("each", child, dag.Step{Input: dag.Input(), Options: dag.Options{Tolerate: 1}}))
	})
	h.Now++
	for _, g := range slices.Concat(r.Grants, h.Apply().Grants) {
		switch h.Input(g) {
		case "20":
			h.Apply(fsmtest.Failure(g, "boom", false))
		case "25":
		default:
			h.Apply(fsmtest.Complete(g, "1"))
		}
	}
	each := trace(t, h)[0]
	var items []uint64
	for _, c := range each.Children {
		if items = append(items, c.Item-1); h.Job(c.ID).PartItem != c.Item {
			t.Errorf("job %s is not item %d", c.ID, c.Item)
		}
	}
	if !slices.Equal(items, []uint64{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 20, 25}) || each.ChildCount != 30 {
		t.Errorf("items %v of %d", items, each.ChildCount)
	}
}
