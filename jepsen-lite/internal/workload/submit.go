package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
)

// echoTask returns its input.
var echoTask = sdk.NewTask("chaos.echo", func(_ context.Context, in string) (string, error) { return in, nil },
	sdk.Retry(sdk.RetryPolicy{MaxAttempts: 100, First: 50 * time.Millisecond, Cap: 500 * time.Millisecond, CrashLimit: 100}))

func init() {
	register(Workload{
		Name:   "submit",
		About:  "clients submit jobs and await their results, with duplicate submissions, shared unique keys and invalid input",
		Units:  submitUnits,
		Run:    runSubmit,
		Settle: settleSubmit,
		Check:  checkSubmit,
	})
}

func runSubmit(ctx context.Context, l *Load) error {
	runClients(ctx, l, func(client, key string, r *rand.Rand) {
		id := runJob(ctx, l, client, key, echoTask, key)
		if r.IntN(5) == 0 {
			runJob(ctx, l, client, key, echoTask, key) // a duplicate submission
		}
		if r.IntN(5) == 0 && id != "" {
			runMistake(ctx, l, client, r, acknowledgedJob{id, key})
		}
		if r.IntN(5) == 0 {
			runUnique(ctx, l, client, key, r)
		}
	})
	return nil
}

// submitUnits returns the tasks that runSubmit needs.
func submitUnits(string) []sdk.Registrable { return []sdk.Registrable{echoTask, slowTask} }

// slowTask returns its input after a delay, so that other submissions conflict with its unique key.
var slowTask = sdk.NewTask("chaos.slow", func(ctx context.Context, in string) (string, error) {
	if !wait.Sleep(ctx, time.Duration(rand.Int64N(int64(60*time.Millisecond)))) {
		return "", context.Cause(ctx)
	}
	return in, nil
}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 100, First: 50 * time.Millisecond, Cap: 500 * time.Millisecond, CrashLimit: 100}))

// uniqueModes are the keys that all clients share, each with its mode.
var uniqueModes = []sdk.SubmitOption{
	sdk.Unique(sdk.UniqueConfig{Key: "existing"}),
	sdk.Unique(sdk.UniqueConfig{Key: "replace", OnConflict: sdk.Replace}),
	sdk.Unique(sdk.UniqueConfig{Key: "reject", OnConflict: sdk.Reject}),
	sdk.Unique(sdk.UniqueConfig{Key: "bounded", TTL: 40 * time.Millisecond}),
	sdk.Unique(sdk.UniqueConfig{Key: "start", Scope: sdk.UntilStart}),
	sdk.Throttle("throttle", 200*time.Millisecond),
	sdk.Debounce("debounce", 50*time.Millisecond, 200*time.Millisecond),
	sdk.KeepLatest("latest"),
}

// runUnique submits a job with a unique key that all clients share. Invariant S9 checks the outcome
// from the log.
func runUnique(ctx context.Context, l *Load, client, input string, r *rand.Rand) {
	call, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	n := r.IntN(len(uniqueModes))
	_, _ = l.Do(client, "submit-unique", strconv.Itoa(n), "", func() (string, error) {
		job, err := slowTask.Submit(call, l.Client, input, uniqueModes[n])
		if err != nil {
			return "", err
		}
		return job.ID(), nil
	})
}

// settleSubmit waits for every acknowledged job, and runs one new job.
func settleSubmit(ctx context.Context, l *Load) error {
	return settleTask(ctx, l, echoTask, "settle", "settle")
}

// checkSubmit compares the clients' results with the final state.
func checkSubmit(e *evidence.Evidence) []evidence.Verdict {
	lost := evidence.Verdict{ID: "S1", Rule: "every acknowledged job is in the final state, with its result"}
	once := evidence.Verdict{ID: "S3", Rule: "one idempotency key creates one job, however often it is submitted"}
	right := evidence.Verdict{ID: "S2", Rule: "every result that a client received is correct"}
	keys := map[string]string{} // key -> job
	input := map[string]string{}
	v := e.Ledger.Machine.View()
	defer v.Close()
	for _, op := range e.Ops {
		switch {
		case op.Kind == "submit" && op.Outcome == history.OK:
			lost.Count++
			once.Count++
			if was, ok := keys[op.Key]; ok && was != op.Value {
				once.Violate(fmt.Sprintf("key %s returned job %s, and at %v job %s", op.Key, was, op.End, op.Value))
			}
			keys[op.Key], input[op.Value] = op.Value, op.Key
			id, err := fsm.ParseJobID(op.Value)
			if err == nil {
				var j *fsm.JobView
				if j, err = v.Job(id); err == nil && j.State != fsm.JobSuccess {
					err = errors.New("its state is " + j.State.String())
				}
			}
			if err != nil {
				lost.Violate(fmt.Sprintf("job %s with key %s, acknowledged at %v: %v", op.Value, op.Key, op.End, err))
			}
		case op.Kind == "await" && op.Outcome == history.OK:
			right.Count++
			if want := input[op.Key]; op.Value != want {
				right.Violate(fmt.Sprintf("job %s with key %q returned %q at %v", op.Key, want, op.Value, op.End))
			}
		}
	}
	return append(checkMistakes(e), lost, once, right, checkMerged(e))
}

// checkMerged checks that a debounced job ran with the input of the last submission that it
// absorbed.
func checkMerged(e *evidence.Evidence) evidence.Verdict {
	merged := evidence.Verdict{ID: "S9", Rule: "a debounced job runs with the input of its last submission"}
	input := map[fsm.JobID]string{}
	seen := map[string]bool{} // submission IDs; a repeat does not restore its input
	for _, entry := range e.Ledger.Entries {
		for i, c := range entry.Commands {
			k, ok := c.Kind.(*fsmpb.Command_SubmitJob)
			if !ok || entry.Result.Answers[i].Refusal != nil || seen[string(k.SubmitJob.Job)] {
				continue
			}
			var o fsmpb.JobOptions
			if proto.Unmarshal(k.SubmitJob.Options, &o) == nil && o.GetUnique().GetMode() == fsmpb.Unique_DEBOUNCE {
				seen[string(k.SubmitJob.Job)] = true
				input[entry.Result.Answers[i].Job] = string(k.SubmitJob.Input.GetInline())
			}
		}
	}
	v := e.Ledger.Machine.View()
	defer v.Close()
	for id, want := range input {
		var got strings.Builder
		if v.JobResult(&got, id) != nil {
			continue // it has not succeeded
		}
		merged.Count++
		if got.String() != want {
			merged.Violate(fmt.Sprintf("job %s has the result %s; the last input was %s", id, got.String(), want))
		}
	}
	return merged
}
