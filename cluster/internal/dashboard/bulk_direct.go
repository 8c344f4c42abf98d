package dashboard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// bulkConcurrency is how many API calls of an action on several jobs run at once.
	bulkConcurrency = 32
	// maxDirectJobs is how many jobs one form changes without a bulk operation.
	maxDirectJobs = 10_000
	// defaultBulkRate is the number of jobs per second that the confirmation page proposes.
	defaultBulkRate = 5000
)

// applyDirectly applies an action to the jobs of a filter with one call for each, which the API
// authorizes by itself. It serves users who may change jobs but not start a bulk operation: the
// role submit may cancel, and a token that is scoped to queues need not name one. expected is the
// number of jobs that the user has confirmed, or 0.
func (d *dashboard) applyDirectly(ctx context.Context, b bulkAction, form url.Values, rate, expected uint64) error {
	// The form's cutoff is on the cluster's own clock, so the time comes from the operation's ID.
	confirmation, err := ulid.ParseStrict(form.Get("name"))
	if err != nil {
		return errPageExpired
	}
	f := filterOf(form)
	ids, more, err := d.affectedJobs(ctx, b, f, int64(confirmation.Time()))
	switch found := uint64(len(ids)); {
	case err != nil:
		return err
	case rate < min(found, defaultBulkRate):
		return errors.New("you may not start a bulk operation, which a lower rate needs: leave the rate unchanged")
	case f.Text+f.Queue+f.Task != "" && expected > 0 && found > expected:
		// A list finds the text customer=42 in customer=420, and jobs that have passed a queue or task.
		// The count has left those out.
		return fmt.Errorf("the search finds %d jobs, but you have confirmed %d: narrow it", found, expected)
	}
	// The page has previewed a bulk operation, which spares compensations. These calls do not.
	_, abandoned := d.previewJobs(ctx, b, f.Namespace, ids...).Count(statusview.Abandoned, false)
	if abandoned > 0 && !slices.Contains(form["accept"], statusview.Abandoned) {
		return errors.New("nothing was changed, because compensations would be abandoned: " +
			"narrow the filter, or select the jobs in the list")
	}
	if err := d.each(ctx, b, f.Namespace, ids); err != nil || !more {
		return err
	}
	return fmt.Errorf("the action was applied to %d jobs, and more may match: repeat it for the rest", len(ids))
}

// affectedJobs lists the jobs of a filter that existed at a time, and to which an action applies.
func (d *dashboard) affectedJobs(
	ctx context.Context, b bulkAction, f filter, atMS int64,
) (ids []string, more bool, err error) {
	// No partial pages: a repeated action starts at the newest job, and would never reach old ones.
	q, err := f.request()
	if err != nil {
		return nil, false, err
	}
	var page jobList
	for began := time.Now(); len(ids) < maxDirectJobs && time.Since(began) < bulkCountTimeout; {
		q.PageToken = page.Next
		page, err = d.list(ctx, q, maxDirectJobs-len(ids), listTimeout)
		if err != nil {
			return nil, false, err
		}
		for _, j := range page.Jobs {
			if j.GetCreatedMs() <= atMS && d.applies(ctx, b, j) {
				ids = append(ids, j.GetId())
			}
		}
		if page.Next == "" {
			break
		}
	}
	return ids, page.Next != "", nil
}

// applies reports whether an action on many jobs includes one. The calls for single jobs would also
// retry a replaced one.
func (d *dashboard) applies(ctx context.Context, b bulkAction, j *apiv1.JobStatus) bool {
	return b.appliesTo(j) && (b.action != "RETRY" || !d.replaced(ctx, j))
}

// each runs an action on jobs, and reports how many it failed for.
func (d *dashboard) each(ctx context.Context, b bulkAction, namespace string, ids []string) error {
	var wg sync.WaitGroup
	var mu sync.Mutex
	var failures []failure
	slots := make(chan struct{}, bulkConcurrency)
	for _, group := range d.inOrder(ctx, b, namespace, ids) {
		for _, id := range group {
			slots <- struct{}{}
			wg.Go(func() {
				defer func() { <-slots }()
				form := url.Values{"name": {id}, "namespace": {namespace}}
				maps.Copy(form, b.answers)
				if _, err := actions[b.each].run(d, ctx, form); err != nil {
					mu.Lock()
					defer mu.Unlock()
					failures = append(failures, failure{job: id, err: err})
				}
			})
		}
		wg.Wait()
	}
	if b.action == "RETRY" {
		failures = slices.DeleteFunc(failures, func(f failure) bool { return d.runsAnyway(ctx, namespace, f) })
	}
	if len(failures) > 0 {
		return fmt.Errorf("the action succeeded for only %d of %d jobs: %s",
			len(ids)-len(failures), len(ids), errorText(failures[0].err))
	}
	return nil
}

// failure is the error of an action on one job.
type failure struct {
	job string
	err error
}

// runsAnyway reports whether a job whose retry was rejected is running or has succeeded, as when
// the retry of its parent has resumed it.
func (d *dashboard) runsAnyway(ctx context.Context, namespace string, f failure) bool {
	if connect.CodeOf(f.err) == connect.CodePermissionDenied {
		return false
	}
	j, err := d.getJob(ctx, f.job, namespace)
	return err == nil && (j.GetState() == "RUNNING" || j.GetState() == "SUCCESS")
}
