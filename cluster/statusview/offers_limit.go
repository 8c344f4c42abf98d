package statusview

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// activeJobTask is the one task under which the Ruby SDK runs all job classes.
const activeJobTask = "active_job"

// UnmatchedLimit explains that none of the workers knows a limit's task or queue, or returns "".
func UnmatchedLimit(limit *apiv1.Limit, workers []*apiv1.Worker) string {
	var known []string
	onQueue := limit.GetScope() == "QUEUE"
	verb := "runs"
	if onQueue {
		verb = "serves"
	}
	for _, worker := range workers {
		if onQueue {
			for _, q := range worker.GetQueues() {
				known = append(known, q.GetQueue())
			}
			continue
		}
		for _, kind := range worker.GetKinds() {
			known = append(known, kind.GetName())
		}
	}
	if slices.Contains(known, limit.GetName()) {
		return ""
	}
	note := fmt.Sprintf("no connected worker %s %s %q, so the limit may match nothing",
		verb, strings.ToLower(limit.GetScope()), limit.GetName())
	if meant := wording.Nearest(limit.GetName(), known[:min(len(known), maxOfferedNames)]); meant != "" {
		return fmt.Sprintf("%s: did you mean %q?", note, meant)
	}
	if slices.Contains(known, activeJobTask) {
		return note + ": all Active Job classes are the task " + activeJobTask + ", so limit the class's queue"
	}
	return note
}

// FindLimit returns the listed limit that setting l would change, or nil.
func FindLimit(known *apiv1.ListLimitsResponse, l *apiv1.Limit) *apiv1.LimitStatus {
	for _, status := range known.GetLimits() {
		o := status.GetLimit()
		if o.Scope == l.Scope && o.Name == l.Name && o.Kind == l.Kind && o.PerPartition == l.PerPartition {
			return status
		}
	}
	return nil
}
