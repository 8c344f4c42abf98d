package main

import (
	"cmp"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// An internal error is reported for as long as a failed job is kept by default.
	internalErrorsAge = 7 * 24 * time.Hour
	// A release loop repeats many times a second, so an older report means that it has ended.
	releasesAge = 10 * time.Minute
)

// incidentTexts describes, for each action, what happened to the subject of an internal error.
var incidentTexts = map[string]string{
	"quarantined": "%s was quarantined",
	"rejected":    "a command for %s was rejected",
	"dropped":     "a timer or queue entry of %s was dropped",
	"disabled":    "the timer of %s was disabled",
	"paused":      "%s was paused",
	"recounted":   "the jobs of %s were recounted",
}

// CheckIncidents reports recent internal errors, and tasks that are released repeatedly.
func examineIncidents(s *apiv1.ClusterStatusResponse) (all []finding) {
	now := time.UnixMilli(cmp.Or(s.GetWallMs(), s.GetNowMs()))
	for _, e := range s.GetInternalErrors() {
		at := time.UnixMilli(e.GetAtMs())
		if now.Sub(at) > internalErrorsAge {
			continue
		}
		what := fmt.Sprintf(cmp.Or(incidentTexts[e.GetAction()], "%s was affected"), cmp.Or(e.GetSubject(), "the cluster"))
		says := fmt.Sprintf("%s at %s (%s, log entry %d)", what, at.UTC().Format(time.RFC3339), e.GetOperation(), e.GetIndex())
		all = append(all, finding{"internal error", doubtful, says, "report the bug with the node's log; see docs/alerts.md#fanfoldinternalerror"})
	}
	for _, r := range s.GetReleasedTasks() {
		if now.Sub(time.UnixMilli(r.GetAtMs())) > releasesAge {
			continue
		}
		says := fmt.Sprintf("workers keep releasing step %s of job %s without running it to the end", r.GetStep(), r.GetJob())
		all = append(all, finding{"repeated releases", doubtful, says, "fanfold job attempts " + r.GetJob() + " names the workers; check their logs"})
	}
	return all
}
