//go:build full

package appchaos

import (
	"slices"
	"testing"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
)

func TestCountJobs_AMissingJobThatNeverFinishedIsLost(t *testing.T) {
	kept, purged, lost := fsm.JobID{1}, fsm.JobID{2}, fsm.JobID{3}
	acks := "\n" + kept.String() + "\n01TORN\n" + purged.String() + "\n" + lost.String() + "\n" + kept.String()
	entries := []committedlog.Entry{{}, {Result: &fsm.Result{Finished: []fsm.Finished{{Job: purged}}}}}
	var r Report
	err := r.countJobs(acks, entries, func(id fsm.JobID) error {
		if id == kept {
			return nil
		}
		return fsm.ErrNotFound
	})
	if err != nil || r.Acknowledged != 3 || r.Purged != 1 || !slices.Equal(r.Lost, []string{lost.String()}) || r.Err() == nil {
		t.Errorf("report %+v, error %v", r, err)
	}
}
