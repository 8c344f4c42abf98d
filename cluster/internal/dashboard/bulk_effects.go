package dashboard

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

var errCountTimeout = errors.New("there are too many jobs to count")

// previewCall returns a call that fails with errCountTimeout once a page has no more time for it.
func (d *dashboard) previewCall(ctx context.Context) statusview.PreviewCall {
	return callWithin(ctx, bulkCountTimeout, d.api.PreviewBulk)
}

func callWithin[Q, R any](
	ctx context.Context, limit time.Duration,
	method func(context.Context, *Q) (*R, error),
) func(*Q) (*R, error) {
	began := time.Now()
	return func(q *Q) (*R, error) {
		if time.Since(began) >= limit {
			return nil, errCountTimeout
		}
		return call(ctx, method, q)
	}
}

// listedActions has the buttons that cancel jobs which no filter selects.
var listedActions = map[string]struct {
	button  string
	preview func(l statusview.Lister, namespace, name string) (*statusview.Preview, error)
}{
	"queue.purge":  {"Clear queue", statusview.Lister.PreviewPurge},
	"batch.cancel": {"Cancel batch", statusview.Lister.PreviewBatch},
}

// previewListed previews one of listedActions. If that fails, its consequences say so.
func (d *dashboard) previewListed(ctx context.Context, form url.Values) *statusview.Preview {
	const listTimeout = bulkCountTimeout / 2 // leaves time to examine the jobs
	p, _ := listedActions[form.Get("do")].preview(statusview.Lister{
		Jobs:      callWithin(ctx, listTimeout, d.api.ListJobs),
		Queues:    callWithin(ctx, listTimeout, d.api.ListQueues),
		BatchJobs: callWithin(ctx, listTimeout, d.api.ListBatchJobs),
		Preview:   d.previewCall(ctx),
	}, form.Get("namespace"), form.Get("name"))
	return p
}

type consequencesView struct {
	*statusview.Preview
	Do, Name, Button, Back string
}

// consequences shows the confirmation for one of listedActions.
func (d *dashboard) consequences(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	action, ok := listedActions[q.Get("do")]
	if !ok || q.Get("name") == "" {
		return nil, notFound("unknown action")
	}
	return &consequencesView{
		Preview: d.previewListed(ctx, q), Do: q.Get("do"), Name: q.Get("name"), Button: action.button,
		Back: d.back(q.Get("back")),
	}, nil
}

// previewJobs previews an action on some jobs. If that fails, its consequences say so.
func (d *dashboard) previewJobs(ctx context.Context, b bulkAction, namespace string, ids ...string) *statusview.Preview {
	preview := d.previewCall(ctx)
	p, _ := statusview.PreviewJobs(func(q *apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error) {
		q.Operation.Answers = answersOf(b.answers)
		return preview(q)
	}, namespace, b.action, ids...)
	return p
}

// confirmedActions maps the buttons of one job to their bulk actions.
var confirmedActions = map[string]string{
	"job.cancel": "cancel", "job.pause": "pause", "job.resume": "resume", "job.delete": "delete",
}

// confirmationFor returns the page that asks for the consequences of a button, or "" if the
// form has accepted all that there are now.
func (d *dashboard) confirmationFor(ctx context.Context, form url.Values) (page string) {
	f := filter{Namespace: form.Get("namespace")}
	var p *statusview.Preview
	switch do := confirmedActions[form.Get("do")]; {
	case do != "":
		p = d.previewJobs(ctx, bulks[do], f.Namespace, form.Get("name"))
		page = f.Address("bulk", "do", do, "selected", "1", "job", form.Get("name"), "back", form.Get("back"))
	case listedActions[form.Get("do")].preview != nil:
		p = d.previewListed(ctx, form)
		page = f.Address("consequences", "do", form.Get("do"), "name", form.Get("name"), "back", form.Get("back"))
	default:
		return ""
	}
	if checkAccepted(p, form) != nil {
		return page
	}
	return ""
}

// checkAccepted rejects a form that has not accepted each kind of harmful consequence in a fresh
// preview. Jobs move on while the user reads. Numbers may differ, or a busy queue could never be
// cleared.
func checkAccepted(p *statusview.Preview, form url.Values) error {
	for _, c := range p.Consequences() {
		if c.Harmful && !slices.Contains(form["accept"], c.Kind) {
			return fmt.Errorf("nothing was changed, because you have not accepted that %s. Go back to review it",
				c.Text)
		}
	}
	return nil
}

// checkConfirmed is checkAccepted for the page of a bulk action, which also shows warnings.
func checkConfirmed(p *statusview.Preview, form url.Values) error {
	if p.Warned > 0 && !form.Has("warned") {
		return fmt.Errorf("nothing was changed, because there is a new warning for %s. Go back to review it", p.Warning)
	}
	return checkAccepted(p, form)
}

// inOrder divides jobs into groups that must be changed one after the other. The holder of a key is
// canceled after the jobs that would otherwise get it, and holders go newest first, because one may
// wait for another.
func (d *dashboard) inOrder(ctx context.Context, b bulkAction, namespace string, ids []string) [][]string {
	if b.action != "CANCEL" || len(ids) < 2 {
		return [][]string{ids}
	}
	holders := d.previewJobs(ctx, b, namespace, ids...).KeyHolders
	slices.Sort(holders)
	others := slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		_, holds := slices.BinarySearch(holders, id)
		return holds
	})
	slices.Reverse(holders)
	return slices.AppendSeq([][]string{others}, slices.Chunk(holders, 1))
}
