//go:build unix

package integration

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/outbox"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// drivers has two drivers of database/sql, and pgx's own interface.
var drivers = []string{"pgx", "postgres", "pgxpool"}

var levels = map[string]sql.IsolationLevel{
	"read committed":  sql.LevelReadCommitted,
	"repeatable read": sql.LevelRepeatableRead,
	"serializable":    sql.LevelSerializable,
}

// posting is the result of a change. Serial differs in each call of the function.
type posting struct{ Cents, Serial int }

// anyTx is the transaction of either kind of driver.
type anyTx struct {
	exec    func(query string, args ...any) error
	commit  func() error
	enqueue func() error
}

// bank is a fixture with one account, which tests change through the calls of one driver.
type bank struct {
	*fixture
	level string
	sqlDB *sql.DB       // nil with pgxpool
	pool  *pgxpool.Pool // nil otherwise

	posted, reversed atomic.Int32 // calls of the functions
}

func newBank(t testing.TB, driver, level string) *bank {
	b := &bank{fixture: newFixture(t, "pgx"), level: level}
	b.exec(b.box.TransactSchema())
	b.exec(`CREATE TABLE BOX_account AS SELECT 0 AS balance`)
	b.connect(driver, databaseURL)
	return b
}

func (b *bank) connect(driver, url string) {
	if driver == "pgxpool" {
		b.pool = must(pgxpool.New(context.Background(), url+" pool_max_conns=8"))
		b.t.Cleanup(b.pool.Close)
		return
	}
	db := must(sql.Open(driver, url))
	b.t.Cleanup(func() { db.Close() })
	b.sqlDB = db
}

func forEachDriver(t *testing.T, test func(*testing.T, *bank)) {
	for _, driver := range drivers {
		t.Run(driver, func(t *testing.T) { test(t, newBank(t, driver, "read committed")) })
	}
}

func forEachDriverAndLevel(t *testing.T, test func(*testing.T, *bank)) {
	for _, driver := range drivers {
		for level := range levels {
			t.Run(driver+"/"+level, func(t *testing.T) { test(t, newBank(t, driver, level)) })
		}
	}
}

func (b *bank) sqlTx(ctx context.Context, tx *sql.Tx) anyTx {
	return anyTx{
		exec: func(query string, args ...any) error {
			_, err := tx.ExecContext(ctx, strings.ReplaceAll(query, "BOX", b.table), args...)
			return err
		},
		commit: tx.Commit,
		enqueue: func() error {
			_, err := outbox.Enqueue(ctx, b.box, tx, task, "receipt")
			return err
		},
	}
}

func (b *bank) pgxTx(ctx context.Context, tx pgx.Tx) anyTx {
	return anyTx{
		exec: func(query string, args ...any) error {
			_, err := tx.Exec(ctx, strings.ReplaceAll(query, "BOX", b.table), args...)
			return err
		},
		commit: func() error { return tx.Commit(ctx) },
		enqueue: func() error {
			_, err := outbox.EnqueuePgx(ctx, b.box, tx, task, "receipt")
			return err
		},
	}
}

func (b *bank) transact(ctx context.Context, name string, cents int, fn func(anyTx) (posting, error)) (posting, error) {
	if b.pool != nil {
		run := func(ctx context.Context, tx pgx.Tx, _ int) (posting, error) { return fn(b.pgxTx(ctx, tx)) }
		level := pgx.TxOptions{IsoLevel: pgx.TxIsoLevel(b.level)}
		return outbox.TransactPgx(ctx, b.box, b.pool, name, cents, run, level)
	}
	run := func(ctx context.Context, tx *sql.Tx, _ int) (posting, error) { return fn(b.sqlTx(ctx, tx)) }
	return outbox.Transact(ctx, b.box, b.sqlDB, name, cents, run, sql.TxOptions{Isolation: levels[b.level]})
}

func (b *bank) compensate(ctx context.Context, key string, fn func(anyTx, string, posting) error) (bool, error) {
	if b.pool != nil {
		run := func(ctx context.Context, tx pgx.Tx, name string, p posting) error {
			return fn(b.pgxTx(ctx, tx), name, p)
		}
		return outbox.CompensatePgx(ctx, b.box, b.pool, key, run, pgx.TxOptions{IsoLevel: pgx.TxIsoLevel(b.level)})
	}
	run := func(ctx context.Context, tx *sql.Tx, name string, p posting) error {
		return fn(b.sqlTx(ctx, tx), name, p)
	}
	return outbox.Compensate(ctx, b.box, b.sqlDB, key, run, sql.TxOptions{Isolation: levels[b.level]})
}

const addSQL = `UPDATE BOX_account SET balance = balance + $1`

// postThen adds to the balance, and calls then before the commit.
func (b *bank) postThen(ctx context.Context, name string, cents int, then func(anyTx) error) (posting, error) {
	return b.transact(ctx, name, cents, func(tx anyTx) (posting, error) {
		p := posting{Cents: cents, Serial: int(b.posted.Add(1))}
		if err := tx.exec(addSQL, cents); err != nil {
			return p, err
		}
		return p, then(tx)
	})
}

func nothing(anyTx) error { return nil }

func (b *bank) post(ctx context.Context, cents int) (posting, error) {
	return b.postThen(ctx, "post", cents, nothing)
}

// reverseThen is postThen for a compensation.
func (b *bank) reverseThen(ctx context.Context, key string, then func(anyTx) error) (bool, error) {
	return b.compensate(ctx, key, func(tx anyTx, _ string, p posting) error {
		b.reversed.Add(1)
		if err := tx.exec(addSQL, -p.Cents); err != nil {
			return err
		}
		return then(tx)
	})
}

func (b *bank) reverse(ctx context.Context, key string) (bool, error) {
	return b.reverseThen(ctx, key, nothing)
}

func (b *bank) wantBalance(want int) {
	b.t.Helper()
	var got int
	check(b.db.QueryRow(`SELECT balance FROM ` + b.table + `_account`).Scan(&got))
	wantEqual(b.t, "the balance", got, want)
}

func (b *bank) records(where string) int { return count(b.db, b.table+"_commits WHERE "+where) }

// awaitWaiters waits until n transactions wait for a record.
func (b *bank) awaitWaiters(n int) {
	b.t.Helper()
	eventually(b.t, "the other transactions wait for the record", func() bool {
		const waiting = `pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE `
		return count(b.db, waiting+`'%`+b.table+`_commits%'`) == n
	})
}

// newTask returns the context of a task without a cluster. Each call with it is a new attempt.
func (b *bank) newTask() context.Context { return sdktest.Context(b.t) }

// work runs a worker. Failed attempts are not logged, because most are intended.
func (b *bank) work(units ...sdk.Registrable) (stop func()) {
	worker := sdk.NewWorker(b.client, sdk.WorkerConfig{Logger: slog.New(slog.DiscardHandler)})
	worker.Register(units...)
	return background(b.t, worker.Run)
}

// inAttempt returns the error of fn, which runs in one attempt on a real worker.
func (b *bank) inAttempt(fn func(context.Context) error) error {
	result := make(chan error, 1)
	once := sdk.NewTask("t"+sdk.NewJobID(), func(ctx context.Context, _ int) (int, error) {
		result <- fn(ctx)
		return 0, nil
	})
	defer b.work(once)()
	must(await(b, submit(b, once, 0)))
	return <-result
}

func submit[In, Out any](b *bank, unit sdk.Submittable[In, Out], in In, opts ...sdk.SubmitOption) *sdk.Job[Out] {
	return must(unit.Submit(b.t.Context(), b.client, in, opts...))
}

func await[Out any](b *bank, job *sdk.Job[Out]) (Out, error) {
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Minute)
	defer cancel()
	return job.Await(ctx)
}

// awaitFailure returns the error of a job that must not succeed.
func awaitFailure[Out any](b *bank, job *sdk.Job[Out]) *sdk.JobError {
	b.t.Helper()
	_, err := await(b, job)
	var failure *sdk.JobError
	if !errors.As(err, &failure) {
		b.t.Fatalf("got %v, want a JobError", err)
	}
	return failure
}

func wantEqual[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// wantError requires an error that contains text, and matches kind unless that is nil.
func wantError(t testing.TB, got, kind error, text string) {
	t.Helper()
	if got == nil || !strings.Contains(got.Error(), text) {
		t.Errorf("got the error %v, want one with %q", got, text)
	} else if kind != nil && !errors.Is(got, kind) {
		t.Errorf("got the error %v, want one that matches %v", got, kind)
	}
}

// gate stops the first transaction that passes it, until the test sends that one's error.
type gate struct {
	entered chan struct{}
	verdict chan error
	used    atomic.Bool
}

func newGate(t testing.TB) *gate {
	g := &gate{entered: make(chan struct{}), verdict: make(chan error)}
	context.AfterFunc(t.Context(), func() { close(g.verdict) })
	return g
}

func (g *gate) pass(anyTx) error {
	if g.used.Swap(true) {
		return nil
	}
	close(g.entered)
	return <-g.verdict
}

// start calls f in the background. The returned function waits for its result.
func start[T any](f func() (T, error)) (wait func() (T, error)) {
	var result T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		result, err = f()
	}()
	return func() (T, error) {
		<-done
		return result, err
	}
}
