package kernel_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

func workerOf(name, version string) *fsmpb.Command {
	c := fsmtest.OpenWorker(name, 9, "t", "sum")
	c.GetOpenSession().Version = version
	return c
}

func submitTo(t *testing.T, name, version string, g *dag.Graph) *fsmpb.Command {
	c := fsmtest.Submit(name, g, `[1,2]`)
	options, err := proto.Marshal(&fsmpb.JobOptions{Priority: 3, Version: version})
	if err != nil {
		t.Fatal(err)
	}
	c.GetSubmitJob().Options = options
	return c
}

func TestBindJob_OnlyWorkersOfTheVersionGetTasks(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), workerOf("plain", ""), workerOf("new", "v2"))
	chain, list, job := fsmtest.Chain(t, 2), fsmtest.MapFold(t, 2, dag.Options{}), fsmtest.JobID("chain")
	r := h.Apply(submitTo(t, "chain", "v1", chain), submitTo(t, "list", "v1", list), submitTo(t, "free", "", chain))
	if got := granted(r); got != "chain/a0" && got != "chain/"+chain.Steps[0].Name {
		t.Fatalf("began %s", got)
	}
	v := h.M.View()
	why, err := v.Explain(job, "", nil)
	_ = v.Close()
	if err != nil || !strings.Contains(why.Reasons[0].Text, "pinned to version v1; workers on other versions: new, plain") {
		t.Errorf("explained: %+v, %v", why.Reasons, err)
	}
	h.Reopen()
	r = h.Apply(workerOf("old", "v1"))
	if len(r.Grants) != 3 {
		t.Fatalf("the old version began %s", granted(r))
	}
	first := r.Grants[0]
	r = h.Apply(fsmtest.Bind(job, "v2"), fsmtest.Complete(first, `1`))
	if len(r.Grants) != 1 || r.Grants[0].Session == first.Session {
		t.Errorf("after the job was bound to another version, %+v", r.Grants)
	}
	if j := h.Job(job); j.Version != "v2" || j.State != record.JobRunning {
		t.Errorf("%+v", j)
	}
	h.Refused(fsmtest.Bind(fsmtest.JobID("none"), "v1"), refusal.CodeNotFound)
	h.Replay(100)
}

// The record that gives a pinned version its number is deleted when no job is pinned to it.
func TestBindJob_NumbersAreGivenAgain(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	g := fsmtest.Chain(t, 1)
	for i := range 5 {
		name, version := fmt.Sprint("j", i), fmt.Sprint("v", i)
		h.Apply(submitTo(t, name, version, g), workerOf(name, version))
		if i%2 == 0 {
			h.Apply(fsmtest.Cancel(fsmtest.JobID(name)))
			continue
		}
		h.Apply(fsmtest.Cancel(fsmtest.JobID(name)), fsmtest.Retry(fsmtest.JobID(name)), fsmtest.Bind(fsmtest.JobID(name), ""))
	}
	stored := 0
	h.M.Disk.Scan([]byte{record.TagBound}, []byte{record.TagBound + 1}, func(k, _ []byte) bool { stored++; return true })
	if stored != 0 {
		t.Errorf("%d versions are stored, and no job is bound", stored)
	}
	h.Replay(100)
}

// BoundTo must check its deadline while it skips finished jobs, of which many may lie between two
// matches.
func TestView_BoundToStopsInTime(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	chain := fsmtest.Chain(t, 1)
	h.Apply(submitTo(t, "job 0", "v1", chain))
	h.M.Opts.CheckInvariants = false // too slow for so many jobs; checked once below
	for i := range 600 {
		name := fmt.Sprint("ended ", i)
		h.Apply(submitTo(t, name, "", chain), fsmtest.Cancel(fsmtest.JobID(name)))
	}
	if err := h.M.Check(); err != nil {
		t.Fatal(err)
	}
	v := h.M.View()
	defer v.Close()
	var found []record.JobID
	pages := 0
	for next := (record.JobID{}); pages == 0 || !next.IsZero(); pages++ {
		var ids []record.JobID
		var err error
		if ids, next, err = v.BoundTo("default", "", "v1", next, 10, func() bool { return true }); err != nil {
			t.Fatal(err)
		}
		found = append(found, ids...)
	}
	if len(found) != 1 || pages != 3 {
		t.Errorf("%d jobs on %d pages", len(found), pages)
	}
}
