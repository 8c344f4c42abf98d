package appchaos

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/coverage"
	"github.com/fanfold/fanfold/jepsen-lite/internal/nemesis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	"golang.org/x/sync/errgroup"
)

// freezeTime exceeds the default lease, so that a worker wakes up with tasks that others have taken.
const freezeTime = 17 * time.Second

const (
	killFault   = string(appfault.KillWorker)
	deployFault = string(appfault.Deploy)
	freezeFault = string(appfault.FreezeWorker)
)

type healFunc = func(context.Context) (effect string, err error)

// applicationFaults returns the selected faults of nodes and workers in the order of the first round,
// which a short run does not finish.
func (r *run) applicationFaults() ([]nemesis.Nemesis, error) {
	nodes, err := nemesis.Find([]string{"kill-leader", "pause-leader", "rolling-restart", "partition-leader", "kill-one"})
	if err != nil {
		return nil, err
	}
	all := []nemesis.Nemesis{
		nodes[0], {Name: killFault, Least: 300 * time.Millisecond, Most: 2 * time.Second, Strike: r.killWorker},
		nodes[1], {Name: deployFault, Most: time.Second, Strike: r.deploy},
		nodes[2], {Name: freezeFault, Least: freezeTime, Most: freezeTime + time.Second, Strike: r.freezeWorker},
		nodes[3], nodes[4],
	}
	return slices.DeleteFunc(all, func(n nemesis.Nemesis) bool { return !r.kinds.Has(appfault.Kind(n.Name)) }), nil
}

// stops returns the random faults that have stopped workers.
func (r *run) stops() (all []coverage.Stop) {
	for _, f := range r.evidence.Faults {
		if f.Nemesis == killFault || f.Nemesis == deployFault {
			all = append(all, coverage.Stop{
				Deploy: f.Nemesis == deployFault, Begin: r.start.Add(f.Begin), End: r.start.Add(f.End),
			})
		}
	}
	return all
}

func (r *run) restartWorker(i int) error {
	next, err := r.startCommand(r.workers[i].name, r.App.Worker)
	if err == nil {
		r.workers[i] = next
	}
	return err
}

// reviveWorkers restarts the workers that have exited by themselves, as a supervisor would.
func (r *run) reviveWorkers() error {
	r.workersMu.Lock()
	defer r.workersMu.Unlock()
	for i, w := range r.workers {
		if w.running() {
			continue
		}
		r.exits.Violate(w.failure())
		if err := r.restartWorker(i); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) killWorker(_ context.Context, _ *testcluster.Site, random *rand.Rand) (string, healFunc, error) {
	r.workersMu.Lock()
	i := random.IntN(len(r.workers))
	r.workers[i].kill()
	return r.workers[i].name, func(context.Context) (string, error) {
		defer r.workersMu.Unlock()
		return "restarted after SIGKILL", r.restartWorker(i)
	}, nil
}

func (r *run) freezeWorker(_ context.Context, _ *testcluster.Site, random *rand.Rand) (string, healFunc, error) {
	r.workersMu.Lock()
	defer r.workersMu.Unlock()
	w := r.workers[random.IntN(len(r.workers))]
	w.signal(signalFreeze)
	r.frozen = w
	return w.name, func(context.Context) (string, error) {
		r.workersMu.Lock()
		defer r.workersMu.Unlock()
		r.frozen = nil
		w.signal(signalThaw)
		return "", nil // see observeFreezes
	}, nil
}

// observeFreezes sets the effect of the freezes that have outlasted their worker's lease.
func (r *run) observeFreezes() {
	for i, f := range r.evidence.Faults {
		// The last heartbeat was at most a third of the TTL before. Earlier losses have other causes.
		during := func(e coverage.Expiry) bool {
			at := e.At.Sub(r.start)
			return at > f.Begin+e.TTL*2/3 && at < f.End
		}
		if f.Nemesis == freezeFault && slices.ContainsFunc(r.covered.Expiries, during) {
			r.evidence.Faults[i].Effect = "the worker's session expired"
		}
	}
}

// deploy replaces the workers in two waves, so that its length does not depend on their number.
func (r *run) deploy(context.Context, *testcluster.Site, *rand.Rand) (string, healFunc, error) {
	wave := func(first int) error {
		var replacing errgroup.Group
		for i := first; i < len(r.workers); i += 2 {
			replacing.Go(func() error {
				r.workers[i].stop()
				return r.restartWorker(i)
			})
		}
		return replacing.Wait()
	}
	r.workersMu.Lock()
	if err := wave(0); err != nil {
		r.workersMu.Unlock()
		return "", nil, err
	}
	return "all workers", func(context.Context) (string, error) {
		defer r.workersMu.Unlock()
		return "restarted after SIGTERM", wave(1)
	}, nil
}
