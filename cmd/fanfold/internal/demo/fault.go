package demo

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/localcluster"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

// Victim is the kind of process that a round kills.
type Victim string

const (
	Leader   Victim = "leader"
	Follower Victim = "follower"
	Worker   Victim = "worker"
	// Freeze suspends a worker (SIGSTOP) until its leases have expired, and then resumes it. Its
	// tasks have been reassigned by then, so the cluster must reject the results that it reports.
	Freeze Victim = "freeze"
	Random Victim = "random"
	None   Victim = "none"
)

// Check returns an error if v is not a known kind.
func (v Victim) Check() error {
	switch v {
	case Leader, Follower, Worker, Freeze, Random, None:
		return nil
	}
	return fmt.Errorf("unknown victim %q: use leader, follower, worker, freeze, random or none", string(v))
}

// downFor is how long a killed process stays down: long enough for the others to continue without
// it.
const downFor = 2 * time.Second

// fault is the kill or freeze of one round. It is planned, then injected, then repaired.
type fault struct {
	victim Victim
	// at is the fraction of tasks, from 0 to 1, that must be done before the fault is injected. It
	// refers to the word count's map tasks if inMap is set, and otherwise to all tasks.
	at         float64
	inMap      bool
	injectedAt time.Time
	restart    func() error
	repaired   bool
	repairNote string // message that announces the repair
	downFor    time.Duration
}

// planFault chooses what a round kills, and when.
func (r *run) planFault(round int) *fault {
	f := &fault{victim: r.Kill, at: 0.5, inMap: true, downFor: downFor}
	if f.victim == Random {
		kinds := []Victim{Leader, Follower, Worker}
		if r.Nodes == 1 {
			kinds = []Victim{Leader, Worker}
		}
		f.victim = kinds[r.random.IntN(len(kinds))]
	}
	if round > 0 || r.Kill == Random {
		f.at, f.inMap = r.random.Float64(), false
	}
	return f
}

// moment describes the jobs' progress at the time of the fault, for messages.
func (f *fault) moment(done, total uint64) string {
	what := "tasks"
	if f.inMap {
		what = "map tasks of the word count"
	}
	return fmt.Sprintf("with %d of %d %s done", done, total, what)
}

// inject kills or freezes the victim. It returns false if the victim is a node and the cluster has
// no leader at the moment.
func (r *run) inject(ctx context.Context, f *fault, moment string) (injected bool, err error) {
	switch f.victim {
	case None:
		return true, nil
	case Worker:
		w := r.workers[r.random.IntN(len(r.workers))]
		w.process.Kill()
		f.restart, f.repairNote = func() error { return r.startWorker(w) }, "Started "+w.name+" again"
		r.note("Killed worker %s (SIGKILL) %s", w.name, moment)
	case Freeze:
		w := r.workers[r.random.IntN(len(r.workers))]
		if err := w.process.Freeze(); err != nil {
			return false, err
		}
		f.restart = w.process.Thaw
		f.repairNote = "Resumed " + w.name + " (SIGCONT)"
		f.downFor = r.LeaseTTL + downFor
		r.note("Froze worker %s (SIGSTOP) %s", w.name, moment)
	default:
		leader := r.cluster.Leader(ctx)
		if leader == nil {
			return false, nil
		}
		node := leader
		if f.victim == Follower {
			node = r.otherThan(leader)
		} else {
			r.monitor.leaderKilled(leader.ID)
		}
		node.Process.Kill()
		f.restart, f.repairNote = func() error { return r.cluster.Start(node) }, "Started "+node.ID+" again"
		r.note("Killed %s %s (SIGKILL) %s", f.victim, node.ID, moment)
	}
	f.injectedAt = time.Now()
	r.faults++
	return true, nil
}

// repair restarts or resumes the victim.
func (r *run) repair(f *fault) error {
	f.repaired = true
	if f.restart == nil {
		return nil
	}
	r.note("%s after %.1f s", f.repairNote, time.Since(f.injectedAt).Seconds())
	return f.restart()
}

// staleResultTimeout is how long a resumed worker gets to report its stale results.
const staleResultTimeout = 10 * time.Second

// awaitRejection waits until the cluster has rejected a stale result from the frozen worker. It
// returns at once if the worker lost no tasks, and gives up without an error after
// staleResultTimeout. The printed counters show which case occurred.
func (r *run) awaitRejection(ctx context.Context, before *apiv1.Counters) error {
	deadline := time.Now().Add(staleResultTimeout)
	ticker := time.NewTicker(50 * time.Millisecond)
	defer ticker.Stop()
	for {
		now, err := r.counters(ctx)
		if err != nil {
			return err
		}
		if now.GetStale() > before.GetStale() || now.GetCrashes() == before.GetCrashes() || time.Now().After(deadline) {
			return nil
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
		}
	}
}

// otherThan returns a random node other than leader.
func (r *run) otherThan(leader *localcluster.Node) *localcluster.Node {
	var others []*localcluster.Node
	for _, node := range r.cluster.Nodes {
		if node != leader {
			others = append(others, node)
		}
	}
	return others[r.random.IntN(len(others))]
}
