package dashboard

import (
	"context"
	"slices"
	"strings"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	timelineMax = 100 // steps that are drawn
	scaleWidth  = 1000
)

// timeline shows when each step ran, and the steps that the job's length came from.
type timeline struct {
	Rows    []bar
	Longest string // the critical path, in words
}

// bar is one step. X and lengths are parts of scaleWidth; it waited before it ran.
type bar struct {
	Name                string
	Step                *apiv1.StepStatus
	Ready, Began, Ended int64
	Critical            bool
	X, Wait, Run        int64

	attempts []*apiv1.Attempt // of a task; of a map the first
}

// ran reads when the steps of a job ran. nil: there are too many.
func (d *dashboard) ran(ctx context.Context, j *apiv1.JobStatus) (rows []bar, err error) {
	if len(j.GetSteps()) > timelineMax {
		return nil, nil
	}
	for _, s := range j.GetSteps() {
		q := &apiv1.ListAttemptsRequest{Id: j.GetId(), Namespace: j.GetNamespace(), Step: s.GetName(), PageSize: rowsMax, Consistency: stale}
		if s.GetKind() != "task" {
			q.PageSize = 1 // when it began; a map's end is that of its last item, which the steps behind it tell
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

// times draws when steps ran. nil: there is nothing to compare.
func times(j *apiv1.JobStatus, rows []bar) *timeline {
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

// finish works out what follows from the begins: when steps were ready, when maps ended, which steps were the longest way, and the picture.
func (t *timeline) finish(from, to int64) {
	at := map[string]int{}
	for i := range t.Rows {
		at[t.Rows[i].Name] = i
	}
	for i := len(t.Rows) - 1; i >= 0; i-- { // steps come after those that they wait for
		r := &t.Rows[i]
		if r.Began != 0 && r.Ended == 0 {
			r.Ended = to
			for _, later := range t.Rows[i+1:] {
				if r.Step.GetState() == "SUCCESS" && later.Began != 0 && slices.Contains(later.Step.GetAfter(), r.Name) {
					if end := later.Began; later.Step.GetKind() == "fold" {
						r.Ended = min(r.Ended, later.Ended) // it ran while the map did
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
		r.X, r.Wait, r.Run = scale(r.Ready), scale(r.Began)-scale(r.Ready), max(2, scale(r.Ended)-scale(r.Began))
	}
	t.critical(at)
}

// critical marks the way back from the step that ended last, each time by the one that ended last before.
func (t *timeline) critical(at map[string]int) {
	last := -1
	for i := range t.Rows {
		if t.Rows[i].Began != 0 && (last < 0 || t.Rows[i].Ended >= t.Rows[last].Ended) {
			last = i
		}
	}
	var way []string
	for last >= 0 {
		r := &t.Rows[last]
		r.Critical = true
		text := r.Name + " " + span(time.Duration(r.Ended-r.Began)*time.Millisecond)
		if wait := r.Began - r.Ready; wait >= 1000 {
			text += " after waiting " + span(time.Duration(wait)*time.Millisecond)
		}
		way = append(way, text)
		last = -1
		for _, name := range r.Step.GetAfter() {
			if i, ok := at[name]; ok && t.Rows[i].Began != 0 && (last < 0 || t.Rows[i].Ended >= t.Rows[last].Ended) {
				last = i
			}
		}
	}
	slices.Reverse(way)
	t.Longest = strings.Join(way, ", then ")
}
