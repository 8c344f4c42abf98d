// Package shrink finds the one kind of fault that makes an application fail its chaos test.
//
// A full run mixes all faults, so a job's story only suggests a cause. The search reruns the
// application with one kind at a time. Three things could make it blame the wrong kind, and each has
// its control: a check that fails anyway, a failure by chance, and state that an earlier run has left.
package shrink

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/report"
)

const (
	// maxConfirmations limits the runs in which a kind must fail for a second time.
	maxConfirmations = 2
	// minSettle covers a lease and a backoff. A bug that keeps a job from finishing would otherwise
	// cost the whole default of --settle in each run.
	minSettle = 20 * time.Second
	// slowStart is the least length of the runs, once a short one has ended before any work was done.
	slowStart = 30 * time.Second
)

// Trial is one run.
type Trial struct {
	Nemesis      string // a kind, or none
	Time, Settle time.Duration
	Workers      int
}

// Config describes a search.
type Config struct {
	First       []appfault.Kind // the suspects, the most likely first
	Workers     int
	Time        time.Duration // of each run; 0: as short as its fault allows
	Settle      time.Duration
	FixedSettle bool   // the user has chosen Settle, perhaps to outlast a lock
	Command     string // runs the test, if the faults and the time are added
	// Try runs the application with a new cluster, and returns the verdict and the run's directory.
	Try func(context.Context, Trial) (_ *report.Run, dir string, _ error)
	Out io.Writer
}

// outcome is the result of a trial.
type outcome struct {
	Trial
	report.Conclusion
	run *report.Run
	dir string
}

func (o *outcome) failed() bool { return o.Result == report.Failed }

func (o *outcome) tookEffect() bool {
	return slices.Contains(o.run.Effective, appfault.Kind(o.Nemesis))
}

// leftJobsWaiting reports whether more time could have changed the verdict. A held job waits forever.
func (o *outcome) leftJobsWaiting() bool {
	held := o.run.Story != nil && o.run.Story.Held
	return len(o.run.Unfinished) > 0 && !held
}

// sharesRule reports whether two trials have violated the same rule.
func (o *outcome) sharesRule(other *outcome) bool {
	return slices.ContainsFunc(o.run.Verdicts, func(v evidence.Verdict) bool {
		same := func(w evidence.Verdict) bool { return w.ID == v.ID && !w.Held() }
		return !v.Held() && slices.ContainsFunc(other.run.Verdicts, same)
	})
}

type search struct {
	Config
	settle  time.Duration              // of the runs that need not prove that a job never finishes
	least   time.Duration              // length of a run
	tried   map[appfault.Kind]*outcome // nil for a kind that does not reproduce the failure
	idle    []appfault.Kind            // never took effect
	failure *outcome                   // the latest trial that has failed
}

// Run searches, and prints each trial and the verdict. It reports whether the verdict is FAILED.
func Run(ctx context.Context, c Config) (failed bool, _ error) {
	s := &search{Config: c, settle: c.Settle, tried: map[appfault.Kind]*outcome{}}
	began := time.Now()
	before, err := s.control(ctx, s.Workers, 0)
	if err != nil {
		return false, err
	}
	if before.Result != report.Passed {
		return before.failed(), s.explainControl(ctx, before)
	}
	if !s.FixedSettle { // the control has shown how long the jobs need
		s.settle = min(s.Settle, minSettle+2*max(0, time.Since(began)-before.Time))
	}
	found, err := s.find(ctx)
	if err != nil {
		return false, err
	}
	failure := cmp.Or(found, s.failure)
	if failure == nil {
		s.printNoKind()
		return false, nil
	}
	// As long as the failed run, in case the check fails only after that much work.
	after, err := s.control(ctx, s.Workers, failure.Time)
	switch {
	case err != nil:
		return false, err
	case after.Result == report.Inconclusive:
		return false, s.explainControl(ctx, after)
	case after.failed():
		return true, s.explainLastControl(ctx, before, after)
	case found == nil:
		s.printNoKind()
	default:
		s.printKind(found)
	}
	return true, nil
}

// control runs the application without faults. A length of 0 is the shortest.
func (s *search) control(ctx context.Context, workers int, length time.Duration) (*outcome, error) {
	length = s.length(cmp.Or(length, appfault.Repeat.Info().Brief))
	o, err := s.try(ctx, Trial{Nemesis: appfault.None, Time: length, Settle: s.settle, Workers: workers})
	if err == nil && o.Result == report.Inconclusive && s.length(slowStart) > length {
		s.least = slowStart
		return s.control(ctx, workers, length)
	}
	return o, err
}

// length returns the length of a run whose fault needs the given time.
func (s *search) length(needed time.Duration) time.Duration {
	return cmp.Or(s.Time, max(s.least, needed))
}

func (s *search) try(ctx context.Context, trial Trial) (*outcome, error) {
	run, dir, err := s.Try(ctx, trial)
	if err := cmp.Or(ctx.Err(), err); err != nil { // a run that was cut short passes for nothing
		return nil, err
	}
	o := &outcome{Trial: trial, Conclusion: report.Conclude(*run), run: run, dir: dir}
	fmt.Fprintf(s.Out, "  %-19s %s\n", trial.Nemesis, s.describe(o))
	return o, nil
}

// find returns the failed trial of the first kind that reproduces the failure, or nil. The faults of
// nodes are tried only on request, because the aimed faults cover what an application sees of them.
func (s *search) find(ctx context.Context) (*outcome, error) {
	kinds := slices.Clone(s.First)
	for _, info := range appfault.All {
		if !info.OfNodes {
			kinds = append(kinds, info.Kind)
		}
	}
	for _, kind := range kinds {
		if found, err := s.reproduce(ctx, kind); found != nil || err != nil {
			return found, err
		}
	}
	return nil, nil
}

// reproduce returns a failed trial of a kind, or of a simpler one that explains its failure. It
// returns nil if there is none.
func (s *search) reproduce(ctx context.Context, kind appfault.Kind) (found *outcome, err error) {
	if earlier, known := s.tried[kind]; known {
		return earlier, nil
	}
	defer func() { s.tried[kind] = found }()
	trial := Trial{Nemesis: string(kind), Time: s.length(kind.Info().Brief), Settle: s.settle, Workers: s.Workers}
	first, err := s.try(ctx, trial)
	if err != nil {
		return nil, err
	}
	// A job that waits for a lock to expire may only have needed the time that the user allows it.
	hasty := trial.Settle < s.Settle && first.leftJobsWaiting()
	if first.failed() && !hasty {
		s.failure = first
	}
	if !first.tookEffect() {
		s.idle = append(s.idle, kind)
	}
	if !first.failed() || !first.tookEffect() {
		return nil, nil
	}
	for _, simpler := range kind.Info().Includes {
		if found, err := s.reproduce(ctx, simpler); found != nil || err != nil {
			return found, err
		}
	}
	if hasty {
		return s.confirm(ctx, first, s.Settle, 1)
	}
	return s.confirm(ctx, first, trial.Settle, maxConfirmations)
}

// confirm returns a further trial that fails as the first one did, or nil.
func (s *search) confirm(ctx context.Context, first *outcome, settle time.Duration, tries int) (*outcome, error) {
	trial := first.Trial
	trial.Settle = settle
	for range tries {
		next, err := s.try(ctx, trial)
		if err != nil {
			return nil, err
		}
		if next.tookEffect() && next.sharesRule(first) {
			return next, nil
		}
	}
	return nil, nil
}
