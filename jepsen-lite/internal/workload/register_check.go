package workload

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
)

// registerTimeout limits the linearizability search for each key.
const registerTimeout = time.Minute

func checkRegister(e *evidence.Evidence) []evidence.Verdict {
	ops := slices.DeleteFunc(slices.Clone(e.Ops), func(op history.Op) bool { return op.Node == "" })
	return judgeRegister(ops, versions(e.Ledger.Entries), e.Dir)
}

// judgeRegister checks the history against the register versions in the log.
func judgeRegister(ops []history.Op, log map[string][]version, dir string) []evidence.Verdict {
	order := evidence.Verdict{ID: "C1", Rule: "the operations on a register are linearizable"}
	untrue := evidence.Verdict{ID: "S6", Rule: "a rejected write to a register has no effect"}
	keys := map[string][]history.Op{}
	last := time.Duration(0)
	for _, op := range ops {
		keys[op.Key] = append(keys[op.Key], op)
		last = max(last, op.End)
	}
	s := commitTimesOf(ops)
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		known, phantoms := resolved(keys[key], log[key], s, last)
		order.Count++
		if text := linearizable(key, known, registerTimeout, dir); text != "" {
			order.Violate(text)
		}
		for _, op := range keys[key] {
			if op.Outcome == history.Fail {
				untrue.Count++
			}
		}
		for _, v := range phantoms {
			untrue.Violate(fmt.Sprintf("index %d: %s of key %s (%s) is in the log, but no client's call succeeded or had an unknown outcome",
				v.index, v.kind, key, v.token))
		}
	}
	return append([]evidence.Verdict{order, untrue}, indexes(ops, log)...)
}

// indexes checks the log index of each reply against the log and against earlier replies.
func indexes(ops []history.Op, log map[string][]version) []evidence.Verdict {
	fresh := evidence.Verdict{ID: "C1", Rule: "a linearizable read reflects everything that any client saw before the read started"}
	forward := evidence.Verdict{ID: "C2", Rule: "reads are monotonic: no client sees an older state after a newer one"}
	exact := evidence.Verdict{ID: "C3", Rule: "every response, even a stale one, matches the log at the index that it reports"}
	heard := highWaterOf(ops)
	newest := map[string]history.Op{} // by client
	for _, op := range ops {
		if op.Outcome != history.OK || (op.Index == 0 && op.Answer == absent) {
			continue
		}
		exact.Count++
		if text := disagrees(op, log[op.Key]); text != "" {
			exact.Violate(fmt.Sprintf("index %d: %s of key %s by %s at %v, answered by %s: %s", op.Index, op.Kind, op.Key, op.Client, op.Begin, op.Node, text))
		}
		if op.Kind == opStale {
			continue
		}
		fresh.Count++
		if before, ok := heard.before(op.Begin); ok && before.Index > op.Index {
			fresh.Violate(fmt.Sprintf("index %d: %s of key %s by %s started at %v and was answered by %s; at %v %s had already seen index %d",
				op.Index, op.Kind, op.Key, op.Client, op.Begin, op.Node, before.End, before.Client, before.Index))
		}
		forward.Count++
		if was, ok := newest[op.Client]; ok && was.Index > op.Index && was.End <= op.Begin {
			forward.Violate(fmt.Sprintf("index %d: %s of key %s at %v; %s had seen index %d at %v",
				op.Index, op.Kind, op.Key, op.Begin, op.Client, was.Index, was.End))
		}
		if newest[op.Client].Index <= op.Index {
			newest[op.Client] = op
		}
	}
	return []evidence.Verdict{fresh, forward, exact}
}

// disagrees describes how a reply differs from the log, or returns "" if it matches.
func disagrees(op history.Op, log []version) string {
	has := func(kind, token string) bool {
		return slices.ContainsFunc(log, func(v version) bool { return v.index == op.Index && v.kind == kind && v.token == token })
	}
	switch {
	case op.Index == 0:
		return "the response has no index"
	case op.Kind == opRead || op.Kind == opStale:
		if holds := valueAt(log, op.Index); holds != op.Answer {
			return fmt.Sprintf("the response is %s, but the log has %s", op.Answer, holds)
		}
	case op.Kind == opWrite && !has(opWrite, op.Value),
		op.Kind == opCreate && op.Answer == created && !has(opCreate, ""), op.Kind == opRetry && !has(opRetry, ""):
		return "it is not in the log"
	}
	return ""
}

// highWater lists the replies by arrival time, each with the highest-index reply so far.
type highWater []struct {
	at  time.Duration
	top history.Op
}

func highWaterOf(ops []history.Op) (h highWater) {
	byEnd := slices.DeleteFunc(slices.Clone(ops), func(op history.Op) bool { return op.Index == 0 })
	slices.SortFunc(byEnd, func(a, b history.Op) int { return cmp.Compare(a.End, b.End) })
	h = make(highWater, len(byEnd))
	for i, op := range byEnd {
		h[i].at, h[i].top = op.End, op
		if i > 0 && h[i-1].top.Index > op.Index {
			h[i].top = h[i-1].top
		}
	}
	return h
}

// before returns the reply with the highest index that arrived before t.
func (h highWater) before(t time.Duration) (top history.Op, ok bool) {
	n := sort.Search(len(h), func(i int) bool { return h[i].at >= t })
	if n == 0 {
		return top, false
	}
	return h[n-1].top, true
}

// registerModel is the sequential specification of a register. An unknown reply ("") matches
// anything.
var registerModel = porcupine.Model{
	Init: func() any { return absent },
	Step: func(state, input, output any) (bool, any) {
		held, op, answer := state.(string), input.(history.Op), output.(string)
		is := func(want string) bool { return answer == "" || answer == want }
		switch op.Kind {
		case opRead:
			return is(held), held
		case opWrite:
			return is(op.Value), op.Value
		case opCreate:
			if held != absent {
				return is(existing), held
			}
			return is(created), running
		}
		switch {
		case held == absent:
			return is(notFound), held
		case op.Kind == opCancel && held == running:
			return is(canceled), canceled + ":" + op.Value
		case op.Kind == opCancel: // already canceled; the first reason stays
			return is(canceled), held
		case held == running:
			return is(notEnded), held
		}
		return is(running), running // a retry of a canceled job
	},
	DescribeOperation: func(input, output any) string {
		op := input.(history.Op)
		answer := cmp.Or(output.(string), "? (in the log)")
		return fmt.Sprintf("%s %s(%s) → %s", op.Node, op.Kind, op.Value, answer)
	},
	DescribeState: func(state any) string { return state.(string) },
}

// linearizable checks the history of one register with Porcupine. If it is not linearizable, or the
// search times out, it writes an HTML visualization into dir and returns a description.
func linearizable(key string, ops []history.Op, timeout time.Duration, dir string) (violation string) {
	clients := map[string]int{}
	var list []porcupine.Operation
	for _, op := range ops {
		id, ok := clients[op.Client]
		if !ok {
			id = len(clients)
			clients[op.Client] = id
		}
		list = append(list, porcupine.Operation{ClientId: id, Input: op, Call: int64(op.Begin), Output: op.Answer, Return: int64(op.End)})
	}
	// The search is faster if the input is close to a valid order.
	slices.SortStableFunc(list, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	verdict, info := porcupine.CheckOperationsVerbose(registerModel, list, timeout)
	if verdict == porcupine.Ok {
		return ""
	}
	violation = fmt.Sprintf("key %s: its %d operations are not linearizable", key, len(ops))
	if verdict == porcupine.Unknown {
		violation = fmt.Sprintf("key %s: the linearizability check of its %d operations timed out after %v", key, len(ops), timeout)
	}
	page := filepath.Join(dir, "register-"+strings.ReplaceAll(key, "/", "-")+".html")
	if err := porcupine.VisualizePath(registerModel, info, page); err != nil {
		return violation + "; cannot draw them: " + err.Error()
	}
	return violation + ": see " + page
}
