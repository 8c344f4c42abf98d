package dashboard

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/dashboard/internal/format"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	maxTimelineSteps = 100 // steps that are drawn
	scaleWidth       = 1000
)

// timeline shows when each step ran, and the job's critical path.
type timeline struct {
	Rows    []bar
	Longest string // the critical path, in words
}

// bar is one step of a timeline: a wait followed by a run. X, Wait and Run are in units of
// 1/scaleWidth of the job's duration.
type bar struct {
	Name                string
	Step                *apiv1.StepStatus
	Ready, Began, Ended int64
	Critical            bool
	X, Wait, Run        int64

	attempts []*apiv1.Attempt // all of a task's; only the first of a map's
}

// stepTimes reads when the steps of a job ran. It returns nil if there are too many steps.
func (d *dashboard) stepTimes(ctx context.Context, j *apiv1.JobStatus) (rows []bar, err error) {
	if len(j.GetSteps()) > maxTimelineSteps {
		return nil, nil
	}
	for _, s := range j.GetSteps() {
		q := &apiv1.ListAttemptsRequest{Id: j.GetId(), Namespace: j.GetNamespace(), Step: s.GetName(), PageSize: maxRows, Consistency: stale}
		if s.GetKind() != "task" {
			q.PageSize = 1 // only the start is read; a map's end is inferred from the steps that follow it
		}
		res, err := call(ctx, d.api.ListAttempts, q)
		if err != nil {
			return nil, err
		}
		row := bar{Name: s.GetName(), Step: s, attempts: res.GetAttempts()}
		if all := row.attempts; len(all) > 0 {
			row.Began = all[0].GetBeganMs()
			if s.GetKind() == "task" {
				row.Ended = all[len(all)-1].GetEndedMs()
			}
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// newTimeline builds a timeline, or returns nil if there are fewer than two steps or none has
// started.
func newTimeline(j *apiv1.JobStatus, rows []bar) *timeline {
	if len(rows) < 2 || !slices.ContainsFunc(rows, func(r bar) bool { return r.Began != 0 }) {
		return nil
	}
	now := j.GetFinishedMs()
	if now == 0 {
		now = time.Now().UnixMilli()
	}
	t := &timeline{Rows: rows}
	t.finish(j.GetCreatedMs(), now)
	return t
}

// finish derives from the start times when each step was ready and when each map ended, and
// computes the geometry and the critical path.
func (t *timeline) finish(from, to int64) {
	at := map[string]int{}
	for i := range t.Rows {
		at[t.Rows[i].Name] = i
	}
	for i := len(t.Rows) - 1; i >= 0; i-- { // steps are in topological order
		r := &t.Rows[i]
		if r.Began != 0 && r.Ended == 0 {
			r.Ended = to
			for _, later := range t.Rows[i+1:] {
				if r.Step.GetState() == "SUCCESS" && later.Began != 0 && slices.Contains(later.Step.GetAfter(), r.Name) {
					if end := later.Began; later.Step.GetKind() == "fold" {
						r.Ended = min(r.Ended, later.Ended) // a fold runs concurrently with its map
					} else {
						r.Ended = min(r.Ended, end)
					}
				}
			}
		}
	}
	for i := range t.Rows {
		r := &t.Rows[i]
		r.Ready = from
		for _, name := range r.Step.GetAfter() {
			if before, ok := at[name]; ok {
				r.Ready = max(r.Ready, t.Rows[before].Ended)
			}
		}
		if r.Began == 0 {
			continue
		}
		r.Ready = min(r.Ready, r.Began)
		scale := func(ms int64) int64 { return (ms - from) * scaleWidth / max(1, to-from) }
		r.X = scale(r.Ready)
		r.Wait = scale(r.Began) - scale(r.Ready)
		r.Run = max(2, scale(r.Ended)-scale(r.Began))
	}
	t.markCriticalPath(at)
}

// markCriticalPath walks back from the step that ended last, following the dependency that ended
// last.
func (t *timeline) markCriticalPath(at map[string]int) {
	last := -1
	for i := range t.Rows {
		if t.Rows[i].Began != 0 && (last < 0 || t.Rows[i].Ended >= t.Rows[last].Ended) {
			last = i
		}
	}
	var path []string
	for last >= 0 {
		r := &t.Rows[last]
		r.Critical = true
		text := r.Name + " " + format.Millis(r.Ended-r.Began)
		if wait := r.Began - r.Ready; wait >= 1000 {
			text += " after waiting " + format.Millis(wait)
		}
		path = append(path, text)
		last = -1
		for _, name := range r.Step.GetAfter() {
			if i, ok := at[name]; ok && t.Rows[i].Began != 0 && (last < 0 || t.Rows[i].Ended >= t.Rows[last].Ended) {
				last = i
			}
		}
	}
	slices.Reverse(path)
	t.Longest = strings.Join(path, ", then ")
}
