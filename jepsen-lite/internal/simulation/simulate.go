package simulation

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	mathrand "math/rand"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// simulate runs one plan in its own synctest bubble. A panic ends the process, which is why Runner
// uses a child process.
func simulate(t *testing.T, p Plan, logger *slog.Logger) *Result {
	r := &Result{Plan: p}
	begin := cpuTime()
	synctest.Test(t, func(t *testing.T) {
		//lint:ignore SA1019 hashicorp/raft draws its timeouts from the process's source
		mathrand.Seed(int64(p.Seed))
		start := time.Now()
		var err error
		switch p.Tier {
		case TierCluster, TierLarge:
			err = simulateCluster(p, logger, r)
		case TierCore:
			err = simulateCore(p, r)
		default:
			err = fmt.Errorf("unknown tier %q", p.Tier)
		}
		if err != nil {
			r.Error = err.Error()
		}
		r.Virtual = time.Since(start)
		time.Sleep(20 * time.Second) // let goroutines that wait for stopped peers time out
		synctest.Wait()
	})
	emptyPools()
	r.CPU = cpuTime() - begin
	return r
}

// emptyPools clears all sync.Pools. Pebble pools objects that contain channels, and a channel must
// not move from one bubble to another. A pooled object survives one garbage collection, but not
// two.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}

// simulateCluster runs a plan of the cluster tier.
func simulateCluster(p Plan, logger *slog.Logger, r *Result) error {
	w := newWorld(p, logger)
	err := w.run()
	f := observations{plan: p, start: w.start}
	if err == nil && len(w.broken) == 0 {
		if f.index, f.final, err = w.hashes(); err != nil {
			w.violate("X1", "every node reports its state hash", err.Error())
			err = nil
		}
	}
	if err == nil && len(w.broken) == 0 && p.Crash != nil {
		err = w.restartAndHash(&f)
	}
	w.ending.Store(true)
	w.net.Close() // close it first, so that no node waits for its clients
	for _, n := range w.nodes {
		n.stop()
		r.Writes = append(r.Writes, n.writes)
		f.logs = append(f.logs, committedlog.Node{ID: n.peer.ID, Walk: func(visit func(cluster.LogRecord) error) error { return records(n.files, visit) }})
	}
	w.ghosts.Wait()
	f.took = time.Since(w.start)
	f.logs = append(f.logs, committedlog.Node{ID: "the first node that applied it", Walk: w.archive.records, Applied: f.index})
	for _, c := range w.archive.conflicts {
		w.violate("X2", "all nodes apply the same entry at each index", c)
	}
	f.ops = w.ops
	f.exits = w.exits
	f.broken = w.broken
	r.Fired, r.Ops = w.fired, len(w.ops)
	if err != nil {
		return err
	}
	return r.judge(f)
}

// restartAndHash stops all nodes, so that the planned crash can hit a shutdown. It then restarts
// them and collects their hashes again.
func (w *world) restartAndHash(f *observations) (err error) {
	for _, n := range w.nodes {
		n.stop()
	}
	w.later.Wait()
	w.ending.Store(true)
	if err := w.restartAll(); err != nil {
		return err
	}
	if !w.await(healTime, func() bool { return w.leader() != nil }) {
		w.violate("L1", "a healthy cluster makes progress", "no leader after all nodes were restarted")
		return nil
	}
	f.index, f.final, err = w.hashes()
	return err
}

// judge fills in the verdicts.
func (r *Result) judge(f observations) error {
	verdicts, n, replay, err := judge(f)
	if replay != nil {
		defer replay.Close()
	}
	r.Checks, r.Broken, r.Submissions = verdicts, broken(verdicts), n
	if err != nil {
		return err
	}
	r.Checked = map[string]int{}
	for _, v := range verdicts {
		r.Checked[v.ID] += v.Count
	}
	r.Entries, r.Digest = len(replay.Entries), digest(replay)
	return nil
}

// digest hashes the log's timestamps, command kinds and grants. It omits randomly generated IDs.
func digest(replay *committedlog.Ledger) string {
	h := sha256.New()
	for _, e := range replay.Entries {
		fmt.Fprintln(h, e.Index, e.Term, e.NowMS, len(e.Commands))
		for _, c := range e.Commands {
			fmt.Fprintf(h, "%T\n", c.Kind)
		}
		if e.Result != nil {
			for _, g := range e.Result.Grants {
				fmt.Fprintln(h, g.Kind, g.Task.Step, g.Task.Shard, g.Attempt, g.Session)
			}
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// Tiers lists the names of the tiers.
var Tiers = []string{TierCore, TierCluster, TierLarge}

// A tier selects how much of the real system a simulation includes.
const (
	TierCore    = "core"    // engines and state machines over a simulated Raft
	TierCluster = "cluster" // whole nodes, workers and clients
	TierLarge   = "large"   // like TierCluster, with five voters and a non-voter
)

// Result is the outcome of one plan.
type Result struct {
	Plan Plan `json:"plan"`
	// Broken holds the violated invariants. Later ones may be consequences of the first.
	Broken []evidence.Verdict `json:"broken,omitempty"`
	// Error says why the plan could not be run or checked, such as a panic or a hang.
	Error string `json:"error,omitempty"`

	Virtual time.Duration  `json:"virtual"` // simulated time
	CPU     time.Duration  `json:"cpu"`     // CPU time used
	Entries int            `json:"entries"` // in the log
	Ops     int            `json:"ops"`     // calls of clients
	Fired   map[string]int `json:"fired,omitempty"`
	Writes  []int          `json:"writes"` // disk writes, by node

	Submissions evidence.Submissions `json:"submissions"`
	// Digest is a hash of the log, for comparing two runs of a plan.
	Digest string `json:"digest"`
	// Checked counts the cases checked, by invariant.
	Checked map[string]int `json:"checked,omitempty"`
	// Checks has the verdict on every invariant, including those in Broken.
	Checks []evidence.Verdict `json:"checks,omitempty"`
}

// Failed reports whether the plan violated an invariant or ended in an error.
func (r *Result) Failed() bool { return len(r.Broken) > 0 || r.Error != "" }

// Why describes the first violation or the error.
func (r *Result) Why() string {
	switch {
	case len(r.Broken) > 0:
		v := r.Broken[0]
		if len(v.Violations) > 0 {
			return v.ID + ": " + v.Violations[0]
		}
		return v.ID
	default:
		return r.Error
	}
}
