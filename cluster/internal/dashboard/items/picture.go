// Package items (server internals) summarizes a map step of up to millions of items for the
// dashboard: the state of each item, a histogram of run times, and the errors.
//
// It reads records only for the items that are running, waiting for a retry, or dead, and derives
// the rest from the step's counts. A map creates its items in order, so those without a record are
// done up to some item, and waiting after it.
package items

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// State is the state of an item, with the numbers that the page's script uses.
type State byte

// States, in order of increasing need for attention.
const (
	Waiting State = iota
	Done
	Canceled
	Running
	Again // failed, and will be retried
	Dead
)

// maxRecords limits the item records that are read. A map with more is shown only up to that point.
const maxRecords = 200_000

// catchUpTime limits the time spent on items that started after the step's counts were read. A fast
// map starts items faster than they can be read.
const catchUpTime = 50 * time.Millisecond

// Run is a range of adjacent items in the same state. It ends where the next run starts.
type Run struct {
	From  uint64
	State State
}

// Picture is a snapshot of a map's item states, run-length encoded.
type Picture struct {
	Total  uint64
	Runs   []Run
	Groups []Group // by the items' last errors
	Cut    bool    // the record limit was reached, so the last runs are unknown

	first uint64 // first item that has a record
}

// Look reads the picture of a map from the responding node's state. number is the step's position
// in the job. before is an earlier picture of the same run of the map, or nil; it lets Look skip
// the leading items that had no records.
func Look(ctx context.Context, api statusview.TaskAPI, job, namespace string, number int, step *apiv1.StepStatus, before *Picture) (*Picture, error) {
	p := &Picture{Total: step.GetTotal()}
	var groups grouping
	q := &apiv1.ListTasksRequest{
		Id: job, Namespace: namespace, Step: step.GetName(),
		PageSize: statusview.TaskPageSize, Consistency: apiv1.Consistency_CONSISTENCY_STALE,
	}
	if before != nil && before.first > 0 {
		p.first = before.first
		q.PageToken = fmt.Sprintf("%d.%d", number, p.first-1)
	}
	next, done := uint64(0), step.GetSucceeded()
	rest := func(to uint64) { // adds the items without records that precede the given one
		n := min(to-next, done)
		p.add(next, n, Done)
		p.add(next+n, to-next-n, Waiting)
		next, done = to, done-n
	}
	counted := step.GetStarted() + step.GetRetrying() + step.GetDead() + step.GetDiscarded()
	began := time.Now()
	for read := 0; ; {
		res, err := api.ListTasks(ctx, q)
		if err != nil {
			return nil, err
		}
		if read == 0 && len(res.GetTasks()) > 0 {
			p.first = res.GetTasks()[0].GetShard()
		}
		for _, t := range res.GetTasks() {
			if t.GetShard() < next || t.GetShard() >= p.Total {
				continue // the map has grown since its counts were read
			}
			rest(t.GetShard())
			p.add(next, 1, stateOf(t))
			next++
			if t.GetError() != nil && (t.GetState() == "DEAD" || t.GetState() == "RETRY") {
				groups.add(t)
			}
		}
		read += len(res.GetTasks())
		q.PageToken = res.GetNextPageToken()
		if q.PageToken == "" {
			break
		}
		p.Cut = read >= maxRecords
		if p.Cut || (uint64(read) >= counted && time.Since(began) > catchUpTime) {
			break
		}
	}
	rest(p.Total)
	p.Groups = groups.sorted()
	return p, nil
}

func stateOf(t *apiv1.TaskStatus) State {
	switch t.GetState() {
	case "SUCCESS":
		return Done
	case "STARTED":
		return Running
	case "RETRY":
		return Again
	case "DEAD", "EXPIRED":
		return Dead
	case "CANCELED", "SKIPPED":
		return Canceled
	}
	return Waiting
}

func (p *Picture) add(from, n uint64, s State) {
	if n > 0 && (len(p.Runs) == 0 || p.Runs[len(p.Runs)-1].State != s) {
		p.Runs = append(p.Runs, Run{from, s})
	}
}

// Changes returns the differences from an earlier picture, where nil means that all items were
// waiting. The result is a sequence of triples for the page's script: the number of unchanged items
// to skip, the number of changed items that follow, and their state.
func (p *Picture) Changes(before *Picture) (all []uint64) {
	if before == nil {
		before = &Picture{}
	}
	last := uint64(0) // end of the last change
	i, j := 0, 0
	for at := uint64(0); at < p.Total; {
		for i+1 < len(p.Runs) && p.Runs[i+1].From <= at {
			i++
		}
		for j+1 < len(before.Runs) && before.Runs[j+1].From <= at {
			j++
		}
		end := p.Total
		if i+1 < len(p.Runs) {
			end = p.Runs[i+1].From
		}
		was := Waiting
		if j < len(before.Runs) && at < before.Total {
			was = before.Runs[j].State
			if j+1 < len(before.Runs) {
				end = min(end, before.Runs[j+1].From)
			} else {
				end = min(end, max(before.Total, at+1))
			}
		}
		if is := p.Runs[i].State; is != was {
			if n := len(all); n > 0 && last == at && all[n-1] == uint64(is) {
				all[n-2] += end - at
			} else {
				all = append(all, at-last, end-at, uint64(is))
			}
			last = end
		}
		at = end
	}
	return all
}
