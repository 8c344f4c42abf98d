package bulk_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/bulk"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// one returns the ID of a job of a workflow.
func (s *site) one(workflow string) string {
	return slices.Sorted(maps.Keys(s.list(&filter{Workflow: workflow})))[0]
}

func (s *site) wantRefunds(l *ledger, want int) {
	s.t.Helper()
	if _, refunds := l.take(); len(refunds) != want {
		s.t.Errorf("got %d refunds, want %d", len(refunds), want)
	}
}

func (s *site) wantForceAsked(err error) {
	s.t.Helper()
	if !errors.Is(err, sdk.ErrConflict) || !strings.Contains(err.Error(), "--force") {
		s.t.Errorf("got %v, want a conflict that names --force", err)
	}
}

func TestRetry_SkipsAndListsJobsThatNeedAnAnswer(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		l := s.startLedger()
		s.submit(2, chain("order", charge, call("work", ""), call("die", "")), "")
		s.submit(1, chain("plain", call("die", "")), "")
		l.take()
		retry := op("RETRY", nil)
		s.apply(retry, 1, 2)
		if ran, _ := l.take(); len(ran) != 1 {
			t.Errorf("%d tasks ran, want only that of the plain job", len(ran))
		}
		listed := must(s.previewCall(&apiv1.PreviewBulkRequest{Operation: retry})).GetRejections()
		if len(listed) != 2 || !strings.Contains(listed[0], "--repeat s1") {
			t.Errorf("got the list %q, want both orders with their answers", listed)
		}
		retry.Answers = &apiv1.Answers{Repeat: []string{"s1"}}
		s.apply(retry, 3, 0)
	})
}

func TestRetry_IsCheckedByTheLeaderUntilTheUpgrade(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsm.FinishUpgrade(11), fsmtest.OpenWorker("w", 1, "wire"))
	transfer := fsmtest.Build(t, "transfer", func(b *dag.Builder) {
		b.Output(b.Task("wire", dag.Step{Task: "wire", Input: dag.Input(), Options: dag.Options{AtMostOnce: true}}))
	})
	grant := h.Apply(fsmtest.Submit("a", transfer, "1")).Grants[0]
	h.Apply(fsmtest.Failure(grant, "connection reset", false))
	proposes := func(operation *apiv1.BulkOperation) *fsmpb.BulkJob {
		id := must(fsm.ParseJobID(sdk.NewJobID()))
		request := &apiv1.StartBulkRequest{Operation: operation}
		start := must(bulk.Command(h.M, id, h.Job(grant.Task.Job).Namespace, request))
		h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_StartRedrive{StartRedrive: start}})
		v := h.M.View()
		defer v.Close()
		all := must(v.Bulks())
		started := all[slices.IndexFunc(all, func(b fsm.BulkView) bool { return b.ID == id })]
		return must(bulk.NextBatch(h.M, started)).GetJobs()[0]
	}
	retry := op("RETRY", nil)
	if got := proposes(retry).GetRejection(); !strings.Contains(got, "could repeat") {
		t.Errorf("got the rejection %q, want a question", got)
	}
	retry.Answers = &apiv1.Answers{Repeat: []string{"wire"}}
	if got := proposes(retry).GetRejection(); got != "" {
		t.Errorf("after the answer, got the rejection %q", got)
	}
}

func TestRetry_TakesEachTopLevelJobOnce(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		l := s.startLedger()
		inner := chain("inner", call("die", ""))
		s.submit(2, chain("outer", charge, children(1, chain("middle", children(3, inner, "")), "")), "")
		s.submit(1, chain("other", call("die", "")), "")
		l.take()
		retry := op("RETRY", &filter{Workflow: "inner"})
		retry.TopLevel = true
		retry.Answers = &apiv1.Answers{Repeat: []string{"*"}}
		if got := s.preview(retry); got["outer"] != 2 {
			t.Errorf("the preview is %v, want 2 jobs of outer", got)
		}
		s.apply(retry, 2, 0)
		s.wantRefunds(l, 2)
	})
}

func TestCancel_CompensatesOtherJobsOnlyByForce(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		l := s.startLedger()
		receipt := chain("receipt", call("stall", ""))
		billing := chain("billing", children(3, chain("invoice", charge), ""), children(1, receipt, ""))
		s.submit(3, billing, "")
		s.submit(1, chain("plain", children(2, chain("part", call("stall", "")), "")), "")
		l.take()
		s.wantForceAsked(s.Client().Cancel(t.Context(), s.one("receipt"), ""))
		s.wantRefunds(l, 0)
		cancel := op("CANCEL", &filter{Workflow: "receipt"})
		s.apply(cancel, 0, 3)
		s.wantRefunds(l, 0)
		if err := s.Client().Cancel(t.Context(), s.one("part"), ""); err != nil {
			t.Errorf("a family without effects: %v", err)
		}

		must(s.api.CancelJob(t.Context(), &apiv1.CancelJobRequest{Id: s.one("receipt"), Force: true}))
		s.wantRefunds(l, 3)
		cancel.Force = true
		s.apply(cancel, 2, 0)
		s.wantRefunds(l, 6)

		s.submit(1, billing, "")
		l.take()
		s.apply(op("CANCEL", nil), 1, 0)
		s.wantRefunds(l, 3)
	})
}

func TestCompensation_IsAbandonedOnlyByForce(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		l := s.startLedger()
		s.submit(3, chain("stuck", strings.Replace(charge, "refund", "die", 1), call("die", "")), "")
		s.submit(1, chain("slow", strings.Replace(charge, "refund", "stall", 1), call("die", "")), "")
		l.take()
		s.wantForceAsked(s.Client().Cancel(t.Context(), s.one("slow.undo"), ""))
		s.wantForceAsked(s.Client().Purge(t.Context(), s.one("stuck.undo")))
		s.wantForceAsked(s.Client().DiscardJob(t.Context(), s.one("stuck.undo"), "old"))
		purge := op("DELETE", &filter{Workflow: "stuck.undo"})
		s.apply(purge, 0, 3)
		must(s.api.PurgeJob(t.Context(), &apiv1.PurgeJobRequest{Id: s.one("stuck.undo"), Force: true}))
		purge.Force = true
		s.apply(purge, 2, 0)
	})
}

func TestResume_IncludesChildrenButLiftsBreakpointsOnlyByForce(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		l := s.startLedger()
		parcel := chain("parcel", call("work", `"delay_ms":60000`), call("stall", ""))
		s.submit(1, chain("order", children(2, parcel, "")), "")
		l.take()
		if err := s.Client().PauseBefore(t.Context(), s.one("parcel"), "s1", "fraud check"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		orders := &filter{Workflow: "order"}
		s.slowly(op("PAUSE", orders))
		s.wantJobs("PAUSED", 3)
		resume := op("RESUME", orders)
		s.wantPreview(resume, counts{"order": 1, "REACHED parcel": 1})
		if status := s.slowly(resume); status.GetRejected() != 1 {
			t.Errorf("got %v, want 1 rejection", status)
		}
		s.wantJobs("PAUSED", 1)
		s.apply(op("RESUME", &filter{Workflow: "parcel"}), 0, 1)
		resume.Force = true
		s.wantPreview(resume, counts{"REACHED parcel": 1, "BREAKPOINT parcel": 1})
		s.slowly(resume)
		s.wantJobs("PAUSED", 0)
	})
}

func TestBulk_SelectsByTheCurrentStep(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		l := s.startLedger()
		s.submit(1, chain("passed", charge, call("stall", "")), "")
		s.submit(1, chain("ahead", call("stall", ""), call("work", "")), "")
		s.submit(1, chain("failed", call("work", ""), call("die", "")), "")
		s.submit(1, chain("single", call("work", "")), "")
		l.take()
		s.wantPreview(op("CANCEL", &filter{Task: "work"}), counts{})
		s.wantPreview(op("PAUSE", &filter{Task: "stall"}), counts{"passed": 1, "ahead": 1})
		s.wantPreview(op("RETRY", &filter{Task: "work"}), counts{})
		s.wantPreview(op("RETRY", &filter{Task: "die"}), counts{"failed": 1})
		s.wantPreview(op("DELETE", &filter{Task: "work"}), counts{"single": 1})
	})
}
