package dashboard

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// familyNode has jobs whose cancellation may fail a parent.
type familyNode struct{ submitterNode }

func (*familyNode) PreviewBulk(context.Context, *apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error) {
	return answer(&apiv1.PreviewBulkResponse{Effects: &apiv1.BulkEffects{
		Effects:    []*apiv1.BulkEffect{{Kind: statusview.ParentFails, Count: &apiv1.BulkCount{Jobs: 1}}},
		KeyHolders: []string{"holder"},
	}})
}

func TestBulk_AsksForEachConsequence(t *testing.T) {
	n := new(familyNode)
	d := &dashboard{api: n}
	button := url.Values{"do": {"job.cancel"}, "name": {"j"}}
	if page := d.confirmationFor(t.Context(), button); page != "bulk?do=cancel&job=j&selected=1" {
		t.Errorf("the button leads to %q", page)
	}
	form := url.Values{"act": {"cancel"}, "job": {"holder", "waiter"}}
	if _, err := d.applyBulk(t.Context(), form); err == nil || n.done != nil {
		t.Errorf("without consent, it has canceled %v", n.done)
	}
	form.Set("accept", statusview.ParentFails)
	if _, err := d.applyBulk(t.Context(), form); err != nil || strings.Join(n.done, " ") != "waiter holder" {
		t.Errorf("it has canceled %v: %v", n.done, err)
	}
}

func TestBatchCancel_AsksForEachConsequence(t *testing.T) {
	d := &dashboard{api: new(familyNode)}
	sent := url.Values{"do": {"batch.cancel"}, "name": {"b"}}
	acts := func() bool {
		f := d.newForm(sent)
		f.r = new(http.Request)
		if _, err := f.open(t.Context()); err != nil {
			t.Fatal(err)
		}
		return f.submit(t.Context(), func(context.Context) error { return nil })
	}
	for _, kind := range []string{statusview.Compensated, statusview.ParentFails} {
		if acts() {
			t.Errorf("%v is enough", sent)
		}
		sent.Set("accept:"+kind, "true")
	}
	if !acts() {
		t.Error("consent is not enough")
	}
}

// changedNode answers previews with what has become of the jobs since the page was shown.
type changedNode struct {
	submitterNode
	byFilter, byID *apiv1.PreviewBulkResponse
}

func (n *changedNode) PreviewBulk(_ context.Context, r *apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error) {
	if len(r.GetJobs()) > 0 {
		return answer(n.byID)
	}
	return answer(n.byFilter)
}

func TestBulk_DoesNothingIfThereIsANewKindOfConsequence(t *testing.T) {
	effect := func(kind string, ifParentFails bool) *apiv1.PreviewBulkResponse {
		e := &apiv1.BulkEffect{Kind: kind, IfParentFails: ifParentFails, Count: &apiv1.BulkCount{Jobs: 40}}
		return &apiv1.PreviewBulkResponse{Effects: &apiv1.BulkEffects{Effects: []*apiv1.BulkEffect{e}}}
	}
	accepted := effect(statusview.Compensated, false)
	for name, c := range map[string]struct {
		byFilter, byID *apiv1.PreviewBulkResponse
		acts           bool
	}{
		"the same kind":    {byFilter: accepted, acts: true},
		"another kind":     {byFilter: effect(statusview.ParentFails, false)},
		"through a parent": {byFilter: effect(statusview.Compensated, true)},
		"an estimate":      {byFilter: &apiv1.PreviewBulkResponse{Effects: &apiv1.BulkEffects{Estimate: true}}},
		"unknown":          {byFilter: new(apiv1.PreviewBulkResponse)},
		"a warning":        {byFilter: &apiv1.PreviewBulkResponse{Effects: accepted.Effects, Warned: 1}},
		"in single calls":  {byFilter: accepted, byID: effect(statusview.Abandoned, false)},
	} {
		for _, selected := range [][]string{nil, {"counted"}} {
			n := &changedNode{byFilter: c.byFilter, byID: cmp.Or(c.byID, c.byFilter)}
			d := &dashboard{api: n}
			_, err := d.applyBulk(t.Context(), url.Values{
				"act": {"cancel"}, "text": {"ann"}, "cutoff": {"77"}, "rate": {"5000"}, "job": selected,
				"name": {ulid.MustNew(20, nil).String()}, "accept": {statusview.Compensated},
			})
			if (len(n.done) > 0) != c.acts || (err == nil) != c.acts {
				t.Errorf("%s, with the rows %v: it has canceled %v: %v", name, selected, n.done, err)
			}
		}
	}
}

// parentNode retries only "parent", which resumes "resumed", but not "tolerated".
type parentNode struct{ submitterNode }

func (*parentNode) RetryJob(_ context.Context, r *apiv1.RetryJobRequest) (*apiv1.RetryJobResponse, error) {
	if r.GetId() != "parent" {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errors.New("rejected"))
	}
	return answer(new(apiv1.RetryJobResponse))
}

func (*parentNode) GetJob(_ context.Context, r *apiv1.GetJobRequest) (*apiv1.GetJobResponse, error) {
	states := map[string]string{"parent": "RUNNING", "resumed": "RUNNING", "tolerated": "FAILURE"}
	return answer(&apiv1.GetJobResponse{Job: &apiv1.JobStatus{State: states[r.GetId()]}})
}

func TestBulk_ReportsOnlyTheChildrenThatDoNotRunAgain(t *testing.T) {
	d := &dashboard{api: new(parentNode)}
	if err := d.each(t.Context(), bulks["retry"], "", []string{"parent", "resumed"}); err != nil {
		t.Error(err)
	}
	err := d.each(t.Context(), bulks["retry"], "", []string{"parent", "resumed", "tolerated"})
	if err == nil || !strings.Contains(err.Error(), "only 2 of 3") {
		t.Errorf("with a tolerated child: %v", err)
	}
}
