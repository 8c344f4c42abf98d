package kernel_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// Failures, trials, drains and an upgrade meet in a fleet of unlike workers. The invariants hold after
// every entry, a replica that keeps restarting agrees, and all jobs end once the trouble is over.
func TestFleet_RandomTrouble(t *testing.T) {
	seeds := uint64(2)
	if testrun.Nightly() {
		seeds = 60
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			f := troubledFleet{h: fsmtest.NewHarness(t), r: rand.New(rand.NewPCG(seed, 7))}
			f.apply(kernel.FinishUpgrade(meta.Version6))
			for range 4 {
				f.start()
			}
			for step := range 150 {
				if step == 30 {
					f.apply(kernel.FinishUpgrade(meta.Version))
				}
				f.h.Now += f.r.Int64N(3_000)
				f.disturb()
			}
			f.h.CheckColdReplica()
			f.h.M.Opts.CheckInvariants = false
			f.start()
			for range 300 {
				f.h.Now += 5_000
				f.report(func(g txn.Grant) *fsmpb.Command { return fsmtest.Complete(g, `1`) })
			}
			if s := f.h.M.State; s.JobsSucceeded+s.JobsFailed != s.JobsSubmitted {
				t.Errorf("%d of %d jobs have ended", s.JobsSucceeded+s.JobsFailed, s.JobsSubmitted)
			}
		})
	}
}

type troubledFleet struct {
	h    *fsmtest.Harness
	r    *rand.Rand
	held []txn.Grant
}

func (f *troubledFleet) apply(cmds ...*fsmpb.Command) *txn.Result {
	r := f.h.Apply(cmds...)
	f.held = append(f.held, r.Grants...)
	return r
}

func (f *troubledFleet) start() {
	open := isolating(fsmtest.OpenWorker(fmt.Sprint("w", f.h.Index), 1+f.r.Uint32N(4), "t"))
	o := open.GetOpenSession()
	o.Queues = append(o.Queues, &fsmpb.QueueSlots{Queue: "other", Slots: 2})
	o.Version, o.Slots, o.Strict = fmt.Sprint("v", f.r.IntN(2)), f.r.Uint32N(2)*(1+f.r.Uint32N(4)), f.r.IntN(3) == 0
	f.apply(fsmtest.Prefetch(f.apply(open).Answers[0].Session, "default", 16*f.r.IntN(2)))
}

// report applies the reports that outcome gives, and leaves the tasks running for which it gives nil.
func (f *troubledFleet) report(outcome func(txn.Grant) *fsmpb.Command) {
	var cmds []*fsmpb.Command
	f.held = slices.DeleteFunc(f.held, func(g txn.Grant) bool {
		c := outcome(g)
		if c != nil {
			cmds = append(cmds, c)
		}
		return c != nil
	})
	f.apply(cmds...)
}

func (f *troubledFleet) disturb() {
	sessions := f.h.Sessions()
	session := sessions[f.r.IntN(len(sessions))]
	switch n := f.r.IntN(20); {
	case n < 3:
		o := dag.Options{Queue: []string{"default", "other"}[f.r.IntN(2)], Tolerate: 100, Retry: dag.Retry{MaxAttempts: 6, CrashLimit: 2, FirstMS: 100}}
		g := fsmtest.Build(f.h.T, "m", func(b *dag.Builder) { b.Output(b.Map("t", dag.Step{Task: "t", Input: dag.Input(), Options: o})) })
		submit := fsmtest.Submit(fmt.Sprint("j", f.h.Index), g, "[1"+strings.Repeat(",1", f.r.IntN(16))+"]")
		f.apply(fsmtest.With(submit, &fsmpb.JobOptions{Partition: []string{"", "", "", "p"}[f.r.IntN(4)]}))
	case n < 6:
		f.apply(fsmtest.CloseWorker(session, true))
		f.start()
	case n == 6:
		f.apply(drainWorker(session))
	case n == 7:
		f.apply(fsmtest.Connected(session, f.r.IntN(2) == 0))
	case n == 8 && len(f.held) > 0:
		f.apply(fsmtest.RetryNow(f.held[f.r.IntN(len(f.held))].Task.Job))
	default:
		f.report(func(g txn.Grant) *fsmpb.Command {
			switch {
			case g.Session%3 == 0:
				return fsmtest.Failure(g, "no mount", false)
			case f.r.IntN(6) == 0:
				return fsmtest.Complete(g, `1`)
			}
			return nil
		})
	}
}
