package dashboard

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	// bulkMax is how many jobs one button hits; the next press goes on with the rest.
	bulkMax = 10_000
	// bulkAtOnce is how many are on their way at a time.
	bulkAtOnce = 32
	bulkCount  = 3 * time.Second
)

// bulks are the acts on all jobs that a filter selects: what becomes of them, and the states in which it can.
var bulks = map[string]struct {
	Button, Becomes string
	States          []string
	each            action
}{
	"pause":  {"Pause", "paused. Running tasks finish, and no new tasks start.", []string{"RUNNING"}, actions["job.pause"]},
	"resume": {"Resume", "resumed.", []string{"PAUSED"}, actions["job.resume"]},
	"cancel": {"Cancel", "canceled. Waiting tasks will not start. This cannot be undone.", []string{"RUNNING", "PAUSED"}, actions["job.cancel"]},
	"retry":  {"Retry", "retried from the failed steps.", []string{"FAILURE", "CANCELED"}, actions["job.retry"]},
	"delete": {"Delete", "deleted, with all inputs, results and logs. This cannot be undone.", []string{"SUCCESS", "FAILURE", "CANCELED"}, actions["job.delete"]},
}

type bulkView struct {
	filter
	Do, Button, Becomes string
	Jobs                uint64
	Newest              string // jobs that come later are not hit
	Partial             bool   // there are more
}

// bulk asks before an act on a whole filter, and names the number that it hits.
func (d *dashboard) bulk(ctx context.Context, q url.Values, _ *memory) (any, error) {
	v := &bulkView{filter: filterOf(q), Do: q.Get("do")}
	b, ok := bulks[v.Do]
	if !ok {
		return nil, noSuch("unknown action")
	}
	if !slices.Contains(b.States, v.State) {
		return nil, noSuch(fmt.Sprintf("first filter the jobs by one of these states: %v", b.States))
	}
	v.Button, v.Becomes = b.Button, b.Becomes
	jobs, err := d.find(ctx, v.filter, "", bulkMax, bulkCount)
	if err != nil {
		return nil, err
	}
	if v.Jobs, v.Partial = uint64(len(jobs.Jobs)), jobs.Next != ""; v.Jobs > 0 {
		v.Newest = jobs.Jobs[0].GetId()
	}
	return v, nil
}

// all does one thing to each job that was counted when the page asked.
func (d *dashboard) all(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	f := filterOf(form)
	b, ok := bulks[form.Get("act")]
	most, err := strconv.Atoi(form.Get("jobs"))
	if !ok || err != nil || most < 1 || most > bulkMax || !slices.Contains(b.States, f.State) {
		return "", noSuch("unknown action")
	}
	jobs, err := d.find(ctx, f, "", bulkMax, bulkCount)
	if err != nil {
		return "", err
	}
	// ids grow with time: what was submitted since the page asked stays
	ids := slices.DeleteFunc(jobs.Jobs, func(j *apiv1.JobStatus) bool { return j.GetId() > form.Get("name") })
	ids = ids[:min(len(ids), most)]
	var wg sync.WaitGroup
	var mu sync.Mutex
	var failed int
	var first error
	places := make(chan struct{}, bulkAtOnce)
	for _, j := range ids {
		places <- struct{}{}
		wg.Go(func() {
			defer func() { <-places }()
			if _, err := b.each(ctx, api, url.Values{"name": {j.GetId()}, "namespace": {f.Namespace}}); err != nil {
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
		return "", fmt.Errorf("the action succeeded for only %d of %d jobs: %s", len(ids)-failed, len(ids), told(first))
	}
	return address("jobs", "namespace", f.Namespace, "state", f.State, "workflow", f.Workflow, "text", f.Text, "part", f.Part), nil
}
