package bulk_test

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cluster/internal/bulk"
	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestPreview_WarnsOfAKeptEffectUntilTheUpgrade(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsm.FinishUpgrade(8), fsmtest.OpenWorker("w", 1, "charge"))
	saga := fsmtest.Build(t, "pay", func(b *dag.Builder) {
		b.Output(b.Task("charge", dag.Step{Task: "charge", Input: dag.Input(), Undo: &dag.Undo{Task: "refund"}}))
	})
	grant := h.Apply(fsmtest.Submit("a", saga, "1")).Grants[0]
	h.Apply(fsmtest.Failure(grant, "connection reset", false))
	call := func(q *apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error) {
		v := h.M.View()
		defer v.Close()
		return bulk.Preview(h.M, v, h.Job(grant.Task.Job).Namespace, q)
	}
	wantWarning := func(want string) {
		t.Helper()
		got := must(statusview.PreviewJobs(call, "", "CANCEL", grant.Task.Job.String())).Consequences()
		if len(got) != 1 || !got[0].Harmful || !strings.HasPrefix(got[0].Text, want) {
			t.Errorf("the consequences are %v, want only the warning %q", got, want)
		}
	}
	wantWarning("1 job may keep an effect")
	h.Apply(fsm.FinishUpgrade(9))
	wantWarning("1 job will be compensated")
}
