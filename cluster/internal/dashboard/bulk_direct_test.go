package dashboard

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/oklog/ulid/v2"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// submitterNode is the API for the role submit: it cancels jobs, but starts no bulk operation.
type submitterNode struct{ node }

func (n *submitterNode) StartBulk(context.Context, *apiv1.StartBulkRequest) (*apiv1.StartBulkResponse, error) {
	return nil, connect.NewError(connect.CodePermissionDenied, errors.New("needs the role operate"))
}

func (n *submitterNode) ListJobs(context.Context, *apiv1.ListJobsRequest) (*apiv1.ListJobsResponse, error) {
	return answer(&apiv1.ListJobsResponse{Jobs: []*apiv1.JobStatus{
		{Id: "later", State: "RUNNING", CreatedMs: 30},
		{Id: "counted", State: "RUNNING", CreatedMs: 10},
		{Id: "finished", State: "SUCCESS", CreatedMs: 10},
	}})
}

func (n *submitterNode) CancelJob(_ context.Context, r *apiv1.CancelJobRequest) (*apiv1.CancelJobResponse, error) {
	n.done = append(n.done, r.GetId())
	return answer(&apiv1.CancelJobResponse{})
}

func TestBulk_WhoMayCancelJobsMayCancelByFilter(t *testing.T) {
	for name, c := range map[string]struct {
		confirmedMS          uint64
		rate, expected, want string
	}{
		"as confirmed":        {confirmedMS: 20, rate: "5000", expected: "1", want: "counted"},
		"more than confirmed": {confirmedMS: 40, rate: "5000", expected: "1"},
		"at a lower rate":     {confirmedMS: 40, rate: "1", expected: "2"},
	} {
		n := new(submitterNode)
		d := &dashboard{api: n}
		_, err := d.applyBulk(t.Context(), url.Values{
			"act": {"cancel"}, "text": {"ann"}, "cutoff": {"77"}, "rate": {c.rate}, "expected": {c.expected},
			"name": {ulid.MustNew(c.confirmedMS, nil).String()},
		})
		if got := strings.Join(n.done, " "); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s: canceled %q with the error %v, want %q", name, got, err, c.want)
		}
	}
}
