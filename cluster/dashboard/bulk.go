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
	// bulkMax is how many jobs one button hits; the next press goes on with the rest.
	bulkMax = 10_000
	// bulkAtOnce is how many are on their way at a time.
	bulkAtOnce = 32
	bulkCount  = 3 * time.Second
)

// bulkAction is something to do to many jobs: what becomes of them, and the states in which it can.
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
		"delete": {"Delete", "deleted, with all inputs, results and logs. This cannot be undone.", []string{"SUCCESS", "FAILURE", "CANCELED"}, actions["job.delete"]},
	}
)

type bulkView struct {
	filter
	Do, Button, Becomes string
	Jobs                uint64
	Newest              string // jobs that come later are not hit
	Partial             bool   // there are more

	Selection bool     // it is about selected rows, not the whole filter
	IDs       []string // of those to which the action applies
	Skipped   int
}

// bulk asks before an action on selected rows or a whole filter, and names the number that it hits.
func (d *dashboard) bulk(ctx context.Context, q url.Values, _ *memory) (any, error) {
	v := &bulkView{filter: filterOf(q), Do: q.Get("do"), Selection: q.Has("selected")}
	b, ok := bulks[v.Do]
	if !ok || len(q["job"]) > rowsMax {
		return nil, noSuch("unknown action")
	}
	v.Button, v.Becomes = b.Button, b.Becomes
	if v.Selection {
		return v, d.selected(ctx, v, q["job"])
	}
	if !slices.Contains(b.States, v.State) {
		return nil, noSuch(fmt.Sprintf("first filter the jobs by one of these states: %v", b.States))
	}
	jobs, err := d.find(ctx, v.filter, "", bulkMax, bulkCount)
	if err != nil {
		return nil, err
	}
	if v.Jobs, v.Partial = uint64(len(jobs.Jobs)), jobs.Next != ""; v.Jobs > 0 {
		v.Newest = jobs.Jobs[0].GetId()
	}
	return v, nil
}

func (d *dashboard) selected(ctx context.Context, v *bulkView, ids []string) error {
	for _, id := range ids {
		res, err := d.jobNow(ctx, id, v.Namespace, false)
		switch {
		case err != nil && connect.CodeOf(err) != connect.CodeNotFound:
			return err
		case err == nil && bulks[v.Do].appliesTo(res.GetJob()):
			v.IDs, v.Newest = append(v.IDs, id), id
			v.Jobs++
		default:
			v.Skipped++
		}
	}
	return nil
}

// all does one thing to each job that was selected or counted when the page asked.
func (d *dashboard) all(ctx context.Context, form url.Values) (string, error) {
	f, ids := filterOf(form), form["job"]
	b, ok := bulks[form.Get("act")]
	most, err := strconv.Atoi(form.Get("jobs"))
	if !ok || err != nil || most < 1 || most > bulkMax || len(ids) > rowsMax || len(ids) == 0 && !slices.Contains(b.States, f.State) {
		return "", noSuch("unknown action")
	}
	if len(ids) == 0 {
		jobs, err := d.find(ctx, f, "", bulkMax, bulkCount)
		if err != nil {
			return "", err
		}
		for _, j := range jobs.Jobs {
			if j.GetId() <= form.Get("name") && len(ids) < most { // ids grow with time: what was submitted since the page asked stays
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
	places := make(chan struct{}, bulkAtOnce)
	for _, id := range ids {
		places <- struct{}{}
		wg.Go(func() {
			defer func() { <-places }()
			if _, err := act(ctx, d.api, url.Values{"name": {id}, "namespace": {namespace}}); err != nil {
				mu.Lock()
				defer mu.Unlock()
				if failed++; first == nil {
					first = err
				}
			}
		})
	}
	wg.Wait()
	if failed > 0 {
		return fmt.Errorf("the action succeeded for only %d of %d jobs: %s", len(ids)-failed, len(ids), told(first))
	}
	return nil
}
