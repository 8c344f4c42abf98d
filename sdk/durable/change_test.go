package durable_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// release returns a function that runs body and then waits for a signal.
func release(body func(context.Context)) *sdk.Task[int, int] {
	return durable.Lenient("f", func(ctx context.Context, _ int) (int, error) {
		body(ctx)
		return durable.Receive(ctx, proceed, 0)
	})
}

func TestDeploy_MayAddAndRemoveStepsAndFields(t *testing.T) {
	inWorld(t, func(w *world) {
		type v1 struct{ ID int }
		type v2 struct {
			Note string
			ID   int
		}
		send := sdk.NewTask("send", func(context.Context, v2) (int, error) { return 0, nil })
		loop := func(names ...string) *sdk.Task[int, int] {
			return durable.Lenient("f", func(ctx context.Context, _ int) (int, error) {
				if len(names) == 2 {
					_, _ = durable.Call(ctx, sdk.Declare[v1, int]("send"), v1{ID: 1})
				} else {
					_, _ = durable.Call(ctx, send, v2{ID: 1})
				}
				for range 3 {
					for _, name := range names {
						w.step(ctx, name)
					}
					_, _ = durable.Receive(ctx, proceed, 0)
				}
				return 1, nil
			})
		}
		older, newer := loop("a", "c"), loop("a", "b", "c")
		job := submit(w, older, 0)
		for i, f := range []*sdk.Task[int, int]{older, newer, older} { // old and new workers take turns
			worker := w.serve(f, send)
			time.Sleep(time.Minute)
			w.must(worker.Stop())
			w.send(job.ID(), i)
		}
		w.serve(newer)
		wantResult(w, job, 1)
		w.wantEffects("a c b a b c a c b")
	})
}

func TestMismatch_FailsTheJobUntilTheCodeIsFixed(t *testing.T) {
	text := func(context.Context) (string, error) { return "", nil }
	inWorld(t, func(w *world) {
		original := func(ctx context.Context) {
			w.step(ctx, "a")
			w.step(ctx, "b")
			durable.First(ctx, durable.Start(ctx, double, 1), durable.After(ctx, time.Hour))
		}
		for want, changed := range map[string]func(context.Context){
			`step "a" does not fit the journal: it was recorded before step "b"`: func(ctx context.Context) {
				w.step(ctx, "b")
				w.step(ctx, "a")
			},
			`step "b" does not fit the journal: the result does not fit string`: func(ctx context.Context) {
				_, _ = durable.Step(ctx, "b", text)
			},
			`step "double" does not fit the journal: it was recorded as a call`: func(ctx context.Context) {
				_, _ = durable.Step(ctx, "double", text)
			},
			`call "double" does not fit the journal: it was recorded with another input`: func(ctx context.Context) {
				defer func() { _ = recover() }() // not even this lets the function go on
				durable.Start(ctx, double, 2)
			},
			`first "first" does not fit the journal: it was recorded with other futures`: func(ctx context.Context) {
				durable.Start(ctx, double, 1)
				durable.First(ctx, durable.After(ctx, time.Hour))
			},
		} {
			w.effects = nil
			worker := w.serve(release(original))
			job := submit(w, release(original), 0)
			time.Sleep(time.Minute)
			w.must(worker.Stop())
			worker = w.serve(release(func(ctx context.Context) {
				changed(ctx)
				w.step(ctx, "wrong")
			}))
			w.send(job.ID(), 9)
			if e := wantFailure(w, job, want); e.Type != "fanfold.JournalMismatch" {
				w.Errorf("the error's type is %s", e.Type)
			}
			w.must(worker.Stop())
			worker = w.serve(release(original))
			w.must(job.Retry(w.ctx))
			wantResult(w, job, 9)
			w.wantEffects("a b")
			w.must(worker.Stop())
		}
	})
}

func TestMisuse_FailsTheJobWithAClearError(t *testing.T) {
	inWorld(t, func(w *world) {
		undo := w.task("undo")
		cases := map[string]func(context.Context) error{
			"neither inside a step": func(ctx context.Context) error {
				_, err := durable.Step(ctx, "outer", func(ctx context.Context) (int, error) { return durable.Call(ctx, double, 1) })
				return err
			},
			"nor from other goroutines": func(ctx context.Context) error {
				var both sync.WaitGroup
				for range 2 {
					both.Go(func() {
						_, _ = durable.Step(ctx, "parallel", func(context.Context) (int, error) { time.Sleep(time.Second); return 0, nil })
					})
				}
				both.Wait()
				return nil
			},
			"a name must be": func(ctx context.Context) error { w.step(ctx, strings.Repeat("x", 256)); return nil },
			`a compensation is for "chrage"`: func(ctx context.Context) error {
				compensate(ctx, "chrage", undo, "")
				w.step(ctx, "charge")
				return nil
			},
			"a compensation must be an ordinary task": func(ctx context.Context) error {
				compensate(ctx, "charge", nap, 1)
				w.step(ctx, "charge")
				return nil
			},
			"a call takes only": func(ctx context.Context) error { durable.Start(ctx, double, 1, sdk.JobKey("k")); return nil },
			"the conflict policy wait": func(ctx context.Context) error {
				_, err := durable.Call(ctx, double, 1, sdk.Unique(sdk.UniqueConfig{}))
				return err
			},
			"First has 0 futures": func(ctx context.Context) error { durable.First(ctx); return nil },
			"more than ten years": func(ctx context.Context) error { durable.Sleep(ctx, 1<<63-1); return nil },
			"Continue got a int":  func(ctx context.Context) error { return durable.Continue(ctx, 1) },
			"the result does not fit": func(ctx context.Context) error {
				_, err := durable.Step(ctx, "chan", func(context.Context) (any, error) { return make(chan int), nil })
				return err
			},
		}
		f := durable.Lenient("f", func(ctx context.Context, name string) (int, error) { return 0, cases[name](ctx) })
		recursive := sdk.Declare[int, int]("recursive")
		w.serve(f, undo, durable.Lenient("recursive", func(ctx context.Context, n int) (int, error) { return durable.Call(ctx, recursive, n) }))
		for want := range cases {
			wantFailure(w, submit(w, f, want), want)
		}
		w.wantEffects("")
		wantFailure(w, submit(w, recursive, 0), "nested 32 deep")
		items := sdk.NewWorkflow("items", func(all sdk.Ref[[]int]) sdk.Ref[[]int] { return sdk.Each(all, sdk.Declare[int, int]("nap")) })
		wantFailure(w, submit(w, items, []int{1}), "cannot be an item of a map")
	})
	err := sdk.Check("items", func(all sdk.Ref[[]int]) sdk.Ref[[]int] { return sdk.Each(all, nap) })
	if err == nil || !strings.Contains(err.Error(), "a child job for each item") {
		t.Errorf("a function as the task of Each: %v", err)
	}
}
