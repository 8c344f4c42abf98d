package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
)

// The dag workload runs a different random graph in each job. The seed at the end of the job's key
// determines the graph, its tasks' results and their failures (dag_tasks.go). So the checker can
// compute each job's outcome without the cluster.
func init() {
	register(Workload{
		Name: "dag",
		About: "random workflow graphs whose tasks fail and panic, checked against an oracle; " +
			"some jobs are canceled or retried",
		Units:  dagUnits,
		Run:    runDAG,
		Settle: settleDAG,
		Check:  checkDAG,
	})
}

func runDAG(ctx context.Context, l *Load) error {
	runClients(ctx, l, func(client, key string, r *rand.Rand) {
		key = fmt.Sprintf("%s-%d", key, r.Uint64N(1<<40))
		runGraph(ctx, l, client, key, r)
	})
	return nil
}

// runGraph submits the graph for a key and waits for it. It sometimes cancels the job first, or
// retries it after a failure.
func runGraph(ctx context.Context, l *Load, client, key string, r *rand.Rand) {
	call, cancel := context.WithTimeout(ctx, 2*opTimeout) // a graph has about ten sequential steps
	defer cancel()
	var job *sdk.Job[uint64]
	_, err := l.Do(client, "submit", key, "", func() (string, error) {
		var err error
		if job, err = submitGraph(call, l.Client, key); err != nil {
			return "", err
		}
		return job.ID(), nil
	})
	if err != nil {
		return
	}
	if r.IntN(10) == 0 {
		wait.Sleep(call, time.Duration(r.IntN(200))*time.Millisecond)
		_, _ = l.Do(client, "cancel", job.ID(), "", func() (string, error) { return "", job.Cancel(call, "on purpose") })
	}
	end, err := awaitGraph(call, l, client, job)
	if err != nil || !strings.HasPrefix(end, string(sdk.Failure)) || r.IntN(3) > 0 {
		return
	}
	retry := func() (string, error) { return "", job.Retry(call, repeatAll) }
	if _, err := l.Do(client, "retry", job.ID(), "", retry); err == nil {
		_, _ = awaitGraph(call, l, client, job)
	}
}

// awaitGraph waits for a job and records its result, or its terminal state and the step that
// failed.
func awaitGraph(ctx context.Context, l *Load, client string, job *sdk.Job[uint64]) (string, error) {
	return l.Do(client, "await", job.ID(), "", func() (string, error) {
		out, err := job.Await(ctx)
		if failed, ok := errors.AsType[*sdk.JobError](err); ok {
			return strings.TrimSpace(string(failed.State) + " " + failed.Step), nil
		}
		return strconv.FormatUint(out, 10), err
	})
}

func submitGraph(ctx context.Context, c *sdk.Client, key string) (*sdk.Job[uint64], error) {
	seed := seedOf(key)
	return sketchOf(seed).workflow().Submit(ctx, c, firstValue(seed), sdk.JobKey(key), sdk.Header(seedHeader, strconv.FormatUint(seed, 10)))
}

// seedOf returns the seed at the end of a key.
func seedOf(key string) uint64 {
	seed, err := strconv.ParseUint(key[strings.LastIndexByte(key, '-')+1:], 10, 64)
	if err != nil {
		panic(err) // runDAG generates all keys
	}
	return seed
}

func settleDAG(ctx context.Context, l *Load) error {
	keys := map[string]string{}
	for _, op := range l.History.Ops() {
		if op.Kind == "submit" && op.Outcome == history.OK {
			keys[op.Value] = op.Key
		}
	}
	return awaitAll(l, func(id string) error {
		_, err := awaitGraph(ctx, l, "settle", sketchOf(seedOf(keys[id])).workflow().Attach(l.Client, id))
		return err
	})
}

// graphJob combines what the log and the history say about one job.
type graphJob struct {
	key      string
	want     expected
	canceled bool // a cancel was acknowledged, or may have happened
	retried  bool
	names    []string // step names
	failed   map[fsm.TaskRef]int
	state    fsm.JobState
}

// checkDAG compares each job's outcome with the oracle's.
func checkDAG(e *evidence.Evidence) []evidence.Verdict {
	equal := evidence.Verdict{ID: "D4", Rule: "a workflow's result matches what an oracle computes from its input"}
	policy := evidence.Verdict{ID: "D5", Rule: "a workflow fails exactly when a step fails permanently; tolerated items do not fail it"}
	stopped := evidence.Verdict{ID: "S7", Rule: "a job is CANCELED only if a client canceled it"}
	tries := evidence.Verdict{ID: "A3", Rule: "a task that fails n times and then succeeds has n failed attempts"}
	jobs := graphJobs(e)
	for _, op := range e.Ops {
		j := jobs[op.Key]
		if op.Kind != "await" || op.Outcome != history.OK || j == nil {
			continue
		}
		state, step, _ := strings.Cut(op.Value, " ")
		where := fmt.Sprintf("job %s with key %s finished as %s at %v", op.Key, j.key, op.Value, op.End)
		switch state {
		case string(sdk.Canceled):
			stopped.Count++
			if !j.canceled {
				stopped.Violate(where + ", but no client canceled it")
			}
		case string(sdk.Failure):
			policy.Count++
			if !slices.Contains(j.want.killers, step) {
				policy.Violate(fmt.Sprintf("%s; the steps that fail permanently are %v", where, j.want.killers))
			}
		default:
			equal.Count++
			policy.Count++
			if len(j.want.killers) > 0 {
				policy.Violate(fmt.Sprintf("%s; it should have failed in one of the steps %v", where, j.want.killers))
			} else if op.Value != strconv.FormatUint(j.want.value, 10) {
				equal.Violate(fmt.Sprintf("%s; the oracle expects %d", where, j.want.value))
			}
		}
	}
	for id, j := range jobs {
		if j.state != fsm.JobSuccess || j.retried {
			continue
		}
		for ref, n := range j.failed {
			tries.Count++
			step := j.names[ref.Step]
			if want, said := j.want.failures[step][ref.Shard]; said && n != want {
				tries.Violate(fmt.Sprintf("job %s: task %s of step %s failed %d times; the oracle expects %d", id, ref, step, n, want))
			}
		}
		for step, shards := range j.want.failures {
			for shard, want := range shards {
				ref := fsm.TaskRef{Step: uint32(slices.Index(j.names, step)), Shard: shard}
				ref.Job, _ = fsm.ParseJobID(id)
				if n := j.failed[ref]; want > 0 && n == 0 {
					tries.Violate(fmt.Sprintf("job %s: item %d of step %s never failed; the oracle expects %d failures", id, shard, step, want))
				}
			}
		}
	}
	return []evidence.Verdict{equal, policy, stopped, tries}
}

// graphJobs returns the jobs in the log, by ID.
func graphJobs(e *evidence.Evidence) map[string]*graphJob {
	jobs := map[string]*graphJob{}
	canceled := map[string]bool{}
	for _, op := range e.Ops {
		if op.Kind == "cancel" && op.Outcome != history.Fail {
			canceled[op.Key] = true
		}
	}
	for _, entry := range e.Ledger.Entries {
		for i, c := range entry.Commands {
			a := entry.Result.Answers[i]
			if a.Refusal != nil {
				continue
			}
			switch k := c.Kind.(type) {
			case *fsmpb.Command_SubmitJob:
				g, err := dag.Decode(k.SubmitJob.Graph)
				// The long-lived clients of every run submit parked jobs, which have no oracle.
				if id := a.Job.String(); err == nil && g.Name != evidence.Parked && jobs[id] == nil {
					j := &graphJob{
						key: k.SubmitJob.Key, want: sketchOf(seedOf(k.SubmitJob.Key)).expect(), canceled: canceled[id],
						failed: map[fsm.TaskRef]int{},
					}
					for n := range g.Steps {
						j.names = append(j.names, g.Step(dag.StepID(n)).Name)
					}
					jobs[id] = j
				}
			case *fsmpb.Command_RetryJob:
				if j := jobs[a.Job.String()]; j != nil {
					j.retried = true
				}
			case *fsmpb.Command_FailTask:
				ref := fsm.TaskRef{Job: fsm.JobID(k.FailTask.GetTask().GetJob()), Step: k.FailTask.GetTask().GetStep(), Shard: k.FailTask.GetTask().GetShard()}
				if j := jobs[ref.Job.String()]; j != nil && !a.Duplicate {
					j.failed[ref]++
				}
			}
		}
		if entry.Result == nil {
			continue
		}
		for _, f := range entry.Result.Finished {
			if j := jobs[f.Job.String()]; j != nil {
				j.state = f.State
			}
		}
	}
	return jobs
}
