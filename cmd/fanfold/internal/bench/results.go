package bench

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

const (
	resultJobs  = 500
	resultBytes = 100_000
	resultRows  = 1000 // of about 100 bytes of JSON each
)

// table is a large result with many small fields.
type table struct {
	Rows []row `json:"rows"`
}

type row struct {
	ID    int     `json:"id"`
	Name  string  `json:"name"`
	Price float64 `json:"price"`
	Sold  bool    `json:"sold"`
}

var (
	textTask = sdk.NewTask("bench.text", func(context.Context, int) (string, error) {
		return strings.Repeat("0123456789", resultBytes/10), nil
	})
	tableTask = sdk.NewTask("bench.table", func(context.Context, int) (table, error) {
		rows := make([]row, resultRows)
		for i := range rows {
			rows[i] = row{ID: i, Name: "a product with a name that is about as long as this", Price: float64(i) + 0.25, Sold: i%2 == 0}
		}
		return table{rows}, nil
	})
)

// results measures tasks that return 100 kB to a client that awaits them.
func results(ctx context.Context, m *machine) ([]Value, error) {
	m.startWorker(ctx, textTask, tableTask)
	texts, err := resultRate(ctx, m, textTask, func(text string) bool { return len(text) == resultBytes })
	if err != nil {
		return nil, err
	}
	tables, err := resultRate(ctx, m, tableTask, func(t table) bool { return len(t.Rows) == resultRows })
	if err != nil {
		return nil, err
	}
	return []Value{{"100 kB, a string", texts, "tasks/s"}, {"100 kB, a struct", tables, "tasks/s"}}, nil
}

func resultRate[Out any](ctx context.Context, m *machine, task *sdk.Task[int, Out], complete func(Out) bool) (float64, error) {
	spans, err := durations(m.Span/4, func() (time.Duration, error) {
		started := time.Now()
		jobs, err := sdk.SubmitBatch(ctx, m.client, task, make([]int, resultJobs))
		if err != nil {
			return 0, err
		}
		for _, job := range jobs {
			out, err := job.Await(ctx)
			if err != nil {
				return 0, err
			}
			if !complete(out) {
				return 0, fmt.Errorf("job %s has an incomplete result", job.ID())
			}
		}
		return time.Since(started), nil
	})
	return resultJobs * 1000 / quantile(spans, 0.5), err
}
