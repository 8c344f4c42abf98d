// Package workload defines the workloads of jepsen-lite. A [Workload] supplies the
// tasks that workers run, the clients that generate load and record a history, and the checks that
// are specific to it.
package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	"github.com/fanfold/fanfold/sdk"
)

// Workload is one kind of load and its checks.
type Workload struct {
	Name  string
	About string
	// Units returns the tasks that workers register. dir is the run's directory, for tasks that
	// write files.
	Units func(dir string) []sdk.Registrable
	// Worker adjusts the configuration of the workers.
	Worker func(*sdk.WorkerConfig)
	// Spares is the number of slots for nodes that the workload adds and removes.
	Spares int
	// Moves is set if the workload itself changes the leader.
	Moves bool
	// NoUpgrade is set if it does not run under the upgrade nemesis.
	NoUpgrade bool
	// OwnOnly is set if the workers of older releases lack its tasks.
	OwnOnly bool
	// NodeArgs are additional flags for the nodes.
	NodeArgs []string
	// Hashes enables periodic state hashes during the load, so that an installed snapshot is
	// checked before another replaces it.
	Hashes bool
	// Run generates load until ctx is done, and returns when all its goroutines have ended. Jobs
	// may still be unfinished then.
	Run func(ctx context.Context, l *Load) error
	// Settle is called after all faults are healed. Every kind of operation must succeed once more,
	// and every job must finish.
	Settle func(ctx context.Context, l *Load) error
	// Check verifies the workload's own invariants. Those common to all workloads are in package
	// checker.
	Check func(e *evidence.Evidence) []evidence.Verdict
	// Weak, if set, returns the reasons why a run did not exercise what the workload tests.
	Weak func(e *evidence.Evidence) []string
}

// Load is the environment in which a workload runs.
type Load struct {
	Site    *testcluster.Site
	Client  *sdk.Client
	History *history.Recorder
	Dir     string
	Seed    uint64
	Clients int
	Rate    int // tasks per second in the steady workload
}

// Do runs call and records it as one operation. The error determines the outcome.
func (l *Load) Do(client, kind, key, value string, call func() (string, error)) (string, error) {
	op := history.Op{Client: client, Kind: kind, Key: key, Value: value, Begin: l.History.Now()}
	out, err := call()
	op.End = l.History.Now()
	op.Outcome = outcomeOf(err)
	if out != "" {
		op.Value = out
	}
	if err != nil {
		op.Error, op.Answer = err.Error(), codeOf(err)
	}
	l.History.Add(op)
	return out, err
}

// Ask is like Do for a single request to one node. call stores the reply in the operation.
func (l *Load) Ask(op history.Op, call func(*history.Op) error) (history.Op, error) {
	op.Begin = l.History.Now()
	err := call(&op)
	op.End = l.History.Now()
	op.Outcome = outcomeOf(err)
	if err != nil {
		op.Error = err.Error()
	}
	l.History.Add(op)
	return op, err
}

var all []Workload

func register(w Workload) { all = append(all, w) }

// All lists the workloads by name.
func All() []Workload {
	list := slices.Clone(all)
	slices.SortFunc(list, func(a, b Workload) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// Find finds a workload by name.
func Find(name string) (Workload, error) {
	i := slices.IndexFunc(all, func(w Workload) bool { return w.Name == name })
	if i < 0 {
		var known []string
		for _, w := range All() {
			known = append(known, w.Name)
		}
		if nearest := wording.Nearest(name, known); nearest != "" {
			return Workload{}, fmt.Errorf("unknown workload %q: did you mean %s?", name, nearest)
		}
		return Workload{}, fmt.Errorf("unknown workload %q: use one of %s", name, strings.Join(known, ", "))
	}
	return all[i], nil
}

// opTimeout limits one client call during the faults.
const opTimeout = 5 * time.Second

// awaitAll calls await for every job whose submission was acknowledged.
func awaitAll(l *Load, await func(id string) error) error {
	for _, op := range acknowledged(l.History.Ops()) {
		if err := await(op.Value); err != nil {
			return fmt.Errorf("acknowledged job %s with key %s has no result after the faults were healed: %w", op.Value, op.Key, err)
		}
	}
	return nil
}

// acknowledged returns the first successful submission of each job. Its Value is the job's ID.
func acknowledged(ops []history.Op) (first []history.Op) {
	seen := map[string]bool{}
	for _, op := range ops {
		if op.Kind == "submit" && op.Outcome == history.OK && !seen[op.Value] {
			seen[op.Value] = true
			first = append(first, op)
		}
	}
	return first
}

// runClients runs the load's clients until ctx is done. Each calls round over and over, with its
// name, a key that no other round has, and its own random numbers, which the seed determines.
func runClients(ctx context.Context, l *Load, round func(client, key string, r *rand.Rand)) {
	var clients sync.WaitGroup
	for c := range l.Clients {
		clients.Go(func() {
			r := rand.New(rand.NewPCG(l.Seed, uint64(c)))
			client := "c" + strconv.Itoa(c)
			for n := 0; ctx.Err() == nil; n++ {
				round(client, fmt.Sprintf("%s-%d", client, n), r)
			}
		})
	}
	clients.Wait()
}

// submitKeyed submits a job under an idempotency key, and records that as one operation.
func submitKeyed[In, Out any](
	ctx context.Context, l *Load, client, key string, u sdk.Submittable[In, Out], in In, opts ...sdk.SubmitOption,
) (job *sdk.Job[Out], err error) {
	_, err = l.Do(client, "submit", key, "", func() (string, error) {
		var err error
		if job, err = u.Submit(ctx, l.Client, in, append(opts, sdk.JobKey(key))...); err != nil {
			return "", err
		}
		return job.ID(), nil
	})
	return job, err
}

// settleTask waits for every acknowledged job of a task, and runs one new job.
func settleTask(ctx context.Context, l *Load, task *sdk.Task[string, string], key, input string) error {
	if err := awaitAll(l, func(id string) error {
		_, err := task.Attach(l.Client, id).Await(ctx)
		return err
	}); err != nil {
		return err
	}
	_, err := l.Do("settle", "submit", key, "", func() (string, error) {
		job, err := task.Submit(ctx, l.Client, input, sdk.JobKey(key))
		if err != nil {
			return "", err
		}
		_, err = job.Await(ctx)
		return job.ID(), err
	})
	return err
}

// runJob submits a job and waits up to opTimeout for its result. It records two operations, and
// returns the job's ID, or "" if the submission failed.
func runJob[In, Out any](ctx context.Context, l *Load, client, key string, u sdk.Submittable[In, Out], in In) (id string) {
	call, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	job, err := submitKeyed(call, l, client, key, u, in)
	if err != nil {
		return ""
	}
	_, _ = l.Do(client, "await", job.ID(), "", func() (string, error) {
		out, err := job.Await(call)
		return fmt.Sprint(out), err
	})
	return job.ID()
}

// keysByJob returns the idempotency key of each acknowledged job.
func keysByJob(e *evidence.Evidence) map[string]string {
	keys := map[string]string{}
	for _, op := range acknowledged(e.Ops) {
		keys[op.Value] = op.Key
	}
	return keys
}
