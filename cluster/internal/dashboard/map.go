package dashboard

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/items"
	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// maxClocks limits the maps whose run times are cached, at a few kilobytes each.
const maxClocks = 100

// largeMap is the number of items above which a running map is first shown without the parts that
// need its records.
const largeMap = 50_000

type mapView struct {
	Job    *apiv1.JobStatus
	Step   *apiv1.StepStatus
	Failed uint64
	Times  items.Times
	Groups []items.Group
	Cut    bool
}

// items shows a map as a grid of its items. The grid is sent over the live stream, as changes.
func (d *dashboard) items(ctx context.Context, q url.Values, state *pageState) (any, error) {
	began := time.Now()
	id, ns := strings.TrimSpace(q.Get("id")), q.Get("namespace")
	job, err := d.getJob(ctx, id, ns)
	if err != nil {
		return nil, err
	}
	v := &mapView{Job: job}
	if v.Step, err = stepOf(v.Job, q.Get("step")); err != nil {
		return nil, err
	}
	if v.Step.GetKind() != "map" {
		return nil, notFound("the step " + v.Step.GetName() + " has no items")
	}
	if state.initial && v.Job.GetFinishedMs() == 0 && v.Step.GetTotal() > largeMap {
		return v, nil
	}
	var before *items.Picture
	if v.Job.GetFinishedMs() == 0 { // a finished job may be retried
		before = state.picture
	}
	now, err := items.Look(ctx, d.api, id, ns, slices.Index(v.Job.GetSteps(), v.Step), v.Step, before)
	if err != nil {
		return nil, err
	}
	state.changed = &cells{Total: now.Total, Fresh: state.picture == nil || state.picture.Total != now.Total}
	if state.changed.Fresh {
		state.picture = nil
	}
	state.changed.Runs = now.Changes(state.picture)
	state.picture = now
	v.Groups, v.Cut = now.Groups, now.Cut
	for _, g := range now.Groups {
		v.Failed += g.Dead
	}
	v.Times, err = d.itemTimes(ctx, v.Job, v.Step)
	state.recordCost(time.Since(began))
	return v, err
}

// itemTimes returns the run times of a map's items. The slowest include those that still run.
func (d *dashboard) itemTimes(ctx context.Context, j *apiv1.JobStatus, s *apiv1.StepStatus) (items.Times, error) {
	id, ns := j.GetId(), j.GetNamespace()
	ended := j.GetFinishedMs() != 0 || s.GetState() == "SUCCESS" || s.GetState() == "DEAD"
	times, err := d.clocks.of(fmt.Sprint(ns, "/", id, "/", s.GetName(), "/", j.GetRuns())).Look(ctx, d.api, id, ns, s.GetName(), ended)
	if err != nil {
		return times, err
	}
	running, err := statusview.LongestRunning(ctx, d.api, id, ns, s)
	times.Slowest = items.Slowest(times.Slowest, running, time.Now().UnixMilli())
	return times, err
}

// cells is an update of the grid, for the page's script.
type cells struct {
	Total uint64   `json:"total"`
	Fresh bool     `json:"fresh,omitempty"` // the changes are relative to a grid of waiting items
	Runs  []uint64 `json:"runs"`            // see items.Picture.Changes
}

// clocks caches the run times of recently viewed maps.
type clocks struct {
	mu    sync.Mutex
	all   map[string]*items.Clock
	order []string // keys, oldest first
}

func (c *clocks) of(key string) *items.Clock {
	c.mu.Lock()
	defer c.mu.Unlock()
	if one := c.all[key]; one != nil {
		return one
	}
	if c.all == nil {
		c.all = map[string]*items.Clock{}
	}
	if len(c.order) == maxClocks {
		delete(c.all, c.order[0])
		c.order = c.order[1:]
	}
	one := new(items.Clock)
	c.all[key], c.order = one, append(c.order, key)
	return one
}
