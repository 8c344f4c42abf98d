package kernel_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

func pauseOf(task string, ms int64) *fsmpb.Limit {
	return &fsmpb.Limit{
		Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: task, Kind: fsmpb.LimitKind_LIMIT_KIND_PAUSE, PeriodMs: ms,
	}
}

func wantGrantCount(t *testing.T, h *fsmtest.Harness, want int, cmds ...*fsmpb.Command) {
	t.Helper()
	if got := len(h.Accepted(h.Apply(cmds...)).Grants); got != want {
		t.Fatalf("%d tasks start, want %d", got, want)
	}
}

func wantPauses(t *testing.T, h *fsmtest.Harness, want ...string) {
	t.Helper()
	v := h.M.View()
	defer v.Close()
	all, err := v.PausesAt("default", h.Wall())
	var got []string
	for _, p := range all {
		got = append(got, fmt.Sprintf("%s: %d keys, %d ms", p.Limit.Name, p.Partitions, p.FreeMS-h.Wall()))
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the pauses are %q (%v), want %q", got, err, want)
	}
	if other, _ := v.PausesAt("other", 0); len(other) > 0 {
		t.Errorf("another namespace sees %v", other)
	}
}

func wantReason(t *testing.T, h *fsmtest.Harness, job, want string) {
	t.Helper()
	v := h.M.View()
	defer v.Close()
	e, err := v.Explain(fsmtest.JobID(job), "", nil)
	if err != nil || !strings.Contains(e.Reasons[0].Text, want) {
		t.Errorf("job %s is explained as %+v (%v), want %q", job, e.Reasons, err, want)
	}
}

func TestPause_AReportedRateLimitIsListedAndLifted(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version7), fsmtest.OpenWorker("w", 8, "t"))
	for _, key := range []string{"", "x", "y"} {
		g := h.Apply(fsmtest.Partitioned(t, "first"+key, key, dag.Options{})).Grants[0]
		wantGrantCount(t, h, 0, fsmtest.RateLimited(g, 1<<40), fsmtest.Partitioned(t, "next"+key, key, dag.Options{}))
	}
	lift := fsmtest.DeleteLimitOf(pauseOf("t", 0))
	now := fsmtest.RetryNow(fsmtest.JobID("nextx"))
	h.Refused(lift, refusal.CodeNotFound)
	wantGrantCount(t, h, 0, now)
	wantPauses(t, h, "t: 3 keys, 86400000 ms")

	h.Apply(kernel.FinishUpgrade(meta.Version))
	wantReason(t, h, "nextx", "fanfold job retry-now")
	if r := h.Apply(now); len(r.Grants) != 2 || r.Answers[0].Count != 1 {
		t.Errorf("retry-now starts %d tasks, and counts %d", len(r.Grants), r.Answers[0].Count)
	}
	wantPauses(t, h, "t: 2 keys, 86400000 ms")
	wantGrantCount(t, h, 4, lift)
	wantPauses(t, h)
	h.Refused(lift, refusal.CodeNotFound)
	h.CheckColdReplica()
}

func TestPause_AnOperatorStopsOneTaskOfAQueue(t *testing.T) {
	h := atLatestVersion(t)
	h.Apply(fsmtest.OpenWorker("w", 8, "t", "u"), fsmtest.SetLimitOf(pauseOf("t", 60_000)))
	wantGrantCount(t, h, 0, fsmtest.Partitioned(t, "a", "", dag.Options{}))
	wantGrantCount(t, h, 0, fsmtest.Partitioned(t, "b", "x", dag.Options{}))
	wantGrantCount(t, h, 1, fsmtest.Submit("c", oneTask(t, "u", dag.Options{}), `1`))
	wantReason(t, h, "b", "task t was paused by an operator")

	h.Reopen()
	wantGrantCount(t, h, 0, fsmtest.RetryNow(fsmtest.JobID("a")))
	reported := pauseOf("t", 1)
	reported.PerPartition = true
	h.Refused(fsmtest.DeleteLimitOf(reported), refusal.CodeNotFound)
	for _, bad := range []*fsmpb.Limit{reported, pauseOf("t", 0), pauseOf("t", 1<<62)} {
		h.Refused(fsmtest.SetLimitOf(bad), refusal.CodeInvalid)
	}
	wantGrantCount(t, h, 0, fsmtest.SetLimitOf(pauseOf("t", 1000)))
	wantPauses(t, h, "t: 0 keys, 1000 ms")
	h.Now += 1000
	wantPauses(t, h)
	wantGrantCount(t, h, 2)
	h.CheckColdReplica()
}

func TestLimit_ExplainNamesItsHolder(t *testing.T) {
	h := atLatestVersion(t)
	h.Apply(fsmtest.OpenWorker("w", 8, "t"), fsmtest.SetLimitOf(&fsmpb.Limit{
		Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: "t", Kind: fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, N: 1,
		PerPartition: true,
	}))
	for _, job := range []string{"x1", "y1", "y2"} {
		h.Apply(fsmtest.Partitioned(t, job, job[:1], dag.Options{}))
	}
	holder := "held by job " + fsmtest.JobID("y1").String() + " on worker w"
	wantReason(t, h, "y2", holder)
	stop := drainWorker(1)
	stop.GetDrainSession().Stopped = true
	h.Apply(stop)
	wantReason(t, h, "y2", holder+" (stopped")
}
