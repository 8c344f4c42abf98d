// Package drafttest has first drafts of programs: each has the form that go doc suggests, and no option
// for safety. Whatever fault Explore injects, the ledger must end as the program's author expects.
package drafttest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// ledger is a service that deduplicates requests by their keys, and can void a key.
type ledger struct {
	mu     sync.Mutex
	booked map[string]string
	voided map[string]int
}

func (l *ledger) reset() {
	l.booked = map[string]string{}
	l.voided = map[string]int{}
}

// book takes a second, like a request. Then what it has booked decides its answer.
func (l *ledger) book(ctx context.Context, key, what string) error {
	select {
	case <-time.After(time.Second):
	case <-ctx.Done():
		return ctx.Err()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.voided[key] > 0 {
		return sdk.Permanent(errors.New("the key is void"))
	}
	if _, repeated := l.booked[key]; !repeated {
		l.booked[key] = what
	}
	return answers[what]
}

// answers are the errors with which the ledger answers although it has booked the request.
var answers = map[string]error{
	"lost":      errors.New("connection reset"),
	"garbled":   sdk.Permanent(errors.New("invalid character '<' looking for beginning of value")),
	"german":    sdk.Permanent(errors.New("Zeitüberschreitung")),
	"discarded": sdk.Discard(errors.New("the order is gone")),
	"typed":     &fs.PathError{Op: "save", Path: "receipt", Err: fs.ErrPermission},
}

func (l *ledger) void(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.booked, key)
	l.voided[key]++
}

func (l *ledger) effects() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(slices.Sorted(maps.Values(l.booked)), " ")
}

var (
	books ledger

	twice = sdk.Retry(sdk.RetryPolicy{MaxAttempts: 2, First: time.Second, PermanentOn: []string{"*fs.PathError"}})

	void = sdk.NewTask("void", func(_ context.Context, key string) (bool, error) {
		books.void(key)
		return true, nil
	})
	book = sdk.WithUndo(sdk.NewTask("book", bookOne, twice), unbook[string]("unbook"))
)

func bookOne(ctx context.Context, what string) (string, error) {
	return what, books.book(ctx, sdk.Key(ctx), what)
}

func unbook[Out any](name string) *sdk.Task[sdk.Undo[string, Out], bool] {
	return sdk.NewTask(name, func(_ context.Context, u sdk.Undo[string, Out]) (bool, error) {
		books.void(u.Key)
		return true, nil
	})
}

// bookInStep is book as a step of a function.
func bookInStep(ctx context.Context, what string, opts ...sdk.AnyOption) (string, error) {
	durable.CompensateWithKey(ctx, "charge", void, func(key string) string { return key })
	return durable.StepWith(ctx, "charge", func(ctx context.Context) (string, error) {
		return bookOne(ctx, what)
	}, append(opts, twice)...)
}

func bookOnce(ctx context.Context, name, what string) error {
	_, err := sdk.Once(ctx, name, func(ctx context.Context) (string, error) { return bookOne(ctx, what) })
	return err
}

// mailAll ignores the error of a mail, and goes on to the next.
func mailAll(ctx context.Context, _ string) (string, error) {
	for _, to := range []string{"ann", "bob", "cy"} {
		_ = books.book(ctx, to, to)
	}
	return "", nil
}

// draft is a program with its input.
type draft struct {
	name  string
	unit  sdk.Submittable[string, string]
	in    string
	calls []sdk.Registrable // besides book and void
	// effects has the ledgers that may follow a success. It is empty if the job must fail.
	effects []string
	// keeps has those that may follow a failure, besides an empty one. "*" stands for any.
	keeps []string
}

func task(fn sdk.Func[string, string], opts ...sdk.TaskOption) *sdk.Task[string, string] {
	return sdk.NewTask("draft", fn, opts...)
}

func function(fn sdk.Func[string, string]) *sdk.Task[string, string] {
	return durable.Define("draft", fn)
}

func graph(build func(sdk.Ref[string]) sdk.Ref[string]) *sdk.Workflow[string, string] {
	return sdk.NewWorkflow("draft", build)
}

var anything = []string{"*"}

func stoppedDrafts() []draft {
	all := []string{"ann bob cy"}
	return []draft{
		{name: "a loop that ignores errors", unit: task(mailAll), effects: all, keeps: anything},
		{name: "such a loop after its timeout", unit: task(mailAll, sdk.Timeout(1500*time.Millisecond), twice),
			keeps: anything},
		{name: "such a loop in a step", effects: all, keeps: anything,
			unit: function(func(ctx context.Context, in string) (string, error) {
				return durable.Step(ctx, "mail", func(ctx context.Context) (string, error) { return mailAll(ctx, in) })
			})},
		{name: "such a step after its timeout", keeps: anything,
			unit: function(func(ctx context.Context, in string) (string, error) {
				return durable.StepWith(ctx, "mail", func(ctx context.Context) (string, error) {
					return mailAll(ctx, in)
				}, sdk.Timeout(1500*time.Millisecond), twice)
			})},
		{name: "such a step with its function's context", effects: all, keeps: anything,
			unit: function(func(ctx context.Context, in string) (string, error) {
				return durable.Step(ctx, "mail", func(context.Context) (string, error) { return mailAll(ctx, in) })
			})},
		{name: "goroutines with a derived context", effects: []string{"ann bob"}, keeps: anything,
			unit: task(func(ctx context.Context, _ string) (string, error) {
				ctx, cancel := context.WithTimeout(ctx, time.Hour)
				defer cancel()
				var mails sync.WaitGroup
				for _, to := range []string{"ann", "bob"} {
					mails.Go(func() { _ = books.book(ctx, to, to) })
				}
				mails.Wait()
				return "", nil
			})},
	}
}

func sagaDrafts() []draft {
	chain := graph(func(in sdk.Ref[string]) sdk.Ref[string] {
		return sdk.Then(in, book, sdk.After(sdk.Then(sdk.Const(in, "hat"), book)))
	})
	join := sdk.NewTask("join", func(_ context.Context, all []string) (string, error) { return "", nil })
	measure := sdk.NewTask("measure", func(ctx context.Context, what string) (float64, error) {
		return math.NaN(), books.book(ctx, sdk.Key(ctx), what)
	})
	show := sdk.NewTask("show", func(context.Context, float64) (string, error) { return "", nil })
	drafts := []draft{
		{name: "two steps", unit: chain, in: "cap", effects: []string{"cap hat"}},
		{name: "a pair as a job", unit: book, in: "lost"},
		{name: "one bad item", unit: graph(func(in sdk.Ref[string]) sdk.Ref[string] {
			return sdk.Then(sdk.Each(sdk.Const(in, []string{"hat", "garbled"}), book), join)
		})},
		{name: "a child job", in: "lost", unit: sdk.NewWorkflow("parent", func(in sdk.Ref[string]) sdk.Ref[string] {
			return sdk.ThenJob(in, chain)
		})},
		{name: "a result that cannot be stored", in: "hat", unit: graph(func(in sdk.Ref[string]) sdk.Ref[string] {
			return sdk.Then(sdk.Then(in, sdk.WithUndo(measure, unbook[float64]("unmeasure"))), show)
		})},
	}
	for _, answer := range slices.Sorted(maps.Keys(answers)) {
		drafts = append(drafts, draft{name: "the answer is " + answer, unit: chain, in: answer})
	}
	return drafts
}

func onceDrafts() []draft {
	return []draft{
		{name: "a debit and a credit", effects: []string{"credit debit"}, keeps: anything,
			unit: task(func(ctx context.Context, _ string) (string, error) {
				return "", errors.Join(bookOnce(ctx, "debit", "debit"), bookOnce(ctx, "credit", "credit"))
			})},
		{name: "one name in a loop", keeps: []string{"ann"},
			unit: task(func(ctx context.Context, _ string) (string, error) {
				for _, to := range []string{"ann", "bob"} {
					if err := bookOnce(ctx, "mail", to); err != nil {
						return "", err
					}
				}
				return "", nil
			})},
		{name: "Once inside Once", effects: []string{"inner outer"}, keeps: anything,
			unit: task(func(ctx context.Context, _ string) (string, error) {
				return sdk.Once(ctx, "outer", func(ctx context.Context) (string, error) {
					if err := bookOnce(ctx, "inner", "inner"); err != nil {
						return "", err
					}
					return bookOne(ctx, "outer")
				})
			})},
		{name: "Once in a pair", in: "garbled",
			unit: sdk.WithUndo(task(func(ctx context.Context, what string) (string, error) {
				return "", bookOnce(ctx, "charge", what)
			}), unbook[string]("undraft"))},
		{name: "Once in a step with a compensation", in: "garbled",
			unit: function(func(ctx context.Context, what string) (string, error) {
				durable.CompensateWithKey(ctx, "charge", void, func(key string) string { return key })
				return durable.Step(ctx, "charge", func(ctx context.Context) (string, error) {
					return "", bookOnce(ctx, "request", what)
				})
			})},
	}
}

func functionDrafts() []draft {
	inner := durable.Define("inner", func(ctx context.Context, what string) (string, error) {
		return bookInStep(ctx, what)
	})
	find := sdk.NewTask("find", func(context.Context, string) (string, error) {
		_, err := os.Open("no such file")
		return "", sdk.Permanent(err)
	})
	ignore := sdk.NewTask("ignore", func(context.Context, sdk.Settled[string]) (string, error) { return "", nil })
	either := []string{"a", "b"}
	race := func(unit sdk.Unit[string, string]) *sdk.Task[string, string] {
		return function(func(ctx context.Context, _ string) (string, error) {
			both := []*durable.Future[string]{durable.Start(ctx, unit, "a"), durable.Start(ctx, unit, "b")}
			winner := both[durable.First(ctx, both[0], both[1])]
			durable.Sleep(ctx, time.Minute)
			return winner.Get(ctx)
		})
	}
	return []draft{
		{name: "a second card in steps", effects: []string{"amex"},
			unit: function(func(ctx context.Context, _ string) (string, error) {
				if _, err := bookInStep(ctx, "lost"); err == nil {
					return "", nil
				}
				return bookInStep(ctx, "amex")
			})},
		{name: "a second card in calls", effects: []string{"amex"},
			unit: function(func(ctx context.Context, _ string) (string, error) {
				if _, err := durable.Call(ctx, book, "garbled"); err == nil {
					return "", nil
				}
				return durable.Call(ctx, book, "amex")
			})},
		{name: "a failed step that is ignored", effects: []string{""},
			unit: function(func(ctx context.Context, _ string) (string, error) {
				_, _ = bookInStep(ctx, "garbled")
				return "", nil
			})},
		{name: "a failed step before continue-as-new", in: "garbled", effects: []string{""},
			unit: function(func(ctx context.Context, what string) (string, error) {
				if what == "" {
					return "", nil
				}
				_, _ = bookInStep(ctx, what)
				return "", durable.Continue(ctx, "")
			})},
		{name: "the loser of First", unit: race(book), effects: either},
		{name: "a function that loses First", unit: race(inner), calls: []sdk.Registrable{inner}, effects: either},
		{name: "a charge that loses to a timer", effects: []string{""},
			unit: function(func(ctx context.Context, _ string) (string, error) {
				charge := durable.Start(ctx, book, "hat")
				if durable.First(ctx, charge, durable.After(ctx, time.Millisecond)) == 0 {
					return "", errors.New("the timer should have won")
				}
				durable.Sleep(ctx, time.Minute)
				return "", nil
			})},
		{name: "the first success in Completed", effects: either,
			unit: function(func(ctx context.Context, _ string) (string, error) {
				a, b := durable.Start(ctx, book, "a"), durable.Start(ctx, book, "b")
				for _, call := range durable.Completed(ctx, a, b) {
					if what, err := call.Get(ctx); err == nil {
						durable.Sleep(ctx, time.Minute)
						return what, nil
					}
				}
				return "", errors.New("both have failed")
			})},
		{name: "a function that a graph catches", in: "lost", effects: []string{""},
			unit: graph(func(in sdk.Ref[string]) sdk.Ref[string] {
				return sdk.Then(sdk.ThenSettled(in, inner), ignore)
			})},
		{name: "errors.Is on a step", effects: []string{"created"},
			unit: function(func(ctx context.Context, _ string) (string, error) {
				_, err := durable.Step(ctx, "find", func(context.Context) (int, error) {
					return 0, sdk.Permanent(fmt.Errorf("find the user: %w", sql.ErrNoRows))
				})
				if !errors.Is(err, sql.ErrNoRows) || errors.Is(err, sql.ErrTxDone) {
					return "", err
				}
				return durable.Call(ctx, book, "created")
			})},
		{name: "errors.Is on a call", effects: []string{"created"}, calls: []sdk.Registrable{find},
			unit: function(func(ctx context.Context, in string) (string, error) {
				if _, err := durable.Call(ctx, find, in); !errors.Is(err, fs.ErrNotExist) {
					return "", err
				}
				return durable.Call(ctx, book, "created")
			})},
	}
}

// check judges the ledger after a run of the draft.
func (d draft) check(hasFaults bool, err error) error {
	got := books.effects()
	switch {
	case err == nil && !slices.Contains(d.effects, got):
		return fmt.Errorf("the job has succeeded with the effects %q, want one of %q", got, d.effects)
	case err != nil && !hasFaults && len(d.effects) > 0:
		return fmt.Errorf("the job has failed: %w", err)
	case err != nil && got != "" && !slices.Contains(d.keeps, got) && !slices.Contains(d.keeps, "*"):
		return fmt.Errorf("the job has failed, and left the effects %q: %w", got, err)
	}
	return nil
}

// explore runs each draft without faults, and with the tag full under every fault.
func explore(t *testing.T, faults int, drafts []draft) {
	for _, d := range drafts {
		t.Run(d.name, func(t *testing.T) {
			var opts []sdktest.Option
			if faults == 0 {
				opts = append(opts, sdktest.Replay(""))
			}
			runs := 0
			sdktest.Explore(t, d.unit, d.in, func() sdktest.Scenario[string] {
				runs++
				books.reset()
				return sdktest.Scenario[string]{
					Options: []sdktest.Option{sdktest.Register(append(d.calls, book, void)...)},
					Check:   func(_ string, err error) error { return d.check(runs > 1, err) },
				}
			}, opts...)
		})
	}
}

func TestDrafts_StoppedHandlers(t *testing.T) {
	explore(t, testrun.Sized(0, 1), stoppedDrafts())
}

func TestDrafts_Sagas(t *testing.T) {
	explore(t, testrun.Sized(0, 1), sagaDrafts())
}

func TestDrafts_Once(t *testing.T) {
	explore(t, testrun.Sized(0, 1), onceDrafts())
}

func TestDrafts_Functions(t *testing.T) {
	explore(t, testrun.Sized(0, 1), functionDrafts())
}
