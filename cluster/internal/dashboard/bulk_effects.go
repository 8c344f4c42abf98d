package dashboard

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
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

// cancelListed returns the form that cancels the jobs of a queue or a batch, which no filter selects.
func cancelListed(a action, title, button string,
	preview func(l statusview.Lister, namespace, name string) (*statusview.Preview, error),
) action {
	return edit(a.request, func(ctx context.Context, f *form) (saver, error) {
		const listTimeout = bulkCountTimeout / 2 // leaves time to examine the jobs
		p, _ := preview(statusview.Lister{       // if that fails, its consequences say so
			Jobs:      callWithin(ctx, listTimeout, f.api.ListJobs),
			Queues:    callWithin(ctx, listTimeout, f.api.ListQueues),
			BatchJobs: callWithin(ctx, listTimeout, f.api.ListBatchJobs),
			Preview:   f.previewCall(ctx),
		}, f.namespace, f.name)
		f.Notes = []string{"At least " + humanize.Plural(p.Jobs, "job") + " will be canceled in " + f.name +
			", and any that arrive before you confirm. This cannot be undone."}
		for _, c := range p.Consequences() {
			if c.Harmful {
				bind(f, "accept:"+c.Kind, "I accept that "+c.Text+".", new(bool), checkbox).Required = true
			} else {
				f.Notes = append(f.Notes, "Note that "+c.Text+".")
			}
		}
		return func(ctx context.Context) error {
			_, err := a.run(f.dashboard, ctx, f.sent)
			return err
		}, nil
	}, title, button)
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
	f, do, id := filter{Namespace: form.Get("namespace")}, confirmedActions[form.Get("do")], form.Get("name")
	if do == "" || checkAccepted(d.previewJobs(ctx, bulks[do], f.Namespace, id), form) == nil {
		return ""
	}
	return f.Address("bulk", "do", do, "selected", "1", "job", id, "back", form.Get("back"))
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
