//go:build full

package main

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/resourceusage"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
)

// Without the limit, a node takes about 340 MiB for one round. Memory that an allocator retains
// shows only in later rounds, and grows with the number of threads.
func TestMemoryLimit_ANodeStaysBelowIt(t *testing.T) {
	if testing.Short() {
		t.Skip("starts processes")
	}
	t.Parallel()
	pid, address := startNode(t, "FANFOLD_CONFIG_MEMORY=256MiB", "GOGC=", "GOMEMLIMIT=", "GOMAXPROCS=8")
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: []string{address}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	rounds, tasks := 3, 8000
	if testrun.Nightly() {
		rounds, tasks = 5, 15_000
	}
	for round := range rounds {
		submitAndDrain(t, client, tasks)
		mib := resourceusage.Memory(pid, resourceusage.PeakRSS) >> 20
		t.Logf("after round %d, the node's peak resident size is %d MiB", round+1, mib)
		if mib <= 0 || mib >= 256 {
			t.Fatal("want less than 256 MiB")
		}
	}
}

// submitAndDrain queues tasks of 16 kB, and then runs a worker until they have finished.
func submitAndDrain(t *testing.T, client *sdk.Client, tasks int) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	noop := sdk.NewTask("noop", func(context.Context, string) (int, error) { return 0, nil })
	inputs := slices.Repeat([]string{strings.Repeat("x", 16_000)}, tasks)
	var last *sdk.Job[int]
	for batch := range slices.Chunk(inputs, 1000) {
		jobs, err := sdk.SubmitBatch(ctx, client, noop, batch)
		if err != nil {
			t.Fatal(err)
		}
		last = jobs[len(jobs)-1]
	}
	worker := sdk.NewWorker(client, sdk.WorkerConfig{Queues: map[string]int{"default": 64}, Logger: slog.New(slog.DiscardHandler)})
	worker.Register(noop)
	done := make(chan error, 1)
	go func() { done <- worker.Run(ctx) }()
	if _, err := last.Await(ctx); err != nil {
		t.Fatal(err)
	}
	stop()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}
