package workload

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
)

// turn is an event of a relay in the log: submitted, granted (a task of it or of a child) or ended.
type turn struct {
	name, event string
	index       uint64
}

func checkFunctions(e *evidence.Evidence) []evidence.Verdict {
	var turns []turn
	names := map[fsm.JobID]string{}
	for _, entry := range e.Ledger.Entries {
		if entry.Result == nil { // an entry of Raft itself
			continue
		}
		for i, c := range entry.Commands {
			s, a := c.GetSubmitJob(), entry.Result.Answers[i]
			if strings.Contains(s.GetKey(), "/") && a.Refusal == nil && !a.Existing && !a.Again {
				names[a.Job], turns = s.Key, append(turns, turn{s.Key, "submitted", entry.Index})
			}
		}
		for _, f := range entry.Result.Finished {
			if name := names[f.Job]; name != "" {
				turns = append(turns, turn{name, "ended", entry.Index})
			}
		}
		for _, g := range entry.Result.Grants {
			if name := g.Headers[relayHeader]; name != "" {
				turns = append(turns, turn{name, "granted", entry.Index})
			}
		}
	}
	return []evidence.Verdict{judgeSlips(succeeded(e.Ops, "request")), judgeTurns(turns), judgeRelays(succeeded(e.Ops, "await"))}
}

// judgeSlips checks the replies to all requests. A request that a desk has consumed twice leaves a
// number that no caller got.
func judgeSlips(replies []history.Op) evidence.Verdict {
	v := evidence.Verdict{ID: "S14", Rule: "every request is consumed once, and its caller always gets the same reply, which is its own"}
	numbers := map[string]map[string]int{} // by desk and request
	for _, op := range replies {
		v.Count++
		name, text, _ := strings.Cut(op.Value, " ")
		n, _ := strconv.Atoi(text)
		if numbers[groupOf(op.Key)] == nil {
			numbers[groupOf(op.Key)] = map[string]int{}
		}
		if was, again := numbers[groupOf(op.Key)][op.Key]; name != op.Key || (again && was != n) {
			v.Violate(fmt.Sprintf("request %s got the reply %q; its earlier number was %d", op.Key, op.Value, was))
		}
		numbers[groupOf(op.Key)][op.Key] = n
	}
	for desk, of := range numbers {
		for i, n := range slices.Sorted(maps.Values(of)) {
			if n != i+1 {
				v.Violate(fmt.Sprintf("desk %s gave reply %d the number %d", desk, i+1, n))
				break
			}
		}
	}
	return v
}

// judgeTurns checks that only the oldest unfinished relay of a key has tasks.
func judgeTurns(turns []turn) evidence.Verdict {
	v := evidence.Verdict{ID: "S15", Rule: "the jobs of a key with the policy wait run one at a time, in order of submission"}
	queues := map[string][]string{}
	for _, t := range turns {
		key := groupOf(t.name)
		switch q := queues[key]; t.event {
		case "submitted":
			queues[key] = append(q, t.name)
		case "ended":
			queues[key] = slices.DeleteFunc(q, func(name string) bool { return name == t.name })
		default:
			if v.Count++; len(q) == 0 || q[0] != t.name {
				v.Violate(fmt.Sprintf("index %d: a task of %s starts, but the queue of its key begins with %q", t.index, t.name, q[:min(len(q), 1)]))
			}
		}
	}
	return v
}

func judgeRelays(results []history.Op) evidence.Verdict {
	v := evidence.Verdict{ID: "S16", Rule: "a recorded step of a durable function keeps its result"}
	for _, op := range results {
		if v.Count++; op.Value != "true" {
			v.Violate(fmt.Sprintf("job %s saw a step's result change", op.Key))
		}
	}
	return v
}
