package fieldloss_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/internal/invariants"
)

func (c *cluster) useCodec(codec sdk.Codec) {
	c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Codec = codec })
	c.client = c.NewClient("encoder")
}

var dailySchedule = sdk.Schedule{Name: "daily", Cron: "0 2 * * *"}

// trigger starts the run of a day, later than the previous one by the virtual clock.
func (c *cluster) trigger(day int) string {
	time.Sleep(time.Second)
	return must(c.client.TriggerSchedule(c.t.Context(), "daily", time.Date(1999, 12, day, 2, 0, 0, 0, time.UTC)))
}

func (c *cluster) warnings(job string) string {
	return strings.Join(must(c.client.Status(c.t.Context(), job)).GetWarnings(), "\n")
}

func (c *cluster) wantNoProblems() {
	c.t.Helper()
	if problems := c.problems(); problems != "" {
		c.t.Errorf("the problems are %s", problems)
	}
}

func readSalesIn(ctx context.Context, path string) (int64, error) {
	table, err := durable.Call(ctx, readSales, data.JSONLines[sale](path))
	return table.Rows, err
}

func TestSchedule_KeepsTheNoticesOfABackfill(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		var path string
		daily := durable.Define("daily", func(ctx context.Context, _ int) (int64, error) {
			if path == "" {
				return 0, nil
			}
			return readSalesIn(ctx, path)
		})
		c.deploy(daily, readSales)
		must(0, daily.Schedule(t.Context(), c.client, 0, dailySchedule))
		backfill := func(firstDay string) {
			path = c.file("in", firstDay)
			for day := 1; day <= 11; day++ {
				must(daily.Attach(c.client, c.trigger(day)).Await(t.Context()))
				path = ""
			}
		}
		backfill(renamedSale)
		wantText(t, c.problems(), "[absent:cents]")
		backfill(goodSale)
		c.wantNoProblems()
	})
}

func TestSchedule_ReadsEncodedExportsFromTheirLogs(t *testing.T) {
	written := readSales.Written(data.AsCSV)
	daily := durable.Define("daily", func(ctx context.Context, in data.Route[sale]) ([]data.File, error) {
		return durable.Call(ctx, written, in)
	})
	withCluster(t, func(t *testing.T, c *cluster) {
		c.useCodec(must(sdk.NewAESGCM("1", map[string][]byte{"1": make([]byte, 32)})))
		out := strings.TrimSuffix(c.file("data_0.csv", ""), "data_0.csv")
		must(0, daily.Schedule(t.Context(), c.client, data.List(sale{"Ulm", 7}).To(out), dailySchedule))
		c.worker = c.StartWorker(sdk.WorkerConfig{TaskLog: sdk.NoTaskLog}, daily, written)
		job := c.trigger(1)
		must(daily.Attach(c.client, job).Await(t.Context()))
		wantText(t, c.warnings(job), "TaskLog")
		c.wantNoProblems()

		c.deploy(daily, written)
		must(daily.Attach(c.client, c.trigger(2)).Await(t.Context()))
		wantText(t, c.problems(), "other data files stay")
	})
}

var idle = sdk.NewTask("idle", func(context.Context, int) (int, error) { return 0, nil })

var idleChildren = sdk.NewWorkflow("children", func(in sdk.Ref[[]int]) sdk.Ref[[]int] {
	return sdk.EachJob(in, sdk.NewWorkflow("child", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(n, idle) }))
})

func TestSchedule_ExaminesARunBeyondTheLimitOfARequest(t *testing.T) {
	testrun.Slow(t)
	invariants.Skip = true
	defer func() { invariants.Skip = false }()
	inner := durable.Define("inner", readSalesIn)
	daily := durable.Define("daily", func(ctx context.Context, path string) (int64, error) {
		if _, err := durable.Call(ctx, idleChildren, make([]int, 1000)); err != nil {
			return 0, err
		}
		return durable.Call(ctx, inner, path)
	})
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(daily, inner, idleChildren, readSales)
		must(0, daily.Schedule(t.Context(), c.client, c.file("in", renamedSale), dailySchedule))
		must(daily.Attach(c.client, c.trigger(1)).Await(t.Context()))
		wantText(t, c.problems(), "[absent:cents]")
	})
}

func TestStatus_ReadsAnOrdinaryFamilyOnlyOnceAMinuteAndAtItsEnd(t *testing.T) {
	parent := durable.Define("parent", func(ctx context.Context, in sdk.Pair[string, time.Duration]) (int, error) {
		if _, err := durable.Call(ctx, idleChildren, make([]int, 4)); err != nil {
			return 0, err
		}
		durable.Sleep(ctx, 4*time.Second)
		if _, err := readSalesIn(ctx, in.First); err != nil {
			return 0, err
		}
		durable.Sleep(ctx, in.Second)
		return 0, nil
	})
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(parent, idleChildren, readSales)
		for _, rest := range []time.Duration{10 * time.Second, time.Hour} {
			in := sdk.Pair[string, time.Duration]{First: c.file("in", renamedSale), Second: rest}
			job := must(parent.Submit(t.Context(), c.client, in))
			for range 2 {
				time.Sleep(3 * time.Second)
				if warnings := c.warnings(job.ID()); warnings != "" {
					t.Errorf("the family was read again: %s", warnings)
				}
			}
			time.Sleep(min(rest, time.Minute))
			wantText(t, c.warnings(job.ID()), "[absent:cents]")
		}
	})
}
