package simulation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/checker"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/lease"
)

// observations is the input that a simulation gives to the checkers.
type observations struct {
	plan   Plan
	start  time.Time // start of the load
	ops    []history.Op
	exits  []string
	final  map[string]string
	index  uint64 // log index of the hashes in final
	logs   []committedlog.Node
	broken []evidence.Verdict // violations found during the run
	took   time.Duration
}

// judge replays the log and runs all checkers.
func judge(f observations) ([]evidence.Verdict, evidence.Submissions, *committedlog.Ledger, error) {
	replay, err := committedlog.Read(context.Background(), f.logs, f.plan.Tier != TierCore || f.plan.Seed%8 == 0)
	if err != nil {
		return f.broken, evidence.Submissions{}, replay, err
	}
	e := &evidence.Evidence{
		Ops: f.ops, Ledger: replay, Final: f.final, FinalIndex: f.index, Exits: f.exits, Duration: f.took, Start: f.start, Faults: wrongClocks(f.plan, f.took),
		Moves: len(f.plan.Faults) > 0 || f.plan.Crash != nil,
	}
	verdicts := slices.Concat(f.broken, checker.Check(e), []evidence.Verdict{ticks(replay), checkConcurrency(replay), uniques(e)})
	return verdicts, e.Submissions, replay, nil
}

// wrongClocks describes the plan's clock offsets as faults, in the format that the checkers parse.
func wrongClocks(p Plan, took time.Duration) (all []evidence.Fault) {
	add := func(off, from time.Duration) {
		if off != 0 {
			all = append(all, evidence.Fault{
				Nemesis: "clock", Target: fmt.Sprintf("clock %+.1f s", off.Seconds()), Begin: from,
				End: took + time.Hour, Effect: "planned fault",
			})
		}
	}
	// Successive crashes may restart every node, so that none keeps the elapsed time. Treat that as
	// a blackout.
	downs := map[string]int{"blackout": p.Nodes, "kill": 1, "power": 1, "leader-kill": 1, "write-crash": 1}
	down := 0
	for _, f := range p.Faults { // in the order of their times
		down += downs[f.Kind]
		if down >= p.voters() {
			all = append(all, evidence.Fault{Nemesis: "blackout", Target: "all nodes", Begin: f.At, End: f.At + f.For, Effect: "planned fault"})
			break
		}
	}
	for i, offset := range p.Clocks {
		add(offset, -time.Hour)
		for _, f := range p.Faults {
			if f.Kind == "clock-jump" && f.Node == i {
				offset += f.jump()
				add(offset, f.At)
			}
			if f.Kind == "clock-drift" && f.Node == i {
				offset += f.drift() * (f.For/driftStep + 1)
				add(offset, f.At)
			}
		}
	}
	return all
}

// broken returns the verdicts with violations.
func broken(all []evidence.Verdict) (out []evidence.Verdict) {
	for _, v := range all {
		if !v.Held() {
			out = append(out, v)
		}
	}
	return out
}

// ticks checks that every scheduled run created one job, and that the schedule's counters agree.
func ticks(replay *committedlog.Ledger) evidence.Verdict {
	one := evidence.Verdict{ID: "T2", Rule: "each scheduled run creates exactly one job"}
	v := replay.Machine.View()
	defer v.Close()
	type tick struct {
		schedule string
		ms       int64
	}
	jobs := map[tick]fsm.JobID{}
	count := map[string]uint64{}
	var after fsm.JobID
	for {
		page, next, err := v.Jobs(fsm.JobFilter{}, after, 500)
		if err != nil {
			one.Violate(err.Error())
			return one
		}
		for _, j := range page {
			if j.Schedule == "" {
				continue
			}
			one.Count++
			at := tick{j.Schedule, j.TickMS}
			if was, ok := jobs[at]; ok {
				one.Violate(fmt.Sprintf("schedule %s has jobs %s and %s for the run at %d", j.Schedule, was, j.ID, j.TickMS))
			}
			jobs[at] = j.ID
			count[j.Schedule]++
		}
		after = next
		if after.IsZero() {
			break
		}
	}
	all, _, err := v.Schedules("default", "", 1000)
	if err != nil {
		one.Violate(err.Error())
	}
	for _, s := range all {
		if s.Fired != count[s.Set.Name] || s.Missed+s.Skipped+s.Refused > 0 {
			one.Violate(fmt.Sprintf("schedule %s counts %d fired, %d missed, %d skipped and %d rejected runs, but has %d jobs",
				s.Set.Name, s.Fired, s.Missed, s.Skipped, s.Refused, count[s.Set.Name]))
		}
	}
	return one
}

// checkConcurrency checks the concurrency limit of limitedTask at every log entry.
func checkConcurrency(replay *committedlog.Ledger) evidence.Verdict {
	limit := evidence.Verdict{ID: "T4", Rule: "the workload's limited task never exceeds its concurrency limit"}
	runs := map[fsm.Fence]uint64{} // sessions by lease
	for _, entry := range replay.Entries {
		if entry.Result == nil {
			continue
		}
		for i, c := range entry.Commands {
			if entry.Result.Answers[i].Refusal != nil {
				continue
			}
			lease.End(runs, c, func(session uint64) uint64 { return session })
		}
		for _, r := range entry.Result.Revokes {
			delete(runs, r.Fence)
		}
		for _, g := range entry.Result.Grants {
			if g.Kind != limitedTask {
				continue
			}
			limit.Count++
			runs[g.Fence] = g.Session
			if len(runs) > limitedN {
				limit.Violate(fmt.Sprintf("index %d: %d tasks are running once %s is dispatched; the limit is %d", entry.Index, len(runs), g.Task, limitedN))
			}
		}
	}
	return limit
}

// uniques checks that acknowledged jobs with a unique key exist. They have no idempotency key, so
// the general checkers do not cover them.
func uniques(e *evidence.Evidence) evidence.Verdict {
	there := evidence.Verdict{ID: "S1", Rule: "an acknowledged submission with a unique key returns a job that exists"}
	v := e.Ledger.Machine.View()
	defer v.Close()
	for _, op := range e.Ops {
		if op.Kind != "unique" || op.Outcome != history.OK {
			continue
		}
		there.Count++
		id, err := fsm.ParseJobID(op.Value)
		if err == nil {
			_, _, err = v.JobHead(id)
		}
		if err != nil {
			there.Violate(fmt.Sprintf("job %s, acknowledged at %v: %v", op.Value, op.End, err))
		}
	}
	return there
}

// runningJob describes an unfinished job, or returns "" if there is none.
func runningJob(m *fsm.Machine) string {
	v := m.View()
	defer v.Close()
	jobs, _, err := v.Jobs(fsm.JobFilter{State: fsm.JobRunning}, fsm.JobID{}, 1)
	switch {
	case err != nil:
		return err.Error()
	case len(jobs) == 0:
		return ""
	}
	return fmt.Sprintf("job %s with key %q is still running: %+v", jobs[0].ID, jobs[0].Key, jobs[0].Steps)
}
