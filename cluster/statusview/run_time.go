package statusview

import (
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// RecordedMS returns the time by which to divide the run times of a history, to get the slots that
// were busy on average. It leaves out the time before the node recorded them, or a cluster that is a
// day old would show a thirtieth of its load over 30 days. It is never 0.
func RecordedMS(h *apiv1.GetHistoryResponse, now time.Time) int64 {
	return max(now.UnixMilli()-max(h.GetStartMs(), h.GetRunSinceMs()), 1000)
}
