package embedded

import (
	"os"
	"strconv"
	"sync"
	"testing"

	"github.com/fanfold/fanfold/sdk"
)

// BenchmarkJobs runs jobs to their results on an embedded node, or else on the one at FANFOLD_ADDR.
func BenchmarkJobs(b *testing.B) {
	client := must(sdk.NewClient(sdk.FromEnv()))
	if os.Getenv("FANFOLD_ADDR") == "" {
		client = open(b, b.TempDir()).Client()
	}
	ended := work(b.Context(), client, double)
	b.Cleanup(func() { <-ended })
	for _, size := range []int{1, 1000} {
		b.Run(strconv.Itoa(size), func(b *testing.B) {
			for b.Loop() {
				var all sync.WaitGroup
				for _, job := range must(sdk.SubmitBatch(b.Context(), client, task, make([]int, size))) {
					all.Go(func() { must(job.Await(b.Context())) })
				}
				all.Wait()
			}
			b.ReportMetric(float64(b.N*size)/b.Elapsed().Seconds(), "jobs/s")
		})
	}
}

func BenchmarkOpenAndClose(b *testing.B) {
	for b.Loop() {
		must(0, must(Open(b.TempDir(), quiet)).Close())
	}
}
