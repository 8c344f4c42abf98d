package checker

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
)

// keyOutcomes summarizes what clients saw of the submissions with one idempotency key.
type keyOutcomes struct {
	ok      history.Op // first acknowledged submission
	acked   bool
	unknown int
	refused string // error of a rejected submission
}

// submissions compares the outcomes that clients saw with the log. It covers only submissions with
// an idempotency key, because others cannot be matched.
func submissions(ops []history.Op, all []event) ([]evidence.Verdict, evidence.Submissions) {
	lost := evidence.Verdict{ID: "S1", Rule: "every acknowledged job is in the log, and finishes"}
	one := evidence.Verdict{ID: "S3", Rule: "all submissions with one idempotency key return the same job"}
	phantom := evidence.Verdict{ID: "S4", Rule: "no job exists that no client submitted"}
	twice := evidence.Verdict{ID: "S5", Rule: "a submission creates at most one job, even if its outcome is unknown"}
	untrue := evidence.Verdict{ID: "S6", Rule: "a rejected submission creates no job"}
	keys := map[string]*keyOutcomes{}
	for _, op := range ops {
		if op.Kind != "submit" || op.Key == "" {
			continue
		}
		k := keys[op.Key]
		if k == nil {
			k = &keyOutcomes{}
			keys[op.Key] = k
		}
		switch {
		case op.Outcome == history.Unknown:
			k.unknown++
		case op.Outcome == history.Fail:
			k.refused = op.Error
		case !k.acked:
			k.ok, k.acked = op, true
		default:
			one.Count++
			if op.Value != k.ok.Value {
				one.Violate(fmt.Sprintf("key %s returned job %s at %v, and job %s at %v", op.Key, k.ok.Value, k.ok.End, op.Value, op.End))
			}
		}
	}
	made := map[string][]event{}
	open := map[fsm.JobID]bool{} // jobs that have not ended
	for _, e := range all {
		switch e.kind {
		case submitted:
			open[e.job] = true
			if e.submit.Key == "" || len(keys) == 0 {
				continue
			}
			phantom.Count++
			if keys[e.submit.Key] == nil {
				phantom.Violate(fmt.Sprintf("index %d: job %s with key %s was not submitted by any client", e.index, e.job, e.submit.Key))
			}
			made[e.submit.Key] = append(made[e.submit.Key], e)
		case retried:
			open[e.job] = true
		case ended:
			delete(open, e.job)
		}
	}
	var n evidence.Submissions
	for key, k := range keys {
		jobs := made[key]
		twice.Count++
		if len(jobs) > 1 {
			n.Duplicated++
			twice.Violate(fmt.Sprintf("index %d: job %s with key %s duplicates job %s at index %d",
				jobs[1].index, jobs[1].job, key, jobs[0].job, jobs[0].index))
		}
		switch {
		case k.acked:
			n.Acked++
			lost.Count++
			switch {
			case len(jobs) == 0:
				n.Lost++
				lost.Violate(fmt.Sprintf("job %s with key %s, acknowledged at %v, is not in the log", k.ok.Value, key, k.ok.End))
			case jobs[0].job.String() != k.ok.Value:
				n.Lost++
				lost.Violate(fmt.Sprintf("index %d: key %s created job %s, but the client received %s", jobs[0].index, key, jobs[0].job, k.ok.Value))
			case open[jobs[0].job]:
				n.Lost++
				lost.Violate(fmt.Sprintf("index %d: job %s with key %s, acknowledged at %v, never finished", jobs[0].index, jobs[0].job, key, k.ok.End))
			}
		case k.unknown > 0 && len(jobs) > 0:
			n.Recovered++
		case k.unknown > 0:
			n.Never++
		default:
			n.Refused++
			untrue.Count++
			if len(jobs) > 0 {
				untrue.Violate(fmt.Sprintf("index %d: job %s with key %s was created, but its client got the error: %s",
					jobs[0].index, jobs[0].job, key, k.refused))
			}
		}
	}
	n.Unexpected = phantom.Total
	return []evidence.Verdict{lost, one, phantom, twice, untrue}, n
}
