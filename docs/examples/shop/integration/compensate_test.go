//go:build unix

package integration

import (
	"context"
	"database/sql"
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/outbox"
)

// reverseTask is the compensation of a task that calls bank.post.
func (b *bank) reverseTask() *sdk.Task[sdk.Undo[int, posting], bool] {
	return sdk.NewTask("reverse", func(ctx context.Context, u sdk.Undo[int, posting]) (bool, error) {
		return b.reverse(ctx, u.Key)
	})
}

// saga returns a task with that compensation.
func (b *bank) saga(fn sdk.Func[int, posting]) *sdk.Task[int, posting] {
	return sdk.WithUndo(sdk.NewTask("post", fn), b.reverseTask())
}

func TestCompensate_WaitsForAnAttemptInFlight(t *testing.T) {
	forEachDriverAndLevel(t, func(t *testing.T, b *bank) {
		for _, verdict := range []error{nil, errDeclined} {
			ctx := b.newTask()
			undo := b.newTask()
			g := newGate(t)
			attempt := start(func() (posting, error) { return b.postThen(ctx, "post", 5, g.pass) })
			<-g.entered
			reverse := func() (bool, error) { return b.reverse(undo, sdk.Key(ctx)) }
			compensations := []func() (bool, error){start(reverse), start(reverse)}
			b.awaitWaiters(len(compensations))
			g.verdict <- verdict
			_, err := attempt()
			wantEqual(t, "the attempt's error", err, verdict)
			for _, compensation := range compensations {
				wantEqual(t, "committed", must(compensation()), verdict == nil)
			}
			_, err = b.post(ctx, 5)
			wantError(t, err, sdk.ErrConflict, "was voided")
			b.wantBalance(0)
		}
		wantEqual(t, "calls of the compensation", b.reversed.Load(), 1)
	})
}

func TestCompensate_ALateAttemptCommitsNothing(t *testing.T) {
	forEachDriverAndLevel(t, func(t *testing.T, b *bank) {
		ctx := b.newTask()
		undo := b.newTask()
		must(b.post(ctx, 5))
		g := newGate(t)
		compensation := start(func() (bool, error) { return b.reverseThen(undo, sdk.Key(ctx), g.pass) })
		<-g.entered
		late := start(func() (posting, error) { return b.postThen(ctx, "fee", 1, nothing) })
		b.awaitWaiters(1)
		g.verdict <- nil
		must(compensation())
		_, err := late()
		wantError(t, err, sdk.ErrConflict, "was voided")
		b.wantBalance(0)
	})
}

func TestCompensate_ReversesAllChangesNewestFirstOrNone(t *testing.T) {
	forEachDriver(t, func(t *testing.T, b *bank) {
		ctx := b.newTask()
		must(b.postThen(ctx, "post", 5, nothing))
		must(b.postThen(ctx, "fee'); --", 1, nothing))
		var seen []string
		_, err := b.compensate(b.newTask(), sdk.Key(ctx), func(tx anyTx, name string, p posting) error {
			seen = append(seen, fmt.Sprint(name, p))
			if name == "post" {
				return errDeclined
			}
			return tx.exec(addSQL, -p.Cents)
		})
		wantEqual(t, "the error", err, errDeclined)
		wantEqual(t, "the changes", fmt.Sprint(seen), "[fee'); --{1 2} post{5 1}]")
		b.wantBalance(6)
		_, err = b.reverseThen(b.newTask(), sdk.Key(ctx), func(tx anyTx) error {
			if b.reversed.Load() == 2 {
				return tx.exec("ROLLBACK")
			}
			return nil
		})
		wantError(t, err, sdk.ErrInvalid, "rolled back")
		wantEqual(t, "committed", must(b.reverse(b.newTask(), sdk.Key(ctx))), true)
		b.wantBalance(0)
	})
}

func TestCompensate_RejectsAResultThatWouldLoseData(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	ctx := b.newTask()
	must(b.post(ctx, 5))
	type renamed struct{ Amount, Serial int }
	_, err := outbox.Compensate(b.newTask(), b.box, b.db, sdk.Key(ctx),
		func(context.Context, *sql.Tx, string, renamed) error { return nil })
	wantError(t, err, nil, `change "post": the result does not fit integration.renamed: it has a value for "Cents"`)
	wantEqual(t, "voided records", b.records("voided > 0"), 0)
}

func TestCompensate_RejectsAWrongKey(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	other := sdk.Key(b.newTask())
	for want, key := range map[string]func(context.Context) string{
		"not the idempotency key": func(context.Context) string { return "" },
		"pass Undo.Key":           func(ctx context.Context) string { return sdk.Info(ctx).Job },
		"caller's own key":        sdk.Key,
		"already compensated":     func(ctx context.Context) string { must(b.reverse(ctx, other)); return other },
	} {
		wantError(t, b.inAttempt(func(ctx context.Context) error {
			_, err := b.reverse(ctx, key(ctx))
			return err
		}), sdk.ErrInvalid, want)
	}
}

func TestCompensate_RejectsTheKeyOfAFunction(t *testing.T) {
	b := newBank(t, "postgres", "read committed")
	function := durable.Define("function", b.postInStep)
	_, err := sdk.WithUndo(function, b.reverseTask()).Submit(t.Context(), b.client, 5)
	wantError(t, err, nil, "without undo")

	b.work(function)
	job := submit(b, function, 5)
	must(await(b, job))
	_, err = b.reverse(b.newTask(), job.ID()+"/function/0")
	wantError(t, err, sdk.ErrInvalid, "CompensateWithKey")
	wantEqual(t, "voided records", b.records("voided > 0"), 0)
}

func TestCompensate_VoidsAKeyInEachDatabase(t *testing.T) {
	banks := []*bank{newBank(t, "pgx", "read committed"), newBank(t, "pgxpool", "read committed")}
	ctx := banks[0].newTask()
	for _, b := range banks {
		must(b.post(ctx, 5))
	}
	check(banks[0].inAttempt(func(undo context.Context) error {
		for _, b := range banks {
			if _, err := b.reverse(undo, sdk.Key(ctx)); err != nil {
				return err
			}
			b.wantBalance(0)
		}
		return nil
	}))
}

func TestCompensate_DoubtsTheMissingRecordOfAnOldJob(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	old := func() string { return "01H" + sdk.NewJobID()[3:] } // an ID starts with its time, here in 2023
	reverse := func(job string) error {
		return b.inAttempt(func(ctx context.Context) error {
			_, err := b.reverse(ctx, job+"/post/0")
			return err
		})
	}
	wantError(t, reverse(old()), sdk.ErrConflict, "may have been deleted")
	wantEqual(t, "the error for a job that exists", reverse(submit(b, task, "", sdk.JobID(old())).ID()), nil)
}
