// Package runner is the test runner. [Run] starts a cluster, runs one workload while
// nemeses inject faults, heals the cluster, and checks the evidence. One such run is called a
// trial.
package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/nemesis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/jepsen-lite/internal/workload"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// Config configures a trial. Zero values select the defaults.
type Config struct {
	Nodes, Workers int           // default 3 and 4
	NonVoter       bool          // add a node that stays a non-voter
	Clients        int           // default 8
	Rate           int           // tasks per second in the steady workload; default 5,000
	Workload       string        // default "submit"
	Nemeses        []string      // default: no faults
	Time           time.Duration // duration of the load; default 30 s
	Settle         time.Duration // time for all jobs to finish after healing; default 5 min
	Seed           uint64        // default: random
	Mode           string        // Safety (default), Liveness, Quiet or Strained
	Race           bool          // build the nodes with the race detector
	LogStore       string        // "wal" (default) or "bolt"
	Proxy          bool          // clients and workers reach the nodes only through an HTTP load balancer
	Secure         bool          // enable mutual TLS and tokens
	Dir            string        // empty directory for the run's artifacts
	// Command starts a process of the run: an executable, and the arguments before the sub-command.
	Command []string
	// NodeBinary is the jepsen-lite binary for the nodes. Faults inside nodes need one built with
	// the chaos tag. By default the nodes use Command, or a binary built on demand.
	NodeBinary string
	// WorkerBinary is the jepsen-lite binary for the workers. By default they use Command.
	WorkerBinary string
	// BuildDir is where a binary is built on demand, so that trials can share it. The default is
	// Dir.
	BuildDir string
	// Program is the command line up to "run", for the command that repeats the trial.
	Program string
	Note    func(format string, args ...any) // prints progress messages
}

func (c Config) withDefaults() Config {
	c.Nodes = cmp.Or(c.Nodes, 3)
	c.Workers = cmp.Or(c.Workers, 4)
	c.Clients = cmp.Or(c.Clients, 8)
	c.Workload = cmp.Or(c.Workload, "submit")
	c.Rate = cmp.Or(c.Rate, workload.SteadyRate)
	c.Mode, c.LogStore = cmp.Or(c.Mode, Safety), cmp.Or(c.LogStore, "wal")
	c.Program = cmp.Or(c.Program, "go run ./jepsen-lite")
	c.Time, c.Settle = cmp.Or(c.Time, 30*time.Second), cmp.Or(c.Settle, settleTimeout)
	for c.Seed == 0 {
		c.Seed = rand.Uint64N(1 << 32)
	}
	if c.Note == nil {
		c.Note = func(string, ...any) {}
	}
	return c
}

const (
	startTimeout = 60 * time.Second
	// settleTimeout is generous because of loaded machines, where three nodes with a tenth of a
	// core keep losing their leader. Recovery time is checked separately, by the gaps and the
	// Liveness mode.
	settleTimeout = 5 * time.Minute
	stopTimeout   = 20 * time.Second
	// maxRate limits Config.Rate, and with it the calls in flight, each of which has a goroutine.
	maxRate = 50_000
	// minOps is the number of successful operations below which a run is inconclusive.
	minOps = 50
)

// trial is the state of a run.
type trial struct {
	Config
	work     workload.Workload
	nemeses  []nemesis.Nemesis
	site     *testcluster.Site
	client   *sdk.Client
	history  *history.Recorder
	evidence evidence.Evidence
	// experience is set when all processes have ended.
	experience experience

	nodeCommand []string // nil to use Command
	older       []string // older release that the nodes start with, or nil
	breakable   bool     // the nodes need in-process fault injection
}

// Run runs one trial. Violations are reported in the summary. An error means that the trial could
// not be completed or checked.
func Run(ctx context.Context, c Config) (_ *Summary, err error) {
	t := &trial{Config: c.withDefaults()}
	t.evidence.Dir = t.Dir
	if _, err := cluster.LogsIn(t.LogStore); err != nil {
		return nil, err
	}
	if t.Rate < 1 || t.Rate > maxRate {
		return nil, fmt.Errorf("invalid --rate %d: use 1 to %d tasks per second", t.Rate, maxRate)
	}
	if t.work, err = workload.Find(t.Workload); err != nil {
		return nil, err
	}
	if t.nemeses, err = nemesis.Find(t.Nemeses); err != nil {
		return nil, err
	}
	t.evidence.Moves, t.evidence.Strained = t.work.Moves, t.Mode == Strained
	t.Secure = t.Secure || slices.ContainsFunc(t.nemeses, func(n nemesis.Nemesis) bool { return n.Secure })
	if err := t.chooseMode(); err != nil {
		return nil, err
	}
	if err := t.chooseNodes(ctx); err != nil {
		return nil, err
	}
	if err := t.chooseOlder(ctx); err != nil {
		return nil, err
	}
	began := time.Now()
	if err := t.load(ctx); err != nil {
		return nil, err
	}
	return t.judge(ctx, time.Since(began))
}

// load starts the cluster, runs the workload and the nemeses, collects the evidence that needs live
// nodes, and stops the cluster.
func (t *trial) load(ctx context.Context) (err error) {
	var workerCommand []string
	if t.WorkerBinary != "" {
		workerCommand = []string{t.WorkerBinary}
	}
	t.site, err = testcluster.New(testcluster.Config{
		Dir: t.Dir, Nodes: t.Nodes, Workers: t.Workers, Spares: t.work.Spares, NonVoter: t.NonVoter,
		Command: t.Command, WorkerCommand: workerCommand,
		NodeCommand: t.nodeCommand, OlderCommand: t.older, OlderWorkers: t.older != nil && !t.work.OwnOnly,
		Breakable: t.breakable, Secure: t.Secure, Proxy: t.Proxy,
		NodeArgs: t.nodeArgs(), WorkerArgs: []string{"--workload", t.Workload, "--dir", t.Dir},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.site.Close()) }()
	ready, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := t.site.Start(ready); err != nil {
		return err
	}
	if t.client, err = t.site.NewClient(); err != nil {
		return err
	}
	defer t.client.Close()
	if t.history, err = history.Create(filepath.Join(t.Dir, "history.jsonl")); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.history.Close()) }()
	observing, err := t.observe(ctx)
	if err != nil {
		return err
	}
	defer observing.close() // after an error; otherwise it is closed below

	load := &workload.Load{Site: t.site, Client: t.client, History: t.history, Dir: t.Dir, Seed: t.Seed, Clients: t.Clients, Rate: t.Rate}
	working, cancel := context.WithTimeout(ctx, t.Time)
	defer cancel()
	var both, watching sync.WaitGroup
	var workErr, faultErr error
	watched, unwatch := context.WithCancel(ctx)
	defer watching.Wait()
	defer unwatch()
	watching.Go(func() { t.watch(watched) })
	both.Go(func() {
		workErr = t.work.Run(working, load)
		t.evidence.Load = t.history.Now() // the last fault may be healed later
	})
	both.Go(func() { faultErr = t.strike(working, ctx) })
	both.Wait()
	t.evidence.Start = t.history.Start()
	if err := errors.Join(workErr, faultErr); err != nil {
		return err
	}
	if err := t.revive(); err != nil {
		return err
	}
	observing.healed()
	t.Note("load stopped; waiting for all acknowledged jobs to finish")
	settling, cancel := context.WithTimeout(ctx, t.Settle)
	defer cancel()
	settled := evidence.Verdict{ID: "L1", Rule: "after the faults are healed, every job finishes and every kind of operation succeeds", Count: 1}
	if err := t.work.Settle(settling, load); err != nil {
		settled.Violate(err.Error())
	}
	t.evidence.Settled = append(t.evidence.Settled, settled)
	if settled.Held() { // otherwise the run has failed, and the cluster may serve nobody
		observing.awaitLastRound()
	}
	if err := observing.close(); err != nil {
		return err
	}
	unwatch()
	watching.Wait()
	return t.finish(ctx)
}

// strike injects faults until working is done. In Safety mode it runs each nemesis once and then
// picks at random, one fault at a time. The seed determines the order and the pauses.
func (t *trial) strike(working, ctx context.Context) error {
	switch {
	case t.Mode == Strained:
		return t.strain(working, ctx)
	case len(t.nemeses) == 0:
		return nil
	case t.Mode == Liveness:
		return t.strikeUntilEnd(working, ctx)
	}
	r := rand.New(rand.NewPCG(t.Seed, 1<<32))
	between := func(least, most time.Duration) time.Duration {
		return least + time.Duration(r.Int64N(int64(most-least+1)))
	}
	for n := 0; wait.Sleep(working, between(500*time.Millisecond, 2*time.Second)); n++ {
		nem := t.nemeses[n%len(t.nemeses)]
		if n >= len(t.nemeses) {
			nem = t.nemeses[r.IntN(len(t.nemeses))]
		}
		if !wait.Sleep(working, nem.Lead) {
			break
		}
		finding, cancel := context.WithTimeout(ctx, startTimeout)
		begin := t.history.Now()
		target, heal, err := nem.Strike(finding, t.site, r)
		cancel()
		if err != nil {
			return fmt.Errorf("nemesis %s: %w", nem.Name, err)
		}
		t.Note("%6.1fs  %s: %s", begin.Seconds(), nem.Name, target)
		wait.Sleep(working, between(nem.Least, nem.Most))
		effect, err := heal(ctx)
		if err := t.prove(nem, err); err != nil {
			return fmt.Errorf("nemesis %s: heal: %w", nem.Name, err)
		}
		end := t.history.Now()
		t.Note("%6.1fs  fault over; its effect: %s", end.Seconds(), cmp.Or(effect, "none observed"))
		t.evidence.Faults = append(t.evidence.Faults, evidence.Fault{
			Nemesis: nem.Name, Target: target, Begin: begin, End: end, Effect: effect, Reachable: nem.Reachable,
		})
	}
	return nil
}

// prove records the result of a nemesis that checks its own invariant. A *nemesis.Broken error
// becomes a violation, and any other error is returned.
func (t *trial) prove(nem nemesis.Nemesis, err error) error {
	if nem.Proves == nil {
		return err
	}
	i := slices.IndexFunc(t.evidence.Settled, func(v evidence.Verdict) bool { return v.ID == nem.Proves.ID && v.Rule == nem.Proves.Text })
	if i < 0 {
		i = len(t.evidence.Settled)
		t.evidence.Settled = append(t.evidence.Settled, evidence.Verdict{ID: nem.Proves.ID, Rule: nem.Proves.Text})
	}
	t.evidence.Settled[i].Count++
	if broken, ok := errors.AsType[*nemesis.Broken](err); ok {
		t.Note("VIOLATED: %v", err)
		t.evidence.Settled[i].Violate(broken.What)
		return nil
	}
	return err
}

// finish collects the nodes' final hashes and counters, and stops all processes. A cluster that has
// not settled may be unable to commit the hash command. It is then checked up to the highest index
// that a node applied.
func (t *trial) finish(ctx context.Context) error {
	timeout, settled := settleTimeout, true
	for i := range t.evidence.Settled {
		v := &t.evidence.Settled[i]
		settled = settled && (v.ID != "L1" || v.Held())
	}
	if !settled {
		timeout = t.Settle
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := t.revive(); err != nil {
		return err
	}
	if err := t.site.StopWorkers(ctx); err != nil {
		t.evidence.Exits = append(t.evidence.Exits, err.Error())
	}
	asked, cancel := context.WithTimeout(ctx, timeout/2)
	defer cancel()
	hashed := t.hashes(asked)
	if hashed != nil && settled {
		return hashed
	}
	for _, n := range t.site.Nodes {
		looking, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		st, err := t.site.Status(looking, n)
		cancel()
		if err != nil && (t.gone(n) || !settled) {
			continue
		}
		if err != nil {
			return fmt.Errorf("node %s after healing: %w", n.ID, err)
		}
		t.evidence.Counters = st.GetCounters()
		if hashed != nil {
			t.evidence.FinalIndex = max(t.evidence.FinalIndex, st.GetAppliedIndex())
		}
	}
	stopping, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if p := t.site.NonVoter; p != nil {
		if err := t.site.Leave(stopping, p, t.evidence.FinalIndex); err != nil {
			t.evidence.Exits = append(t.evidence.Exits, err.Error())
		}
	}
	if err := t.site.StopNodes(stopping); err != nil {
		t.evidence.Exits = append(t.evidence.Exits, err.Error())
	}
	return nil
}

// hashes collects every node's state hash at one index. A node that skips that index by installing
// a snapshot has no hash, and then hashes tries again at a later index.
func (t *trial) hashes(ctx context.Context) error {
	const tries = 3
	for n := 1; ; n++ {
		all, err := t.hashesOnce(ctx)
		if err != nil || all || n == tries {
			return err
		}
	}
}

// hashesOnce reports whether all nodes knew their hash.
func (t *trial) hashesOnce(ctx context.Context) (all bool, err error) {
	var index uint64
	err = t.client.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		answer, err := api.HashState(ctx, &apiv1.HashStateRequest{})
		index = answer.GetIndex()
		return err
	})
	if err != nil {
		return false, fmt.Errorf("hash the state: %w", err)
	}
	all = true
	t.evidence.Final, t.evidence.FinalIndex = map[string]string{}, index
	nodes := t.site.Nodes
	if p := t.site.NonVoter; p != nil {
		nodes = append(slices.Clone(nodes), p.Node())
	}
	for _, n := range nodes {
		hash, err := t.hash(ctx, n, index)
		if err != nil && t.gone(n) {
			continue
		}
		if err != nil {
			return false, fmt.Errorf("get the state hash of node %s: %w", n.ID, err)
		}
		t.evidence.Final[n.ID] = hash
		all = all && hash != ""
	}
	return all, nil
}

// hash fetches one node's hash, and retries while the node is unavailable. It may have just
// restarted, and the client may still hold a connection to the old process.
func (t *trial) hash(ctx context.Context, n *testcluster.Node, index uint64) (string, error) {
	api, err := t.site.API(n)
	if err != nil {
		return "", err
	}
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for {
		answer, err := api.NodeHash(ctx, &apiv1.NodeHashRequest{Index: index, WaitMs: 20_000})
		if err == nil {
			return answer.GetHash(), nil
		}
		if connect.CodeOf(err) != connect.CodeUnavailable || t.gone(n) {
			return "", err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return "", err
		}
	}
}
