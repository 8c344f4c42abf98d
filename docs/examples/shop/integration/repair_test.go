//go:build unix

package integration

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// These tests follow the table "Repairs and restores" of the outbox guide.

func (b *bank) postInStep(ctx context.Context, cents int) (posting, error) {
	return durable.Step(ctx, "post", func(ctx context.Context) (posting, error) { return b.post(ctx, cents) })
}

// postAndFail returns a handler that fails with err after its commit, while failing is set.
func (b *bank) postAndFail(failing *atomic.Bool, failure error) sdk.Func[int, posting] {
	failing.Store(true)
	return func(ctx context.Context, cents int) (posting, error) {
		p, err := b.post(ctx, cents)
		if err == nil && failing.Load() {
			err = failure
		}
		return p, err
	}
}

// notRejections are handlers that commit and then fail without a retry, some claiming "no effect".
func notRejections(b *bank) map[string]sdk.Func[int, posting] {
	waitThenReject := func(wait error) sdk.Func[int, posting] {
		return func(ctx context.Context, cents int) (posting, error) {
			if b.records("starts_with(key, '"+sdk.Key(ctx)+"')") > 0 {
				return posting{}, sdk.NoEffect(errDeclined)
			}
			return b.postAndFail(new(atomic.Bool), wait)(ctx, cents)
		}
	}
	return map[string]sdk.Func[int, posting]{
		"NoEffect":    b.postAndFail(new(atomic.Bool), sdk.NoEffect(errDeclined)),
		"Permanent":   b.postAndFail(new(atomic.Bool), sdk.Permanent(errDeclined)),
		"Discard":     b.postAndFail(new(atomic.Bool), sdk.Discard(errDeclined)),
		"PermanentOn": b.postAndFail(new(atomic.Bool), errDeclined),
		"Snooze":      waitThenReject(sdk.Snooze(time.Millisecond)),
		"RateLimited": waitThenReject(sdk.RateLimited(errDeclined, time.Millisecond)),
	}
}

var permanentOnDeclined = sdk.Retry(sdk.RetryPolicy{PermanentOn: []string{"declined"}})

func TestRepair_AFailureAfterTheCommitIsCompensated(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	for name, handler := range notRejections(b) {
		post := b.saga(handler).With(permanentOnDeclined)
		items := sdk.NewWorkflow("items", func(in sdk.Ref[[]int]) sdk.Ref[[]posting] { return sdk.Each(in, post) })
		reverse := sdk.NewTask("reverse-step", b.reverse)
		function := durable.Define("function", func(ctx context.Context, cents int) (posting, error) {
			durable.CompensateWithKey(ctx, "post", reverse, func(key string) string { return key })
			return durable.Step(ctx, "post", func(ctx context.Context) (posting, error) { return handler(ctx, cents) })
		}, permanentOnDeclined)
		stop := b.work(post, items, function, reverse)
		wantEqual(t, name+" in a step", awaitFailure(b, submit(b, function, 3)).Undo, "UNDONE")
		wantEqual(t, name+" in a task", awaitFailure(b, submit(b, post, 5)).Undo, "UNDONE")
		if name != "Discard" { // a map continues without a discarded item
			failure := awaitFailure(b, submit(b, items, []int{7}))
			wantEqual(t, name+" in an item", failure.Undo, "UNDONE")
			wantError(t, failure, errDeclined, "declined")
		}
		b.wantBalance(0)
		stop()
	}
	wantEqual(t, "reversed changes", b.reversed.Load(), 17)
}

func TestRepair_AStepThatIsRejectedAndRollsBackIsNotCompensated(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	reverse := sdk.NewTask("reverse-step", b.reverse)
	function := durable.Define("function", func(ctx context.Context, cents int) (posting, error) {
		durable.CompensateWithKey(ctx, "post", reverse, func(key string) string { return key })
		return durable.Step(ctx, "post", func(ctx context.Context) (posting, error) {
			return b.postThen(ctx, "post", cents, func(anyTx) error { return sdk.NoEffect(errDeclined) })
		})
	})
	b.work(function, reverse)
	wantEqual(t, "listed as not compensated", awaitFailure(b, submit(b, function, 5)).NotCompensated, false)
	wantEqual(t, "voided records", b.records("voided > 0"), 0)
	b.wantBalance(0)
}

func TestRepair_ANewInputNeedsTheCommitCompensated(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	for name, handler := range notRejections(b) {
		post := sdk.NewTask("post", handler, permanentOnDeclined)
		stop := b.work(post)
		job := submit(b, post, 5)
		awaitFailure(b, job)
		if err := b.client.Repair(t.Context(), job.ID(), sdk.RepairConfig{Input: 7}); !errors.Is(err, sdk.ErrConflict) {
			t.Errorf("%s: got %v, want ErrConflict", name, err)
		}
		stop()
	}
}

func TestRepair_AnErrorThatRollsBackIsARejection(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	b.exec(`CREATE TABLE BOX_unique (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)`)
	post := sdk.NewTask("post", func(ctx context.Context, cents int) (posting, error) {
		p, err := b.postThen(ctx, "post", cents, func(tx anyTx) error {
			switch cents {
			case 1:
				return errDeclined
			case 2: // fails at the commit
				return tx.exec(`INSERT INTO BOX_unique VALUES (1), (1)`)
			}
			return nil
		})
		return p, sdk.NoEffect(err)
	})
	b.work(post)
	for _, cents := range []int{1, 2} {
		job := submit(b, post, cents)
		awaitFailure(b, job)
		check(b.client.Repair(t.Context(), job.ID(), sdk.RepairConfig{Input: 7}))
		wantEqual(t, "the posted cents", must(await(b, job)).Cents, 7)
	}
	b.wantBalance(14)
}

func TestRepair_ARetryCommitsAgainOnlyAfterACompensation(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	var failing atomic.Bool
	plain := sdk.NewTask("plain", b.postAndFail(&failing, sdk.Permanent(errDeclined)))
	saga := b.saga(b.postAndFail(&failing, sdk.Permanent(errDeclined)))
	b.work(plain, saga)
	kept := submit(b, plain, 1)
	awaitFailure(b, kept)
	compensated := submit(b, saga, 10)
	awaitFailure(b, compensated)
	corrected := submit(b, saga, 100)
	awaitFailure(b, corrected)
	b.wantBalance(1)

	failing.Store(false)
	check(kept.Retry(t.Context()))
	wantEqual(t, "the result of the plain task", must(await(b, kept)), posting{Cents: 1, Serial: 1})
	check(compensated.Retry(t.Context()))
	wantEqual(t, "the result after a compensation", must(await(b, compensated)), posting{Cents: 10, Serial: 4})
	check(b.client.Repair(t.Context(), corrected.ID(), sdk.RepairConfig{Input: 200}))
	wantEqual(t, "the result with a new input", must(await(b, corrected)), posting{Cents: 200, Serial: 5})
	b.wantBalance(211)
}

func TestRepair_AChangedInputDoesNotGetTheOldRecord(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	var failing atomic.Bool
	postOrSnooze := b.postAndFail(&failing, sdk.Snooze(20*time.Millisecond))
	post := sdk.NewTask("post", func(ctx context.Context, cents int) (posting, error) {
		p, err := postOrSnooze(ctx, cents)
		if errors.Is(err, sdk.ErrConflict) {
			return b.postThen(ctx, "fallback", cents, nothing)
		}
		return p, err
	})
	sameKey := sdk.Answers{SameKey: []string{"post"}}
	stop := b.work(post)
	job := submit(b, post, 5)
	eventually(t, "the task has committed", func() bool { return b.records("true") == 1 })
	stop()
	check(b.client.ChangeInput(t.Context(), job.ID(), 7, sameKey))
	failing.Store(false)
	b.work(post)
	wantError(t, awaitFailure(b, job), nil, "with another input")
	b.wantBalance(5)

	check(b.client.PauseQueue(t.Context(), "default"))
	check(job.Retry(t.Context()))
	check(b.client.ChangeInput(t.Context(), job.ID(), 5, sameKey))
	check(b.client.ResumeQueue(t.Context(), "default"))
	wantEqual(t, "the result with the old input", must(await(b, job)), posting{Cents: 5, Serial: 1})
}

func TestRepair_AFunctionCannotCatchAConflict(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	function := durable.Define("function", func(ctx context.Context, _ int) (posting, error) {
		_, _ = durable.Step(ctx, "post", func(ctx context.Context) (int, error) {
			rate := sdk.Info(ctx).Attempt // differs in the next attempt
			if _, err := b.post(ctx, rate); err != nil {
				return 0, nil
			}
			return 0, errors.New("the worker is lost")
		})
		return b.postInStep(ctx, 100)
	}, sdk.Retry(sdk.RetryPolicy{First: time.Millisecond}))
	b.work(function)
	job := submit(b, function, 0)
	eventually(t, "the job is held", func() bool {
		why := must(b.client.Explain(t.Context(), job.ID())).String()
		return strings.Contains(why, "HELD") && strings.Contains(why, "with another input")
	})
	b.wantBalance(1)
}

func TestRepair_ARewindRepeatsCallsButNoSteps(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	var cents, fallbacks atomic.Int32
	cents.Store(1)
	post := sdk.NewTask("called", b.post)
	function := durable.Define("function", func(ctx context.Context, _ int) (posting, error) {
		read := must(durable.Step(ctx, "read", func(context.Context) (int, error) { return int(cents.Load()), nil }))
		if _, err := b.postInStep(ctx, read); err != nil {
			fallbacks.Add(1)
		}
		must(durable.Call(ctx, post, 100))
		return posting{}, sdk.Permanent(errDeclined)
	})
	b.work(function, post)
	job := submit(b, function, 0)
	awaitFailure(b, job)
	b.wantBalance(101)
	answers := sdk.Answers{SameKey: []string{"read", "post"}, Repeat: []string{"called"}}
	check(b.client.RetryFrom(t.Context(), job.ID(), "read", answers))
	awaitFailure(b, job)
	b.wantBalance(201)

	cents.Store(2)
	check(b.client.RetryFrom(t.Context(), job.ID(), "read", answers))
	eventually(t, "the job is held", func() bool {
		why := must(b.client.Explain(t.Context(), job.ID())).String()
		return strings.Contains(why, "HELD") && strings.Contains(why, "with another input")
	})
	wantEqual(t, "errors that the function has caught", fallbacks.Load(), 0)
	b.wantBalance(201)
}

func TestRepair_ForksAndNewRunsCommitAgain(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	post := sdk.NewTask("post", b.post)
	countdown := durable.Define("countdown", func(ctx context.Context, runs int) (posting, error) {
		p, err := b.postInStep(ctx, 10)
		if err == nil && runs > 1 {
			err = durable.Continue(ctx, runs-1)
		}
		return p, err
	})
	b.work(post, countdown)
	job := submit(b, post, 1)
	must(await(b, job))
	again := sdk.WithAnswers(sdk.Answers{Repeat: []string{"post"}})
	must(await(b, post.Attach(b.client, must(b.client.Fork(t.Context(), job.ID(), "", again)))))
	b.wantBalance(2)
	must(await(b, submit(b, countdown, 3)))
	b.wantBalance(32)
}

func TestRepair_ARestoredClusterFindsTheRecords(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	post := b.saga(func(ctx context.Context, cents int) (posting, error) {
		p, err := b.post(ctx, cents)
		if err == nil && cents == 10 {
			err = sdk.Permanent(errDeclined)
		}
		return p, err
	})
	succeeded := submit(b, post, 1)
	compensated := submit(b, post, 10)
	changed := submit(b, post, 100)
	backup := filepath.Join(t.TempDir(), "backup")
	execute(exec.Command(*binary, "backup", backup, "--address", nodeAddress))
	check(b.client.ChangeInput(t.Context(), changed.ID(), 200))
	lost := submit(b, post, 1000)
	stop := b.work(post)
	first := must(await(b, succeeded))
	awaitFailure(b, compensated)
	must(await(b, changed))
	must(await(b, lost))
	stop()
	b.wantBalance(1201)

	b.client = newClient(t, sdk.ClientConfig{Addresses: []string{restoreNode(t, backup)}, Namespace: b.table})
	b.work(post)
	wantEqual(t, "the repeated task's result", must(await(b, post.Attach(b.client, succeeded.ID()))), first)
	wantError(t, awaitFailure(b, post.Attach(b.client, compensated.ID())), nil, "was voided")
	must(await(b, submit(b, post, 1000, sdk.JobID(lost.ID()))))
	// The compensation reverses what was committed, although the job now has another input.
	wantError(t, awaitFailure(b, post.Attach(b.client, changed.ID())), nil, "with another input")
	b.wantBalance(1001)
	wantEqual(t, "calls of the function", b.posted.Load(), 4)
}

// restoreNode starts a new cluster from a backup, and returns its address.
func restoreNode(t *testing.T, backup string) string {
	data := filepath.Join(t.TempDir(), "restored")
	execute(exec.Command(*binary, "restore", backup, "--id", "restored", "--data", data))
	execute(exec.Command(*binary, "cluster", "resume", "--data", data, "--yes"))
	address := ports(1)
	node := exec.Command(*binary, "server", "--id", "restored", "--data", data, "--api", address, "--raft", ports(1))
	check(node.Start())
	t.Cleanup(func() { stop(node) })
	return address
}

func TestRepair_ARestoredDatabaseLosesChangesWithTheirRecords(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	kept := b.newTask()
	repeated := b.newTask()
	compensated := b.newTask()
	must(b.post(kept, 1))
	b.exec(`CREATE TABLE BOX_old_account AS TABLE BOX_account; CREATE TABLE BOX_old_commits AS TABLE BOX_commits`)
	must(b.post(repeated, 10))
	must(b.post(compensated, 100))
	b.exec(`TRUNCATE BOX_account, BOX_commits;
		INSERT INTO BOX_account TABLE BOX_old_account; INSERT INTO BOX_commits TABLE BOX_old_commits`)
	must(b.post(kept, 1))
	must(b.post(repeated, 10))
	wantEqual(t, "the lost change had committed", must(b.reverse(b.newTask(), sdk.Key(compensated))), false)
	b.wantBalance(11)
}
