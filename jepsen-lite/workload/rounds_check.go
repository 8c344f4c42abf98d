package workload

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/ledger"
)

// checkRounds checks each job's sum, and that no task was granted while its job was paused.
func checkRounds(e *evidence.Evidence) []evidence.Verdict {
	v := e.Ledger.Machine.View()
	defer v.Close()
	var results []round
	for after, more := (fsm.JobID{}), true; more; more = !after.IsZero() {
		page, next, err := v.Jobs(fsm.JobFilter{Workflow: rounds.Name(), State: fsm.JobSuccess}, after, 1000)
		if err != nil {
			break
		}
		for _, j := range page {
			var doc strings.Builder
			r := round{Key: j.ID.String()}
			if err := v.JobResult(&doc, j.ID); err == nil {
				_ = json.Unmarshal([]byte(doc.String()), &r) // an invalid result counts as zero rounds
			}
			results = append(results, r)
		}
		after = next
	}
	return []evidence.Verdict{judgeRounds(results), judgePauses(e.Ledger.Entries)}
}

func judgeRounds(results []round) evidence.Verdict {
	all := evidence.Verdict{ID: "S12", Rule: "of a job that starts itself anew each round counts once, with all that it has come to"}
	for _, r := range results {
		all.Count++
		if r.Done != roundsPerJob || r.Sum != roundsPerJob*roundAdds {
			all.Violate(fmt.Sprintf("the job of %s has gone %d rounds with the sum %d, and not %d with %d", r.Key, r.Done, r.Sum, roundsPerJob, roundsPerJob*roundAdds))
		}
	}
	return all
}

func judgePauses(entries []ledger.Entry) evidence.Verdict {
	held := evidence.Verdict{ID: "S12", Rule: "nothing of a paused job begins"}
	paused := map[fsm.JobID]uint64{}
	for _, entry := range entries {
		for i, c := range entry.Commands {
			if _, ok := c.Kind.(*fsmpb.Command_PauseJob); !ok {
				continue
			}
			a := entry.Result.Answers[i]
			switch {
			case a.Refusal != nil || a.Again:
			case a.State == fsm.JobPaused:
				held.Count++
				paused[a.Job] = entry.Index
			default:
				delete(paused, a.Job)
			}
		}
		if entry.Result == nil {
			continue
		}
		for _, g := range entry.Result.Grants { // grants follow all commands of their entry
			if since, is := paused[g.Task.Job]; is {
				held.Violate(fmt.Sprintf("index %d: %s begins, and its job is paused since index %d", entry.Index, g.Task, since))
			}
		}
	}
	return held
}
