package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/nemesis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/timeseries"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
)

// These are the modes of a run:
//
//   - Safety injects and heals faults at random. It can miss a stall that the next fault or healing
//     happens to end.
//   - Liveness injects one lasting fault that spares a majority, and requires progress.
//   - Quiet injects no faults, and requires that the leader stays.
//   - Strained is like Quiet with slow disks, and does not excuse an overloaded machine.
const (
	Safety   = "safety"
	Liveness = "liveness"
	Quiet    = "quiet"
	Strained = "strained"
)

const (
	// election is the default election timeout of cluster.Config.
	election = 500 * time.Millisecond
	// loadFactor multiplies all time limits, to allow for loaded machines.
	loadFactor = 3
	// progressWithin is how long the cluster may stall after a fault or its healing: three
	// elections, plus 2 s for clients to find the leader.
	progressWithin = loadFactor * (3*election + 2*time.Second)
	// After that, progress must continue for steadyFor, with no gap longer than steadyGap.
	steadyFor = 20 * time.Second
	steadyGap = loadFactor * timeseries.GapLeast
	warmUp    = 3 * time.Second
)

// lasting lists the nemeses that leave a connected majority, and so suit the Liveness mode.
var lasting = []string{
	"kill-leader", "kill-one", "kill-worker", "pause-leader", "pause-one", "pause-worker", "partition-one", "partition-leader", "partition-half",
	"one-way-in", "one-way-out", "disk-hang", "disk-error",
}

// chooseMode validates the mode, and extends the run if the mode needs more time.
func (t *trial) chooseMode() error {
	switch t.Mode {
	case Safety:
		return nil
	case Quiet, Strained:
		if len(t.nemeses) > 0 || t.work.Moves {
			return fmt.Errorf("mode %s allows no nemesis, and no workload that transfers leadership", t.Mode)
		}
		return nil
	case Liveness:
	default:
		return fmt.Errorf("unknown mode %q: use %s, %s, %s or %s", t.Mode, Safety, Liveness, Quiet, Strained)
	}
	if len(t.nemeses) != 1 || !slices.Contains(lasting, t.nemeses[0].Name) {
		return fmt.Errorf("mode %s needs exactly one nemesis that leaves a majority connected: one of %v", Liveness, lasting)
	}
	t.Time = max(t.Time, warmUp+t.bound()+steadyFor)
	return nil
}

// bound returns the time within which the cluster must make progress after a lasting fault.
func (t *trial) bound() time.Duration {
	if t.nemeses[0].Inside {
		return progressWithin + nemesis.StallTimeout // the node must first detect the disk failure
	}
	return progressWithin
}

// strikeUntilEnd injects one fault, and heals it only after the load has ended.
func (t *trial) strikeUntilEnd(working, ctx context.Context) error {
	r := rand.New(rand.NewPCG(t.Seed, 1<<32))
	if !wait.Sleep(working, warmUp) {
		return nil
	}
	nem := t.nemeses[0]
	finding, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	target, heal, err := nem.Strike(finding, t.site, r)
	if err != nil {
		return fmt.Errorf("nemesis %s: %w", nem.Name, err)
	}
	begin := t.history.Now()
	t.Note("%6.1fs  %s, until the load ends: %s", begin.Seconds(), nem.Name, target)
	<-working.Done()
	loaded := t.history.Now()
	effect, err := heal(ctx)
	if err := t.prove(nem, err); err != nil {
		return fmt.Errorf("nemesis %s: heal: %w", nem.Name, err)
	}
	t.Note("%6.1fs  fault over; its effect: %s", t.history.Now().Seconds(), cmp.Or(effect, "none observed"))
	t.evidence.Faults = append(t.evidence.Faults, evidence.Fault{Nemesis: nem.Name, Target: target, Begin: begin, End: t.history.Now(), Effect: effect})
	t.evidence.Settled = append(t.evidence.Settled, progress(t.history.Ops(), begin, loaded, t.bound())...)
	return nil
}

// progress checks that operations succeeded while a lasting fault was active.
func progress(ops []history.Op, begin, end, bound time.Duration) []evidence.Verdict {
	soon := evidence.Verdict{
		ID: "L1",
		Rule: fmt.Sprintf("with a minority permanently down, a new operation succeeds within %v (%d x (3 elections of %v + 2 s))",
			bound, loadFactor, election),
		Count: 1,
	}
	steady := evidence.Verdict{ID: "L1", Rule: fmt.Sprintf("after that, an operation succeeds at least every %v, for %v", steadyGap, steadyFor)}
	first := end
	for _, op := range ops {
		if op.Outcome == history.OK && op.Begin >= begin {
			first = min(first, op.End)
		}
	}
	if took := first - begin; took > bound || first == end {
		soon.Violate(fmt.Sprintf("after the fault at %v, no operation succeeded for %v", begin.Round(time.Millisecond), took.Round(time.Millisecond)))
		return []evidence.Verdict{soon}
	}
	soon.Rule += fmt.Sprintf("; it took %v", (first - begin).Round(time.Millisecond))
	var after []history.Op
	for _, op := range ops {
		if op.Outcome == history.OK && op.End >= first {
			op.Begin, op.End = op.Begin-first, op.End-first
			after = append(after, op)
			steady.Count++
		}
	}
	for _, g := range timeseries.Gaps(after, nil, end-first) {
		if g.Length() > steadyGap {
			steady.Violate(fmt.Sprintf("no operation succeeded from %v to %v",
				(g.Begin + first).Round(time.Millisecond), (g.End + first).Round(time.Millisecond)))
		}
	}
	if end-first < steadyFor {
		steady.Violate(fmt.Sprintf("only %v of the run remained to observe progress", (end - first).Round(time.Millisecond)))
	}
	return []evidence.Verdict{soon, steady}
}

// recovered checks that an operation succeeded soon after each healing.
func recovered(all []timeseries.Recovery) evidence.Verdict {
	v := evidence.Verdict{
		ID: "L1",
		Rule: fmt.Sprintf("after each fault is healed, an operation succeeds within %v (%d x (3 elections of %v + 2 s))",
			progressWithin, loadFactor, election),
	}
	var longest time.Duration
	for _, r := range all {
		if !r.Done && r.Took < progressWithin {
			continue // the next fault came before the deadline
		}
		v.Count++
		longest = max(longest, r.Took)
		if r.Took > progressWithin {
			v.Violate(fmt.Sprintf("%s, healed at %v: no operation succeeded for another %v",
				r.Nemesis, r.Healed.Round(time.Millisecond), r.Took.Round(time.Millisecond)))
		}
	}
	if v.Count > 0 {
		v.Rule += fmt.Sprintf("; the slowest took %v", longest.Round(time.Millisecond))
	}
	return v
}

// strainedSync is how much longer each sync takes in the mode Strained.
const strainedSync = 500 * time.Millisecond

// strain makes the disks of all nodes slow while the load lasts.
func (t *trial) strain(working, ctx context.Context) error {
	slow := faultclient.Order{Disk: faultclient.Disk{Does: faultclient.Slow, Log: true, State: true, Delay: strainedSync, SyncsOnly: true}}
	if _, err := t.orderAll(ctx, slow); err != nil {
		return err
	}
	<-working.Done()
	slowed, err := t.orderAll(ctx, faultclient.Order{})
	if err == nil && slowed == 0 {
		err = errors.New("no fsync was delayed: increase --time")
	}
	t.Note("%6.1fs  %d fsyncs were delayed by %v", t.history.Now().Seconds(), slowed, strainedSync)
	return err
}

func (t *trial) orderAll(ctx context.Context, o faultclient.Order) (slowed int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	for _, n := range t.site.Nodes {
		effects, err := faultclient.Give(ctx, n.Faults, o)
		if err != nil {
			return slowed, fmt.Errorf("inject a disk fault on node %s: %w", n.ID, err)
		}
		slowed += int64(effects.Slowed)
	}
	return slowed, nil
}

// upgradeGap is the longest availability gap allowed during an upgrade.
const upgradeGap = loadFactor * timeseries.GapLeast

// steady checks that the cluster stayed available during an upgrade.
func (t *trial) steady(gaps []timeseries.Gap) []evidence.Verdict {
	at := slices.IndexFunc(t.nemeses, func(n nemesis.Nemesis) bool { return n.From != "" })
	if at < 0 {
		return nil
	}
	v := evidence.Verdict{ID: "U2", Rule: fmt.Sprintf("during a rolling upgrade, an operation succeeds at least every %v", upgradeGap), Count: 1}
	for _, g := range gaps {
		if slices.Equal(g.Faults, []string{t.nemeses[at].Name}) && g.Length() > upgradeGap+t.evidence.Lag {
			v.Violate(fmt.Sprintf("no operation succeeded from %v to %v", g.Begin.Round(time.Millisecond), g.End.Round(time.Millisecond)))
		}
	}
	return []evidence.Verdict{v}
}
