package app

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

func init() {
	releases[1] = func(a *App) {
		a.addTasks()
		a.addQueues()
		a.addWorkflows()
		a.addBatch()
		a.addSchedule()
	}
}

func (a *App) addTasks() {
	flaky := a.task("flaky", func(ctx context.Context, run string) (string, error) {
		a.log(ctx, run)
		if a.recording {
			return "", errors.New("try again")
		}
		return fmt.Sprint("attempt ", sdk.Info(ctx).Attempt), nil
	}, sdk.Retry(sdk.RetryPolicy{First: Soon}))
	resumable := a.task("slow-part", func(ctx context.Context, run string) (string, error) {
		once, err := sdk.Once(ctx, "once", func(ctx context.Context) (string, error) {
			return a.run(ctx, "checkpoint.once")
		})
		if err != nil {
			return "", err
		}
		var saved string
		if _, err := sdk.Saved(ctx, &saved); err != nil {
			return "", err
		}
		if err := sdk.Save(ctx, "saved"); err != nil {
			return "", err
		}
		_, err = a.runSlowly(ctx, run)
		return once + " " + saved, err
	})
	count := register(a, sdk.NewTask("count", func(_ context.Context, text string) (int, error) {
		return strings.Count(text, "blob"), nil
	}))
	a.add(Case{
		Name: "finished", Start: submit(a.first),
		Before: "finished.first", Want: `"finished.first"`,
	}, Case{
		Name: "failed", Start: submit(a.fail),
		Before: "failed.fail", Want: "FAILURE: rejected",
	}, Case{
		Name: "canceled", Start: submit(a.first, sdk.Queue("unserved")),
		Advance: func(ctx context.Context, c *sdk.Client, id string) error { return c.Cancel(ctx, id, "unwanted") },
		Want:    "CANCELED",
	}, Case{
		Name: "running", Start: submit(a.slow),
		Before: "running.slow", After: "running.slow", Want: `"running.slow"`,
	}, Case{
		Name: "retrying", Start: submit(flaky),
		Before: "retrying.flaky", After: "retrying.flaky", Want: `"attempt 2"`,
	}, Case{
		Name: "checkpoint", Start: submit(resumable),
		Before: "checkpoint.once checkpoint.slow-part", After: "checkpoint.slow-part", Want: `"checkpoint.once saved"`,
	}, Case{
		Name: "delayed", Start: submit(a.first, sdk.RunIn(Soon)),
		After: "delayed.first", Want: `"delayed.first"`,
	}, Case{
		Name: "blob", Start: submitWith(count, strings.Repeat("blob", 70_000), sdk.Queue("unserved")),
		Want: "70000",
	})
}

func (a *App) addQueues() {
	unique := sdk.Unique(sdk.UniqueConfig{Key: "key"})
	a.add(Case{
		Name: "queued", Start: submit(a.first, sdk.Queue("unserved")),
		After: "queued.first", Want: `"queued.first"`,
	}, Case{
		Name: "paused-queue",
		Start: func(ctx context.Context, c *sdk.Client, name string) (string, error) {
			id, err := submit(a.first, sdk.Queue("paused"))(ctx, c, name)
			return id, errors.Join(err, c.PauseQueue(ctx, "paused"))
		},
		Resume: func(ctx context.Context, c *sdk.Client, _ string) error { return c.ResumeQueue(ctx, "paused") },
		After:  "paused-queue.first", Want: `"paused-queue.first"`,
	}, Case{
		Name: "limit-holder", Start: submit(a.slow, sdk.Queue("limited")),
		Before: "limit-holder.slow", After: "limit-holder.slow", Want: `"limit-holder.slow"`,
	}, Case{
		Name: "limited",
		Start: func(ctx context.Context, c *sdk.Client, name string) (string, error) {
			id, err := submit(a.first, sdk.Queue("limited"))(ctx, c, name)
			limit := sdk.Limit{Scope: sdk.LimitQueue, Name: "limited", Kind: sdk.LimitConcurrency, N: 1}
			return id, errors.Join(err, c.SetLimit(ctx, limit))
		},
		After: "limited.first", Want: `"limited.first"`,
	}, Case{
		Name: "debounced", Start: submit(a.first, sdk.Debounce("burst", Soon, 0)),
		After: "debounced.first", Want: `"debounced.first"`,
	}, Case{
		Name: "unique", Start: submit(a.slow, unique),
		Resume: func(ctx context.Context, c *sdk.Client, id string) error {
			got, err := submit(a.slow, unique)(ctx, c, "duplicate")
			if err == nil && got != id {
				return fmt.Errorf("a duplicate got job %s, want %s", got, id)
			}
			return err
		},
		Before: "unique.slow", After: "unique.slow", Want: `"unique.slow"`,
	})
}

func (a *App) addWorkflows() {
	item := a.task("item", a.runItem)
	join := register(a, sdk.NewTask("join", func(ctx context.Context, parts []string) (string, error) {
		return a.run(ctx, strings.Join(parts, "+"))
	}))
	fold := register(a, sdk.NewWorkflow("fold", func(in sdk.Ref[[]string]) ref {
		return sdk.Fold(sdk.Each(in, item), join, sdk.FanIn(2))
	}))
	a.add(Case{
		Name:   "chain",
		Start:  submit(a.workflow("chain", func(in ref) ref { return chain(in, a.first, a.slow, a.last) })),
		Before: "chain.first chain.first.slow",
		After:  "chain.first.slow chain.first.slow.last",
		Want:   `"chain.first.slow.last"`,
	}, Case{
		Name:   "map-and-fold",
		Start:  submitWith(fold, []string{"a", "b", "c", "d!"}),
		Before: "a.item b.item c.item d!.item a.item+b.item",
		After:  "d!.item c.item+d!.item a.item+b.item+c.item+d!.item",
		Want:   `"a.item+b.item+c.item+d!.item"`,
	})
}

func (a *App) addBatch() {
	report := func(ctx context.Context, batch sdk.BatchOutcome[string]) (string, error) {
		return a.run(ctx, fmt.Sprintf("%s.%d-of-%d", batch.Data, batch.Succeeded, batch.Total))
	}
	callback := register(a, sdk.NewTask("callback", report))
	a.add(Case{
		Name: "batch",
		Start: func(ctx context.Context, c *sdk.Client, name string) (string, error) {
			batch, err := c.NewBatch(ctx, sdk.BatchConfig{OnSuccess: sdk.Callback(callback, name), Retain: decade})
			if err != nil {
				return "", err
			}
			if _, err := submit(a.first, sdk.InBatch(batch))(ctx, c, name); err != nil {
				return "", err
			}
			id, err := submit(a.slow, sdk.InBatch(batch))(ctx, c, name)
			return id, errors.Join(err, batch.Close(ctx))
		},
		Before: "batch.first batch.slow", After: "batch.slow batch.2-of-2", Want: `"batch.slow"`,
	})
}

// addSchedule adds a schedule with a single run, so that the date of the test does not matter.
// The test triggers a second run.
func (a *App) addSchedule() {
	a.add(Case{
		Name: "schedule",
		Start: func(ctx context.Context, c *sdk.Client, name string) (string, error) {
			start := time.Now().Add(Soon)
			schedule := sdk.Schedule{Name: name, Every: time.Hour, Start: start, End: start.Add(time.Minute)}
			return name, a.first.Schedule(ctx, c, name, schedule)
		},
		Result: func(ctx context.Context, c *sdk.Client, name string) (string, error) {
			a.AwaitRuns(ctx, []string{"schedule.first"})
			id, err := c.TriggerSchedule(ctx, name, time.Time{})
			if err != nil {
				return "", err
			}
			return Outcome(ctx, c, id)
		},
		After: "schedule.first schedule.first", Want: `"schedule.first"`,
	})
}
