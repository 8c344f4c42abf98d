//go:build unix

package integration

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/outbox"
)

func (b *bank) add(ctx context.Context, tx *sql.Tx, cents int) (posting, error) {
	return posting{Cents: cents, Serial: int(b.posted.Add(1))}, b.sqlTx(ctx, tx).exec(addSQL, cents)
}

func (b *bank) subtract(ctx context.Context, tx *sql.Tx, p posting) error {
	b.reversed.Add(1)
	return b.sqlTx(ctx, tx).exec(addSQL, -p.Cents)
}

// open gives a store the bank's database, as a worker does at startup.
func (b *bank) open(store *outbox.Store) {
	store.Outbox = b.box
	store.DB = b.sqlDB
}

var (
	retrySoon = sdk.Retry(sdk.RetryPolicy{First: time.Millisecond, Cap: 50 * time.Millisecond, MaxAttempts: 10_000})
	decline   = sdk.NewTask("decline", func(context.Context, posting) (int, error) {
		return 0, sdk.Permanent(errDeclined)
	})
)

// postThenDecline returns a saga that fails after its first step.
func postThenDecline(post *sdk.Task[int, posting]) *sdk.Workflow[int, int] {
	return sdk.NewWorkflow("saga", func(in sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(sdk.Then(in, post), decline) })
}

func TestStore_RegisteringTheTaskIsEnough(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	var store outbox.Store
	post := store.Task("post", b.add, b.subtract, retrySoon)
	saga := postThenDecline(post)
	job := submit(b, saga, 5) // a client has no database

	b.addRecords(sdk.NewJobID(), "gone", 1, "voided = 0")
	b.open(&store)
	var lost atomic.Int32
	loseFirstResult := func(ctx context.Context, in []byte, next sdk.Handler) ([]byte, error) {
		out, err := next(ctx, in)
		if err == nil && lost.Add(1) == 1 {
			return nil, errors.New("the worker is lost")
		}
		return out, err
	}
	worker := sdk.NewWorker(b.client, sdk.WorkerConfig{
		Logger: slog.New(slog.DiscardHandler), Interceptors: []sdk.Interceptor{loseFirstResult},
	})
	worker.Register(post, decline)
	background(t, worker.Run)

	wantError(t, awaitFailure(b, job), nil, "declined")
	wantEqual(t, "calls of the change", b.posted.Load(), 1)
	wantEqual(t, "calls of the compensation", b.reversed.Load(), 1)
	b.wantBalance(0)
	wantEqual(t, "the result", must(await(b, submit(b, post, 7))), posting{Cents: 7, Serial: 2})
	b.wantBalance(7)
	eventually(t, "the old record is deleted", func() bool { return b.records("key LIKE '%/gone/%'") == 0 })
}

func TestStore_TheCompensationHasTheTasksQueueButNotItsRetryPolicy(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	var store outbox.Store
	b.open(&store)
	failOnce := func(ctx context.Context, tx *sql.Tx, p posting) error {
		info := sdk.Info(ctx)
		wantEqual(t, "the task", info.Task, "post-undo")
		wantEqual(t, "the queue", info.Queue, "db")
		wantEqual(t, "it has no timeout", info.Deadline.IsZero(), false)
		if info.Attempt == 1 {
			return sdk.RetryAfter(errors.New("the database is busy"), time.Millisecond)
		}
		return b.subtract(ctx, tx, p)
	}
	saga := postThenDecline(store.Task("post", b.add, failOnce, sdk.Queue("db"), sdk.NoRetry(), sdk.Timeout(time.Hour)))
	worker := sdk.NewWorker(b.client, sdk.WorkerConfig{
		Logger: slog.New(slog.DiscardHandler), Queues: map[string]int{"default": 1, "db": 1},
	})
	worker.Register(saga)
	background(t, worker.Run)
	wantEqual(t, "the compensation's state", awaitFailure(b, submit(b, saga, 5)).Undo, "UNDONE")
	b.wantBalance(0)
}

func TestStore_WithoutUndoTheChangeStays(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	var store outbox.Store
	b.open(&store)
	saga := postThenDecline(store.Task("post", b.add, nil))
	b.work(saga)
	wantError(t, awaitFailure(b, submit(b, saga, 5)), nil, "declined")
	b.wantBalance(5)
}

func TestStore_AJobOutlastsAWorkerWithoutADatabase(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	var store outbox.Store
	post := store.Task("post", b.add, nil, retrySoon)
	failures := make(chan error, 1)
	stop := b.work(post.Bind(func(ctx context.Context, cents int) (posting, error) {
		p, err := post.Func()(ctx, cents)
		if sdk.Info(ctx).Attempt == 1 {
			failures <- err
		}
		return p, err
	}))
	job := submit(b, post, 5)
	wantError(t, <-failures, nil, "set Store.Outbox and Store.DB")
	stop()
	b.open(&store)
	b.work(post)
	must(await(b, job))
	b.wantBalance(5)
}

// At first, the task "book" calls Transact with the name "post", and its compensation is "reverse".
func TestStore_TakesOverJobsInFlight(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	const interrupted = 5
	book := sdk.WithUndo(sdk.NewTask("book", func(ctx context.Context, cents int) (posting, error) {
		p, err := b.post(ctx, cents)
		if err == nil && cents == interrupted {
			err = errors.New("the worker is lost")
		}
		return p, err
	}, retrySoon), b.reverseTask())
	stop := b.work(book)
	committed := submit(b, book, interrupted)
	toReverse := submit(b, postThenDecline(book), 70)
	eventually(t, "both have committed", func() bool { return b.records("true") == 2 })
	stop()
	queued := submit(b, book, 100)

	store := outbox.Store{
		UndoNames:   map[string]string{"book": "reverse"},
		ChangeNames: map[string]string{"book": "post"},
	}
	b.open(&store)
	b.work(store.Task("book", b.add, b.subtract), decline)
	wantEqual(t, "the interrupted job's result", must(await(b, committed)).Cents, interrupted)
	wantError(t, awaitFailure(b, toReverse), nil, "declined")
	wantEqual(t, "the queued job's result", must(await(b, queued)), posting{Cents: 100, Serial: 3})
	b.wantBalance(interrupted + 100)

	// During a rolling deploy, the previous code must find the store's records too.
	task := b.newTask()
	first := must(store.Task("book", b.add, b.subtract).Func()(task, 1000))
	wantEqual(t, "the previous code's result", must(b.post(task, 1000)), first)
	b.wantBalance(interrupted + 1100)
}

func TestStore_DoesNotRepeatAChangeWhoseNameWasForgotten(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	var store outbox.Store
	b.open(&store)
	book := store.Task("book", b.add, b.subtract)
	task := b.newTask()
	must(b.post(task, 5))
	_, err := book.Func()(task, 5)
	wantError(t, err, nil, `the change "post", and this task makes only "book"`)

	b.work(book)
	undo := sdk.Declare[sdk.Undo[int, posting], bool]("book-undo", sdk.NoRetry())
	job := submit(b, undo, sdk.Undo[int, posting]{Key: sdk.Key(task)})
	wantError(t, awaitFailure(b, job), nil, "Store.ChangeNames")
	b.wantBalance(5)
}
