//go:build unix

package integration

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/outbox"
)

var errDeclined = sdk.DeclareError("declined", errors.New("declined"))

func TestTransact_SimultaneousAttemptsCommitOnce(t *testing.T) {
	forEachDriverAndLevel(t, func(t *testing.T, b *bank) {
		for round, verdict := range []error{nil, errDeclined} {
			b.posted.Store(0)
			ctx := b.newTask()
			g := newGate(t)
			attempt := func() (posting, error) { return b.postThen(ctx, "post", 5, g.pass) }
			first := start(attempt)
			<-g.entered
			others := []func() (posting, error){start(attempt), start(attempt), start(attempt)}
			b.awaitWaiters(len(others))
			g.verdict <- verdict
			_, err := first()
			wantEqual(t, "the first attempt's error", err, verdict)
			want := posting{Cents: 5, Serial: 1 + round} // after a rollback, one of the others commits
			for _, other := range others {
				wantEqual(t, "another attempt's result", must(other()), want)
			}
			wantEqual(t, "calls of the function", int(b.posted.Load()), want.Serial)
			b.wantBalance(5 * (1 + round))
		}
	})
}

func TestTransact_CommitsOnceInTasksItemsAndSteps(t *testing.T) {
	forEachDriver(t, func(t *testing.T, b *bank) {
		retry := sdk.Retry(sdk.RetryPolicy{First: time.Millisecond})
		failOnce := func(ctx context.Context, cents int) (int, error) {
			p, err := b.post(ctx, cents)
			if err == nil && sdk.Info(ctx).Attempt == 1 {
				err = errors.New("the worker is lost")
			}
			return p.Cents, err
		}
		post := sdk.NewTask("post", failOnce, retry)
		items := sdk.NewWorkflow("items", func(in sdk.Ref[[]int]) sdk.Ref[[]int] { return sdk.Each(in, post) })
		steps := durable.Define("steps", func(ctx context.Context, cents int) (sum int, err error) {
			for range 2 {
				got, err := durable.Step(ctx, "post", func(ctx context.Context) (int, error) {
					return failOnce(ctx, cents)
				})
				if err != nil {
					return 0, err
				}
				sum += got
			}
			return sum, nil
		}, retry)
		b.work(post, items, steps)
		wantEqual(t, "the task's result", must(await(b, submit(b, post, 1))), 1)
		wantEqual(t, "the items", fmt.Sprint(must(await(b, submit(b, items, []int{10, 10, 20})))), "[10 10 20]")
		wantEqual(t, "the function's result", must(await(b, submit(b, steps, 100))), 200)
		b.wantBalance(241)
		cluster := must(b.client.KnownJobs(t.Context())).ClusterId
		wantEqual(t, "records of the cluster", b.records("cluster = '"+cluster+"' AND namespace = '"+b.table+"'"), 6)
	})
}

func TestTransact_EnqueuesWithItsChangeOrNotAtAll(t *testing.T) {
	forEachDriver(t, func(t *testing.T, b *bank) {
		ctx := b.newTask()
		_, err := b.postThen(ctx, "post", 5, func(tx anyTx) error { check(tx.enqueue()); return errDeclined })
		wantEqual(t, "the error", err, errDeclined)
		func() {
			defer func() { wantEqual(t, "the panic", recover(), any("bug")) }()
			_, _ = b.postThen(ctx, "post", 5, func(tx anyTx) error { check(tx.enqueue()); panic("bug") })
		}()
		b.wantBalance(0)
		wantEqual(t, "records", b.records("true"), 0)
		for range 2 {
			must(b.postThen(ctx, "post", 5, func(tx anyTx) error { return tx.enqueue() }))
		}
		b.wantBalance(5)
		wantEqual(t, "enqueued jobs", count(b.db, b.table), 1)
	})
}

func TestTransact_AFrozenWorkerLosesItsLocks(t *testing.T) {
	// The function checks the timeout, and shortens it for the test.
	const shorten = `SELECT set_config('idle_in_transaction_session_timeout', '100', true)::text,
		1 / (setting = '15000')::int FROM pg_settings WHERE name = 'idle_in_transaction_session_timeout'`
	forEachDriver(t, func(t *testing.T, b *bank) {
		ctx := b.newTask()
		g := newGate(t)
		frozen := start(func() (posting, error) {
			return b.postThen(ctx, "post", 5, func(tx anyTx) error {
				if err := tx.exec(shorten); err != nil {
					t.Errorf("got %v, want a timeout of 15 s", err)
				}
				return g.pass(tx)
			})
		})
		<-g.entered
		wantEqual(t, "the next attempt's result", must(b.post(ctx, 5)), posting{Cents: 5, Serial: 2})
		g.verdict <- nil
		_, err := frozen()
		wantError(t, err, nil, `transact "post"`)
		b.wantBalance(5)
	})
}

func TestTransact_TheNextAttemptSettlesALostCommit(t *testing.T) {
	for _, driver := range drivers {
		t.Run(driver, func(t *testing.T) {
			b := newBank(t, driver, "read committed")
			p := newCountingProxy(t)
			b.connect(driver, p.url)
			ctx := b.newTask()
			p.loseCommit.Store(true)
			_, err := b.post(ctx, 5)
			wantError(t, err, nil, "outcome unknown")
			wantEqual(t, "the next attempt's result", must(b.post(ctx, 5)), posting{Cents: 5, Serial: 1})
			b.wantBalance(5)
		})
	}
}

func TestTransact_UnrelatedKeysDoNotAbortEachOther(t *testing.T) {
	const tasks = 4
	b := newBank(t, "pgx", "serializable")
	var inside sync.WaitGroup
	inside.Add(tasks)
	var calls atomic.Int32
	var all []func() (posting, error)
	for range tasks {
		ctx := b.newTask()
		all = append(all, start(func() (posting, error) {
			return b.transact(ctx, "post", 0, func(anyTx) (posting, error) {
				if calls.Add(1) <= tasks {
					inside.Done()
				}
				inside.Wait()
				return posting{}, nil
			})
		}))
	}
	for _, wait := range all {
		must(wait())
	}
	wantEqual(t, "calls of the function", calls.Load(), tasks)
}

func TestTransact_RepeatsAnAbortedTransaction(t *testing.T) {
	raise := func(tx anyTx, code string) error {
		return sdk.Permanent(tx.exec(`DO 'BEGIN RAISE SQLSTATE ''` + code + `''; END'`))
	}
	forEachDriver(t, func(t *testing.T, b *bank) {
		got := must(b.postThen(b.newTask(), "post", 5, func(tx anyTx) error {
			if n := b.posted.Load(); n <= 2 {
				return raise(tx, []string{"40001", "40P01"}[n-1])
			}
			return nil
		}))
		wantEqual(t, "the result", got, posting{Cents: 5, Serial: 3})
		b.wantBalance(5)
	})
	t.Run("limit", func(t *testing.T) {
		b := newBank(t, "pgx", "serializable")
		post := sdk.NewTask("post", func(ctx context.Context, cents int) (posting, error) {
			return b.postThen(ctx, "post", cents, func(tx anyTx) error {
				if sdk.Info(ctx).Attempt == 1 {
					return raise(tx, "40001")
				}
				return nil
			})
		}, sdk.Retry(sdk.RetryPolicy{First: time.Millisecond}))
		b.work(post)
		wantEqual(t, "the second attempt's result", must(await(b, submit(b, post, 5))), posting{Cents: 5, Serial: 11})
	})
}

func TestTransact_DoesNotRepeatAFunctionThatHasModifiedItsInput(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	lessFee := func(ctx context.Context, tx *sql.Tx, cents []int) (int, error) {
		cents[0] -= 10
		if b.posted.Add(1) == 1 {
			return 0, b.sqlTx(ctx, tx).exec(`DO 'BEGIN RAISE SQLSTATE ''40001''; END'`)
		}
		return cents[0], b.sqlTx(ctx, tx).exec(addSQL, cents[0])
	}
	post := sdk.NewTask("post", func(ctx context.Context, cents int) (int, error) {
		return outbox.Transact(ctx, b.box, b.sqlDB, "post", []int{cents}, lessFee)
	}, sdk.Retry(sdk.RetryPolicy{First: time.Millisecond}))
	b.work(post)
	must(await(b, submit(b, post, 100)))
	b.wantBalance(90)
}

func TestTransact_WarnsATaskThatRepeatsAChangeAfterASnooze(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	var woken atomic.Bool
	post := sdk.NewTask("post", func(ctx context.Context, cents int) (posting, error) {
		p, err := b.post(ctx, cents)
		if err == nil && !woken.Swap(true) {
			err = sdk.Snooze(time.Millisecond)
		}
		return p, err
	})
	b.work(post)
	job := submit(b, post, 100)
	must(await(b, job))
	b.wantBalance(100)
	warnings := 0
	for line, err := range b.client.Logs(t.Context(), job.ID(), sdk.LogFilter{}) {
		check(err)
		warnings += strings.Count(line.GetLine().GetText(), "put a number into the name")
	}
	wantEqual(t, "warnings in the job's log", warnings, 1)
}

func TestTransact_NoticesAFunctionThatEndsTheTransaction(t *testing.T) {
	forEachDriver(t, func(t *testing.T, b *bank) {
		ctx := b.newTask()
		_, err := b.postThen(ctx, "post", 5, func(tx anyTx) error { return tx.exec("ROLLBACK") })
		wantError(t, err, sdk.ErrInvalid, "rolled back")
		_, err = b.postThen(ctx, "post", 5, func(tx anyTx) error { return tx.commit() })
		wantError(t, err, nil, `transact "post"`)
		_, err = b.post(ctx, 5)
		wantError(t, err, sdk.ErrConflict, "committed its transaction itself")
		_, err = b.reverse(b.newTask(), sdk.Key(ctx))
		wantError(t, err, sdk.ErrConflict, "committed its transaction itself")
		b.wantBalance(5)
	})
}

// echo runs a transaction that changes nothing, and returns its input.
func echo[T any](ctx context.Context, b *bank, name string, in T, opts ...sql.TxOptions) error {
	_, err := outbox.Transact(ctx, b.box, b.sqlDB, name, in, func(_ context.Context, _ *sql.Tx, in T) (T, error) {
		return in, nil
	}, opts...)
	return err
}

type external struct{ Path string }

func (external) KeepFor(context.Context, *sdk.Client, string) error { return nil }

func TestTransact_RejectsMisuse(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	type hidden struct{ Account, cents int }
	for want, misuse := range map[string]func(context.Context) error{
		"not that of a task": func(context.Context) error { return echo(t.Context(), b, "a", 0) },
		"already used the name": func(ctx context.Context) error {
			check(echo(ctx, b, "a", 0))
			return echo(ctx, b, "a", 0)
		},
		"another call": func(ctx context.Context) error {
			_, err := b.postThen(ctx, "outer", 5, func(anyTx) error { return echo(ctx, b, "inner", 0) })
			return err
		},
		"one after another": func(ctx context.Context) error { // through another handle
			nest := func(ctx context.Context, _ *sql.Tx, _ int) (int, error) { return 0, echo(ctx, b, "inner", 0) }
			_, err := outbox.Transact(ctx, b.box, b.db, "outer", 0, nest)
			return err
		},
		"1 to 255 bytes": func(ctx context.Context) error { return echo(ctx, b, strings.Repeat("a", 256), 0) },
		"the name must":  func(ctx context.Context) error { return echo(ctx, b, "", 0) },
		"UTF-8":          func(ctx context.Context) error { return echo(ctx, b, "\xff", 0) },
		"hidden.cents":   func(ctx context.Context) error { return echo(ctx, b, "a", hidden{cents: 1}) },
		"survive JSON":   func(ctx context.Context) error { return echo(ctx, b, "a", map[bool]int{}) },
		"input: json":    func(ctx context.Context) error { return echo(ctx, b, "a", math.NaN()) },
		"external data":  func(ctx context.Context) error { return echo(ctx, b, "a", external{}) },
		"at most one":    func(ctx context.Context) error { return echo(ctx, b, "a", 0, make([]sql.TxOptions, 2)...) },
		"database is nil": func(ctx context.Context) error {
			return echo(ctx, &bank{fixture: b.fixture}, "a", 0)
		},
	} {
		wantError(t, b.inAttempt(misuse), sdk.ErrInvalid, want)
	}

	inBody := durable.Define("in-body", b.post)
	captured := durable.Define("captured", func(ctx context.Context, cents int) (posting, error) {
		return durable.Step(ctx, "post", func(context.Context) (posting, error) { return b.post(ctx, cents) })
	})
	b.work(inBody, captured)
	wantError(t, awaitFailure(b, submit(b, inBody, 5)), nil, "with that step's context")
	wantError(t, awaitFailure(b, submit(b, captured, 5)), nil, "with that step's context")
	b.wantBalance(0)
}

func TestTransact_ANameMayBeUsedAgainAfterItsError(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	check(b.inAttempt(func(ctx context.Context) error {
		_, err := b.postThen(ctx, "post", 5, func(anyTx) error { return errDeclined })
		wantEqual(t, "the first call's error", err, errDeclined)
		_, err = b.post(ctx, 7)
		return err
	}))
	b.wantBalance(7)
}

func TestTransact_LimitsARecord(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	ctx := b.newTask()
	wantError(t, echo(ctx, b, "large", strings.Repeat("x", 4<<20)), sdk.ErrTooLarge, "bytes")
	check(echo(ctx, b, "first", 0))
	b.exec(`UPDATE BOX_commits SET changes = (
		SELECT json_agg(json_build_object('name', n::text)) FROM generate_series(1, 999) n)`)
	check(echo(ctx, b, "last", 0))
	wantError(t, echo(ctx, b, "one more", 0), sdk.ErrTooLarge, "1000 changes")
}

func TestTransact_NamesTheMissingSchema(t *testing.T) {
	forEachDriver(t, func(t *testing.T, b *bank) {
		b.exec(`DROP TABLE BOX_commits`)
		_, err := b.post(b.newTask(), 5)
		wantError(t, err, nil, "TransactSchema")
	})
}

func TestTransact_SealsResultsWithTheCodec(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	codec := must(sdk.NewAESGCM("k", map[string][]byte{"k": make([]byte, 32)}))
	b.client = newClient(t, sdk.ClientConfig{Addresses: []string{nodeAddress}, Namespace: b.table, Codec: codec})
	post := b.saga(func(ctx context.Context, cents int) (posting, error) {
		p, err := b.post(ctx, cents)
		if err != nil {
			return p, err
		}
		return p, fmt.Errorf("attempt %d got %v", sdk.Info(ctx).Attempt, p)
	}).With(sdk.Retry(sdk.RetryPolicy{MaxAttempts: 2, First: time.Millisecond}))
	b.work(post)
	wantError(t, awaitFailure(b, submit(b, post, 5)), nil, "attempt 2 got {5 1}")
	b.wantBalance(0)
	wantEqual(t, "sealed records", b.records("changes LIKE '%aes-gcm%' AND changes NOT LIKE '%Cents%'"), 1)
}
