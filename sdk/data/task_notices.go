package data

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// Tasks return their notices with their counters, so the notices reach the table and the cache, and
// those of failed attempts do not count.

// checked returns a copy of the program for one task, whose codecs fail for values that they would change.
func (p *program) checked() *program {
	own := *p
	own.results = p.results.Checked()
	own.values = own.results
	if p.reduces() {
		own.values = p.values.Checked()
	}
	return &own
}

// checkMapped returns the errors that show only once all splits are mapped.
func checkMapped(runs []run) error {
	var total Counters
	var files mapreduce.Comparison
	unfilled := unfilledFiles{}
	for i := range runs {
		unfilled.add(runs[i].Unfilled)
		total.Add(Counters{Unfilled: countersOf(runs[i].Stats).Unfilled})
		files.Add(runs[i].Stats)
	}
	for _, record := range slices.Sorted(maps.Keys(total.Unfilled)) {
		if fields := total.Unfilled[record]; len(fields) > 0 {
			return sdk.Permanent(errUnfilled(record, fields))
		}
	}
	if err := cmp.Or(files.Err(), unfilled.check(), checkKept(runs)); err != nil {
		return sdk.Permanent(err)
	}
	return nil
}

// lacksOrder reports whether a submitter has declared an order of values that the program has not.
func (p *program) lacksOrder(submitted string) bool {
	return submitted != "" && (p.order == nil || p.order.TypeName() != submitted)
}

// withoutNotices removes the notices of the tables in a value from its JSON. A worker of release 0.5
// drops them, and must compute the same input when it replays a durable function.
func withoutNotices(doc []byte, value any) []byte {
	jsontype.Visit(value, func(t Stored) {
		if len(t.Counters.Noticed) > 0 {
			with, _ := json.Marshal(t.Counters) // they are part of doc, so they can be encoded
			t.Counters.Noticed = nil
			without, _ := json.Marshal(t.Counters)
			doc = bytes.ReplaceAll(doc, with, without)
		}
	})
	return doc
}

// maxCheckedJobs is how many jobs of a family Await examines.
const maxCheckedJobs = 64

// familyCounters adds up the counters of the tables in a result, and those of a job and its
// descendants. It ignores errors, since the client may only be allowed to wait.
func familyCounters(ctx context.Context, c *sdk.Client, log *slog.Logger, job string, result any) (total Counters) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	counted := map[string]bool{}
	add := func(t Stored) {
		if !counted[t.Dir] {
			counted[t.Dir] = true
			total.Add(t.Counters)
		}
	}
	jsontype.Visit(result, add)
	jobs := []string{job}
	for i := 0; i < min(len(jobs), maxCheckedJobs); i++ {
		status, err := c.Status(ctx, jobs[i])
		if err != nil {
			continue
		}
		results := func(step *apiv1.StepStatus) ([]byte, error) {
			var doc bytes.Buffer
			err := c.ReadStepResult(ctx, jobs[i], step.GetName(), &doc)
			return doc.Bytes(), err
		}
		for _, m := range mapreduce.Find(status) {
			var table Stored
			if doc, err := results(m.Finish); err == nil && json.Unmarshal(doc, &table) == nil {
				add(table)
			}
		}
		exported, _ := mapreduce.ExportNotices(status, results)
		total.Add(exported)
		for child, err := range c.List(ctx, sdk.JobFilter{PartOf: jobs[i]}) {
			if err != nil || len(jobs) > maxCheckedJobs {
				break
			}
			jobs = append(jobs, child.GetId())
		}
	}
	if ctx.Err() != nil || len(jobs) > maxCheckedJobs {
		log.Info("not all jobs were examined for notices; `fanfold job show` lists those of each")
	}
	return total
}
