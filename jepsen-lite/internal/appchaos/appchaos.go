// Package appchaos runs a cluster under faults for the user's own workers and
// clients, which connect to the nodes directly. It implements `fanfold dev --chaos` and `fanfold
// chaos app`.
package appchaos

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/coverage"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/nemesis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/stepfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
)

// Config describes a run.
type Config struct {
	Dir       string   // an empty directory
	Addresses []string // the API and Raft address of each node in turn
	Command   []string // starts jepsen-lite: an executable and the arguments before the sub-command
	Insecure  bool     // Addresses may be beyond loopback
	Seed      uint64
	Ready     func(apiAddresses []string)
	Note      func(format string, args ...any)
	App       *Application // nil: the user starts the application, and only nodes get faults
}

const (
	// stepTimeout limits each step, such as an election. It allows for a loaded machine.
	stepTimeout = time.Minute
	// maxLogBytes ends a run, because the report replays the whole log in memory.
	maxLogBytes = 256 << 20
)

type run struct {
	Config
	site   *testcluster.Site
	client *sdk.Client
	start  time.Time
	report Report

	// The rest is for Config.App.

	// workersMu guards workers and frozen while the killer runs. A fault holds it for as long as it
	// keeps a worker down.
	workersMu sync.Mutex
	workers   []*command
	frozen    *command // nil if none is
	load      *command // nil without Application.Load
	killer    *killer
	kinds     appfault.Selection
	faultLog  *log.Logger // a line for each fault, which would push a failure off the screen

	checkRan               bool   // to its end
	checkOutput, checkTail string // of a check that has failed
	evidence               evidence.Evidence
	exits, checked         evidence.Verdict
	settled                time.Time // later jobs have had no time to finish
	interrupted            []string  // at-most-once jobs that a fault has ended, as it must
	endedEarly             bool      // before Application.Time
	loadGaveUp             bool      // it has exited on a lost acknowledgment
	signalGaveUp           bool      // and that was a signal's
	unsignaled             []string  // jobs that still await signals, because their sender lost an answer
	submissions, signals   stepfault.Submissions
	undrainable            bool                             // a worker's SDK lacks the drain
	obstacles              map[[2]string]stepfault.Obstacle // by task and step
	covered                *coverage.Table
}

// Run injects faults until ctx is done. It then heals the cluster, stops it and examines its log.
func Run(ctx context.Context, c Config) (_ *Report, err error) {
	r := &run{Config: c, report: Report{Seed: c.Seed}}
	acks := filepath.Join(c.Dir, "acknowledged.txt")
	args := []string{"--" + AcksFlag, acks}
	if c.Insecure {
		args = append(args, "--insecure")
	}
	if c.App != nil {
		if r.kinds, err = appfault.Parse(c.App.Nemeses); err != nil {
			return nil, err
		}
		if err := r.aimDir().Select(r.kinds); err != nil {
			return nil, err
		}
		args = append(args, "--"+stepfault.Flag, string(r.aimDir()))
		r.warnIfMissing("--load", c.App.Load)
		r.warnIfMissing("--check", c.App.Check)
	}
	r.site, err = testcluster.New(testcluster.Config{
		Dir: c.Dir, Nodes: len(c.Addresses) / 2, Addresses: c.Addresses, Command: c.Command, NodeArgs: args,
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.site.Close()) }()
	starting, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if err := r.site.Start(starting); err != nil {
		return nil, errors.Join(err, ctx.Err())
	}
	if r.client, err = r.site.NewClient(); err != nil {
		return nil, err
	}
	defer r.client.Close()
	r.start = time.Now()
	c.Ready(r.site.Addresses())
	disturb := r.injectFaults
	if c.App != nil {
		disturb = r.testApplication
	}
	if err := disturb(ctx); err != nil {
		return nil, err
	}
	if c.App == nil {
		c.Note("Stopping the nodes and checking their logs.")
	}
	return &r.report, r.examine(context.WithoutCancel(ctx), acks)
}

// injectFaults draws everything from the seed, in an order that does not depend on timing. Each
// round has every kind of fault once.
func (r *run) injectFaults(ctx context.Context) error {
	defer func() { r.report.Duration = time.Since(r.start) }()
	names := []string{"kill-leader", "kill-one", "partition-leader", "partition-half"}
	if runtime.GOOS != "windows" {
		names = append(names, "pause-leader", "pause-one")
	}
	kinds, err := nemesis.Find(names)
	pause := time.Second
	if r.App != nil {
		kinds, err = r.applicationFaults()
		pause /= 2
	}
	if err != nil {
		return err
	}
	if len(kinds) == 0 {
		r.idle(ctx)
		return nil
	}
	random := rand.New(rand.NewPCG(r.Seed, 0))
	between := func(least, most time.Duration) time.Duration {
		return least + time.Duration(random.Int64N(int64(most-least)))
	}
	for round := 0; ; round++ {
		order := random.Perm(len(kinds))
		if r.App != nil && round == 0 {
			slices.Sort(order)
		}
		for _, i := range order {
			if !wait.Sleep(ctx, between(pause, 3*pause)) || r.logIsFull() {
				return nil
			}
			if err := r.inject(ctx, kinds[i], random, between(kinds[i].Least, kinds[i].Most)); err != nil {
				return fmt.Errorf("fault %s: %w", kinds[i].Name, err)
			}
		}
	}
}

// idle stands in for injectFaults if no random fault is selected.
func (r *run) idle(ctx context.Context) {
	for wait.Sleep(ctx, time.Second) && !r.logIsFull() {
	}
}

func (r *run) logIsFull() bool {
	full := child.DirSize(filepath.Join(r.site.Nodes[0].Data, "raft")) > maxLogBytes
	if full {
		r.Note("The log has reached %d MiB, the most that a run can check.", maxLogBytes>>20)
	}
	return full
}

// noteFault tells of a fault that begins.
func (r *run) noteFault(at time.Duration, what string) {
	const format = "%6.1fs  %s"
	if r.faultLog == nil {
		r.Note(format, at.Seconds(), what)
		return
	}
	r.faultLog.Printf(format, at.Seconds(), what)
}

// inject injects and heals one fault, and waits for the cluster to recover. The end of ctx only
// shortens the fault.
func (r *run) inject(ctx context.Context, kind nemesis.Nemesis, random *rand.Rand, length time.Duration) error {
	step, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
	defer cancel()
	before, err := r.term(step)
	if err := errors.Join(err, r.reviveWorkers()); err != nil {
		return err
	}
	struck := time.Since(r.start)
	target, heal, err := kind.Strike(step, r.site, random)
	if err != nil {
		return err
	}
	began := time.Now()
	fault := Fault{At: began.Sub(r.start), Kind: kind.Name, Target: target}
	r.noteFault(fault.At, kind.Name+" "+target)
	faulty, healed := context.WithCancel(step)
	var probing sync.WaitGroup
	probing.Go(func() { fault.Unavailable = r.longestGap(step, faulty) })
	wait.Sleep(ctx, length)
	effect, err := heal(step)
	r.evidence.Faults = append(r.evidence.Faults, evidence.Fault{Nemesis: kind.Name, Target: target, Begin: struck, End: time.Since(r.start), Effect: effect})
	fault.Length = time.Since(began)
	healed()
	probing.Wait()
	if err != nil {
		return err
	}
	after, err := r.term(step)
	fault.Failover = after != before
	r.report.Faults = append(r.report.Faults, fault)
	return err
}

// longestGap makes linearizable reads, which need a leader with a majority, until one succeeds
// after the fault has ended. It returns the longest wait for an answer.
func (r *run) longestGap(ctx, faulty context.Context) (longest time.Duration) {
	for {
		last, began := faulty.Err() != nil, time.Now()
		for ctx.Err() == nil {
			if _, err := r.client.KnownJobs(ctx); err == nil {
				break
			}
			wait.Sleep(ctx, 20*time.Millisecond)
		}
		longest = max(longest, time.Since(began))
		if last {
			return longest
		}
		wait.Sleep(faulty, 20*time.Millisecond)
	}
}

// term restarts nodes that have exited by themselves, waits for a leader and returns its term.
func (r *run) term(ctx context.Context) (uint64, error) {
	for _, n := range r.site.Nodes {
		if err := n.Process.Crashed(); err != nil {
			r.report.Exits = append(r.report.Exits, err.Error())
			if err := r.site.StartNode(n); err != nil {
				return 0, err
			}
		}
	}
	for {
		leader, err := r.site.AwaitLeader(ctx)
		if err != nil {
			return 0, err
		}
		if status, err := r.site.Status(ctx, leader); err == nil {
			r.evidence.Samples = append(r.evidence.Samples, evidence.Sample{Node: leader.ID, Leader: status.GetLeaderId(), Term: status.GetTerm()})
			return status.GetTerm(), nil
		}
	}
}
