//go:build unix

package integration

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/outbox"
)

// BenchmarkRelay measures how fast one relay submits and deletes a backlog of 20,000 rows.
func BenchmarkRelay(b *testing.B) {
	const rows = 20_000
	f := newFixture(b, "pgx")
	var took time.Duration
	for range b.N {
		tx := must(f.db.Begin())
		for range rows {
			must(outbox.Enqueue(b.Context(), f.box, tx, task, "input"))
		}
		check(tx.Commit())
		began := time.Now()
		stop := f.relay(outbox.RelayConfig{})
		f.await(0, "true")
		took += time.Since(began)
		stop()
	}
	f.wantJobs(rows * b.N)
	b.ReportMetric(float64(rows*b.N)/took.Seconds(), "jobs/s")
}

// BenchmarkLatency measures the time from the start of a commit to the handler, one job at a time.
func BenchmarkLatency(b *testing.B) {
	f := newFixture(b, "pgx")
	started := make(chan time.Time, 1)
	worker := sdk.NewWorker(f.client, sdk.WorkerConfig{})
	worker.Register(task.Bind(func(context.Context, string) (int, error) { started <- time.Now(); return 0, nil }))
	background(b, worker.Run)
	f.relay(outbox.RelayConfig{})
	var all []time.Duration
	for range 100 * b.N {
		time.Sleep(rand.N(40 * time.Millisecond)) // so that commits are not in step with the polls
		tx := must(f.db.Begin())
		must(outbox.Enqueue(b.Context(), f.box, tx, task, "input"))
		began := time.Now()
		check(tx.Commit())
		all = append(all, (<-started).Sub(began))
	}
	slices.Sort(all)
	b.ReportMetric(all[len(all)/2].Seconds()*1000, "median-ms")
	b.ReportMetric(all[len(all)*95/100].Seconds()*1000, "p95-ms")
}
