//go:build full

package workload

import (
	"testing"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
)

func TestRounds_DetectsPlantedViolations(t *testing.T) {
	for name, c := range map[string]struct {
		r      round
		broken int
	}{
		"nothing":       {round{Done: roundsPerJob, Sum: roundsPerJob * roundAdds}, 0},
		"a round less":  {round{Done: roundsPerJob - 1, Sum: (roundsPerJob - 1) * roundAdds}, 1},
		"a value twice": {round{Done: roundsPerJob, Sum: roundsPerJob*roundAdds + 1}, 1},
	} {
		if v := judgeRounds([]round{c.r}); v.Total != c.broken {
			t.Errorf("%s: broken %d times, want %d: %v", name, v.Total, c.broken, v.Violations)
		}
	}
	job, other := fsm.JobID{1}, fsm.JobID{2}
	pause := func(index uint64, state fsm.JobState, granted ...fsm.JobID) committedlog.Entry {
		r := &fsm.Result{Answers: []fsm.Answer{{Job: job, State: state}}}
		for _, id := range granted {
			r.Grants = append(r.Grants, fsm.Grant{Task: fsm.TaskRef{Job: id}})
		}
		return committedlog.Entry{Index: index, Result: r, Commands: []*fsmpb.Command{{Kind: &fsmpb.Command_PauseJob{PauseJob: &fsmpb.PauseJob{}}}}}
	}
	for name, c := range map[string]struct {
		entries []committedlog.Entry
		broken  int
	}{
		"nothing":          {[]committedlog.Entry{pause(1, fsm.JobPaused, other), pause(2, fsm.JobRunning, job)}, 0},
		"began in a pause": {[]committedlog.Entry{pause(1, fsm.JobPaused), pause(2, fsm.JobPaused, job)}, 1},
		"began at once":    {[]committedlog.Entry{pause(1, fsm.JobPaused, job)}, 1},
	} {
		if v := judgePauses(c.entries); v.Total != c.broken {
			t.Errorf("%s: broken %d times, want %d: %v", name, v.Total, c.broken, v.Violations)
		}
	}
}
