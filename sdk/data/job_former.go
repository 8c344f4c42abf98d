package data

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
)

// formerResult has the notices in the result of a map or a reduce task.
type formerResult struct {
	Work   workspace       `json:"work,omitzero"`
	Mapped Counters        `json:"mapped,omitzero"`
	Stats  *mapreduce.Task `json:"stats,omitempty"`
}

// formerGate returns the task of the step "strict", which the strict graphs of release 0.9 have. Today's
// tasks fail by themselves, but those that ran before an upgrade have left that to this step.
func (p *program) formerGate() sdk.WorkflowOption {
	return withFormerTasks(ownTask(p.name+".strict", func(_ context.Context, made []formerResult) (struct{}, error) {
		for _, r := range made {
			if text := r.doubt(); text != "" {
				return struct{}{}, sdk.Permanent(fmt.Errorf("the job is strict, and a task of an earlier release "+
					"has a notice: %s: submit the job again", text))
			}
		}
		return struct{}{}, nil
	}))
}

// doubt returns one of the result's notices about values, or "".
func (r formerResult) doubt() string {
	var total Counters
	total.Add(countersOf(r.Stats))
	total.Add(r.Mapped)
	gaps := r.Work.Gaps
	if r.Stats != nil && len(r.Stats.Gaps) > 0 {
		gaps = r.Stats.Gaps
	}
	switch {
	case len(gaps) > 0:
		return "records have no value for " + slices.Min(slices.Collect(maps.Keys(gaps)))
	case total.CellsReadAsZero > 0, total.RecordsUnmatched > 0:
		return "records were read as zero"
	}
	for _, n := range total.ValueNotices() {
		if strings.HasSuffix(n.Name, "]") { // a label, such as [lost:total]
			return n.Name
		}
	}
	return ""
}
