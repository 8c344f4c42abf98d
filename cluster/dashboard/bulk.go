package dashboard

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// maxBulkJobs is how many jobs one bulk action affects. Repeating the action handles the rest.
	maxBulkJobs = 10_000
	// bulkConcurrency is how many API calls of a bulk action run at once.
	bulkConcurrency = 32
	bulkListTimeout = 3 * time.Second
)

// bulkAction is an action on many jobs, with a description of its effect and the states to which it
// applies.
type bulkAction struct {
	Button, Becomes string
	States          []string
	each            action
}

func (b bulkAction) appliesTo(j *apiv1.JobStatus) bool {
	return slices.Contains(b.States, j.GetState()) || slices.Contains(b.States, j.GetActivity().GetState())
}

var (
	running   = []string{"RUNNING", "PENDING", "THROTTLED", "STARTED", "RETRY", "SCHEDULED", "WAITING"}
	bulkOrder = []string{"now", "pause", "resume", "cancel", "retry", "delete"}
	bulks     = map[string]bulkAction{
		"now":    {"Retry now", "retried without waiting for the rest of the backoff.", []string{"RETRY"}, actions["job.now"]},
		"pause":  {"Pause", "paused. Running tasks finish, and no new tasks start.", running, actions["job.pause"]},
		"resume": {"Resume", "resumed.", []string{"PAUSED"}, actions["job.resume"]},
		"cancel": {"Cancel", "canceled. Waiting tasks will not start. This cannot be undone.", append(slices.Clip(running), "PAUSED"), actions["job.cancel"]},
		"retry":  {"Retry", "retried from the failed steps.", []string{"FAILURE", "CANCELED"}, actions["job.retry"]},
		"delete": {
			"Delete", "deleted, with all inputs, results and logs. This cannot be undone.",
			[]string{"SUCCESS", "FAILURE", "CANCELED"}, actions["job.delete"],
		},
	}
)

type bulkView struct {
	filter
	Do, Button, Becomes string
	Jobs                uint64
	Newest              string // jobs submitted after this one are not affected
	Partial             bool   // more jobs match

	Selection bool     // the action is for the selected rows, not the whole filter
	IDs       []string // the selected jobs to which the action applies
	Skipped   int
}

// bulk shows the confirmation for an action on selected rows or on a whole filter, with the number
// of jobs affected.
func (d *dashboard) bulk(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	v := &bulkView{filter: filterOf(q), Do: q.Get("do"), Selection: q.Has("selected")}
	b, ok := bulks[v.Do]
	if !ok || len(q["job"]) > maxRows {
		return nil, notFound("unknown action")
	}
	v.Button, v.Becomes = b.Button, b.Becomes
	if v.Selection {
		return v, d.selected(ctx, v, q["job"])
	}
	if !slices.Contains(b.States, v.State) {
		return nil, notFound(fmt.Sprintf("first filter the jobs by one of these states: %v", b.States))
	}
	jobs, err := d.find(ctx, v.filter, "", maxBulkJobs, bulkListTimeout)
	if err != nil {
		return nil, err
	}
	v.Jobs, v.Partial = uint64(len(jobs.Jobs)), jobs.Next != ""
	if v.Jobs > 0 {
		v.Newest = jobs.Jobs[0].GetId()
	}
	return v, nil
}

func (d *dashboard) selected(ctx context.Context, v *bulkView, ids []string) error {
	for _, id := range ids {
		j, err := d.getJob(ctx, id, v.Namespace)
		switch {
		case err != nil && connect.CodeOf(err) != connect.CodeNotFound:
			return err
		case err == nil && bulks[v.Do].appliesTo(j):
			v.IDs, v.Newest = append(v.IDs, id), id
			v.Jobs++
		default:
			v.Skipped++
		}
	}
	return nil
}

// applyBulk applies an action to each job that was selected or counted on the confirmation page.
func (d *dashboard) applyBulk(ctx context.Context, form url.Values) (string, error) {
	f, ids := filterOf(form), form["job"]
	b, ok := bulks[form.Get("act")]
	limit, err := strconv.Atoi(form.Get("jobs"))
	if !ok || err != nil || limit < 1 || limit > maxBulkJobs || len(ids) > maxRows || len(ids) == 0 && !slices.Contains(b.States, f.State) {
		return "", notFound("unknown action")
	}
	if len(ids) == 0 {
		jobs, err := d.find(ctx, f, "", maxBulkJobs, bulkListTimeout)
		if err != nil {
			return "", err
		}
		for _, j := range jobs.Jobs {
			if j.GetId() <= form.Get("name") && len(ids) < limit { // IDs grow with time, so this skips jobs submitted since
				ids = append(ids, j.GetId())
			}
		}
	}
	return f.Address("jobs"), d.each(ctx, b.each, f.Namespace, ids)
}

// each runs an action on jobs, and reports how many it failed for.
func (d *dashboard) each(ctx context.Context, act action, namespace string, ids []string) error {
	var wg sync.WaitGroup
	var mu sync.Mutex
	var failed int
	var first error
	slots := make(chan struct{}, bulkConcurrency)
	for _, id := range ids {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if _, err := act(ctx, d.api, url.Values{"name": {id}, "namespace": {namespace}}); err != nil {
				mu.Lock()
				defer mu.Unlock()
				failed++
				if first == nil {
					first = err
				}
			}
		})
	}
	wg.Wait()
	if failed > 0 {
		return fmt.Errorf("the action succeeded for only %d of %d jobs: %s", len(ids)-failed, len(ids), errorText(first))
	}
	return nil
}
