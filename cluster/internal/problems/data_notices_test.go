package problems

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cluster/internal/datanotices"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

func TestDataNotices_SaysWhatWasNotExamined(t *testing.T) {
	large := newNoticedRun(fsm.TickView{}, datanotices.Family{Incomplete: true, Jobs: make([]datanotices.Job, 1)})
	for want, f := range map[string]Facts{
		"too many to examine": {noticed: map[string][]noticedRun{"daily": {large}}},
		"has not finished":    {unsearched: map[string]bool{"daily": true}},
	} {
		f.Schedules = []*fsm.ScheduleView{{Set: &fsmpb.SetSchedule{Name: "daily"}}}
		if got := f.dataNotices(); len(got) != 1 || !strings.Contains(got[0].GetEvidence(), want) {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}
