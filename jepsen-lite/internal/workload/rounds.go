package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
)

// The rounds workload tests continue-as-new. In each round a job runs dynamically planned steps,
// child jobs, and a race between two tasks. It then continues as new with the sum of their results.
// Clients pause and resume some jobs.

const roundsPerJob = 3

// round is a job's state between two rounds.
type round struct {
	Key  string `json:"key"`
	Done int    `json:"done"`
	Sum  int    `json:"sum"`
	More bool   `json:"more"` // more rounds follow
}

// roundAdds is what a round adds to the sum: 2 from the planned steps, 2+4+6 from the child jobs,
// and 1 from the race.
const roundAdds = 2 + 12 + 1

var (
	addOne    = sdk.NewTask("chaos.add", func(_ context.Context, n int) (int, error) { return n + 1, nil }, tokenPolicy)
	double    = sdk.NewTask("chaos.double", func(_ context.Context, n int) (int, error) { return 2 * n, nil }, tokenPolicy)
	three     = sdk.NewTask("chaos.three", func(context.Context, round) ([]int, error) { return []int{1, 2, 3}, nil }, tokenPolicy)
	one       = sdk.NewTask("chaos.one", func(context.Context, round) (int, error) { return 1, nil }, tokenPolicy)
	otherOne  = sdk.NewTask("chaos.one.more", func(context.Context, round) (int, error) { return 1, nil }, tokenPolicy)
	planRound = sdk.NewTask("chaos.plan", func(context.Context, round) (sdk.Plan[int], error) {
		return sdk.Build("planned", 0, func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(sdk.Then(n, addOne), addOne) })
	}, tokenPolicy)
	doubled  = sdk.NewWorkflow("chaos.doubled", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(n, double) })
	endRound = sdk.NewTask("chaos.round", func(_ context.Context, in added) (round, error) {
		r := in.Of
		r.Done, r.Sum = r.Done+1, r.Sum+in.Planned+in.First
		for _, n := range in.Jobs {
			r.Sum += n
		}
		r.More = r.Done < roundsPerJob
		return r, nil
	}, tokenPolicy)
	rounds = sdk.NewWorkflow("chaos.rounds", func(r sdk.Ref[round]) sdk.Ref[round] {
		next := sdk.Then(sdk.Join(
			sdk.Into(r, func(a *added) *round { return &a.Of }),
			sdk.Into(sdk.Expand(r, planRound), func(a *added) *int { return &a.Planned }),
			sdk.Into(sdk.EachJob(sdk.Then(r, three), doubled), func(a *added) *[]int { return &a.Jobs }),
			sdk.Into(sdk.FirstOf([]sdk.Ref[int]{sdk.Then(r, one), sdk.Then(r, otherOne)}), func(a *added) *int { return &a.First })), endRound)
		sdk.Again(r, sdk.Pick(next, func(r *round) *bool { return &r.More }), next)
		return next
	})
)

// added holds the results of a round's branches.
type added struct {
	Of      round `json:"of"`
	Planned int   `json:"planned"`
	Jobs    []int `json:"jobs"`
	First   int   `json:"first"`
}

func init() {
	register(Workload{
		Name:      "rounds",
		About:     "continue-as-new jobs with dynamic steps, child jobs and races in every run; some are paused and resumed",
		Units:     func(string) []sdk.Registrable { return []sdk.Registrable{rounds, addOne} },
		Run:       runRounds,
		Settle:    settleRounds,
		Check:     checkRounds,
		NoUpgrade: true,
	})
}

func runRounds(ctx context.Context, l *Load) error {
	runClients(ctx, l, func(client, key string, r *rand.Rand) {
		id := submitRounds(ctx, l, client, key)
		if id == "" {
			return
		}
		for range r.IntN(3) {
			pauseOrResume(ctx, l, client, "pause", id)
			wait.Sleep(ctx, time.Duration(r.IntN(50))*time.Millisecond) // so that running tasks finish meanwhile
			pauseOrResume(ctx, l, client, "resume", id)
		}
		await, cancel := context.WithTimeout(ctx, opTimeout)
		_, _ = l.Do(client, "await", id, "", func() (string, error) {
			_, err := rounds.Attach(l.Client, id).Await(await)
			return "", err
		})
		cancel()
	})
	return nil
}

// submitRounds submits a job and returns its ID, or "" if the submission was not acknowledged.
func submitRounds(ctx context.Context, l *Load, client, key string) string {
	call, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	job, err := submitKeyed(call, l, client, key, rounds, round{Key: key})
	if err != nil {
		return ""
	}
	return job.ID()
}

func pauseOrResume(ctx context.Context, l *Load, client, how, id string) {
	call, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	_, _ = l.Do(client, how, id, "", func() (string, error) {
		if how == "pause" {
			return "", l.Client.Pause(call, id, "chaos")
		}
		return "", l.Client.Resume(call, id)
	})
}

// settleRounds resumes all jobs and waits for them.
func settleRounds(ctx context.Context, l *Load) error {
	for _, op := range acknowledged(l.History.Ops()) {
		pauseOrResume(ctx, l, "settle", "resume", op.Value)
		if _, err := l.Do("settle", "await", op.Value, "", func() (string, error) {
			_, err := rounds.Attach(l.Client, op.Value).Await(ctx)
			return "", err
		}); err != nil {
			return errors.Join(fmt.Errorf("acknowledged job %s did not finish all its runs after the faults were healed", op.Value), err)
		}
	}
	return nil
}

// checkRounds checks each job's sum, and that no task was granted while its job was paused.
func checkRounds(e *evidence.Evidence) []evidence.Verdict {
	v := e.Ledger.Machine.View()
	defer v.Close()
	var results []round
	for _, j := range e.Jobs(fsm.JobFilter{Workflow: rounds.Name(), State: fsm.JobSuccess}) {
		var doc strings.Builder
		r := round{Key: j.ID.String()}
		if err := v.JobResult(&doc, j.ID); err == nil {
			_ = json.Unmarshal([]byte(doc.String()), &r) // an invalid result counts as zero rounds
		}
		results = append(results, r)
	}
	return []evidence.Verdict{judgeRounds(results), judgePauses(e.Ledger.Entries)}
}

func judgeRounds(results []round) evidence.Verdict {
	all := evidence.Verdict{ID: "S12", Rule: "each run of a continue-as-new job counts exactly once toward its result"}
	for _, r := range results {
		all.Count++
		if r.Done != roundsPerJob || r.Sum != roundsPerJob*roundAdds {
			all.Violate(fmt.Sprintf("the job with key %s finished %d runs with sum %d; expected %d runs with sum %d",
				r.Key, r.Done, r.Sum, roundsPerJob, roundsPerJob*roundAdds))
		}
	}
	return all
}

func judgePauses(entries []committedlog.Entry) evidence.Verdict {
	held := evidence.Verdict{ID: "S12", Rule: "a paused job starts no tasks"}
	paused := map[fsm.JobID]uint64{}
	for _, entry := range entries {
		for i, c := range entry.Commands {
			if _, ok := c.Kind.(*fsmpb.Command_PauseJob); !ok {
				continue
			}
			a := entry.Result.Answers[i]
			switch {
			case a.Refusal != nil || a.Again:
			case a.State == fsm.JobPaused:
				held.Count++
				paused[a.Job] = entry.Index
			default:
				delete(paused, a.Job)
			}
		}
		if entry.Result == nil {
			continue
		}
		for _, g := range entry.Result.Grants { // grants follow all commands of their entry
			if since, is := paused[g.Task.Job]; is {
				held.Violate(fmt.Sprintf("index %d: task %s starts, but its job has been paused since index %d", entry.Index, g.Task, since))
			}
		}
	}
	return held
}
