package workload

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/history"
)

// accepted is a signal that the cluster accepted and did not deduplicate.
type accepted struct {
	to, key string // to is a job ID or a subject
	index   uint64
}

// listened holds the keys of the signals that a job received.
type listened struct {
	job  string
	keys []string // in the order of its steps
}

// checkSignals compares the signals that jobs received with those in the log.
func checkSignals(e *evidence.Evidence) []evidence.Verdict {
	var sent []accepted
	for _, entry := range e.Ledger.Entries {
		for i, c := range entry.Commands {
			k, ok := c.Kind.(*fsmpb.Command_SendSignal)
			if !ok || k.SendSignal.Name != word.Name() {
				continue
			}
			if a := entry.Result.Answers[i]; a.Refusal == nil && !a.Existing && !a.Again {
				sent = append(sent, accepted{string(k.SendSignal.Job) + k.SendSignal.Subject, k.SendSignal.Key, entry.Index})
			}
		}
	}
	told := map[string]bool{}
	for _, op := range e.Ops {
		if op.Kind == "signal" && op.Outcome == history.OK {
			told[op.Key] = true
		}
	}
	return judgeSignals(sent, listeners(e), told)
}

// listeners reads the results of the successful jobs from the final state.
func listeners(e *evidence.Evidence) (all []listened) {
	v := e.Ledger.Machine.View()
	defer v.Close()
	for after, more := (fsm.JobID{}), true; more; more = !after.IsZero() {
		page, next, err := v.Jobs(fsm.JobFilter{Workflow: listener.Name(), State: fsm.JobSuccess}, after, 1000)
		if err != nil {
			return all
		}
		for _, j := range page {
			var doc strings.Builder
			var h words
			if err := v.JobResult(&doc, j.ID); err != nil || json.Unmarshal([]byte(doc.String()), &h) != nil {
				h = words{} // an invalid result counts as no signals
			}
			all = append(all, listened{j.ID.String(), []string{h.A.Key, h.B.Key, h.C.Key}})
		}
		after = next
	}
	return all
}

// judgeSignals checks the successful jobs. told holds the keys of the acknowledged signals.
func judgeSignals(sent []accepted, jobs []listened, told map[string]bool) []evidence.Verdict {
	once := evidence.Verdict{ID: "S11", Rule: "a signal is taken once, however often it was sent"}
	order := evidence.Verdict{ID: "S11", Rule: "signals to one address are taken in the order in which they came"}
	kept := evidence.Verdict{ID: "S11", Rule: "an acknowledged signal is in the log"}
	place, by := map[string]accepted{}, map[string]string{}
	for _, s := range sent {
		once.Count++
		if was, again := place[s.key]; again {
			once.Violate(fmt.Sprintf("index %d: signal %s is taken as a new one; it was at index %d", s.index, s.key, was.index))
			continue
		}
		place[s.key] = s
	}
	for _, h := range jobs {
		last := map[string]accepted{} // by address
		for _, key := range h.keys {
			order.Count++
			s, known := place[key]
			was := last[s.to]
			switch {
			case !known:
				once.Violate(fmt.Sprintf("job %s has heard %q, which nobody has sent", h.job, key))
				continue
			case by[key] != "":
				once.Violate(fmt.Sprintf("job %s has heard %s, and so has job %s", h.job, key, by[key]))
			case was.index > s.index:
				order.Violate(fmt.Sprintf("job %s has heard %s of index %d before %s of index %d", h.job, was.key, was.index, key, s.index))
			}
			by[key], last[s.to] = h.job, s
		}
	}
	for key := range told {
		kept.Count++
		if _, ok := place[key]; !ok {
			kept.Violate("signal " + key + " was acknowledged, and is not in the log")
		}
	}
	return []evidence.Verdict{once, order, kept}
}
