package workload

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// This file is the part of the workload "workers" that runs in the workers.

const (
	// Workers with an even number have a lease that the faults outlast. The others have one that
	// outlasts the faults.
	shortLease = 5 * time.Second
	longLease  = time.Minute

	// startsFile has a line for each start of a handler: the job, the process ID and the time in Unix
	// nanoseconds.
	startsFile = "starts.txt"
	// spinners is the number of busy goroutines in a starved worker. Each delays every other goroutine
	// by a time slice of at least 10 ms.
	spinners = 256
)

var workersWorkload = Workload{
	Name:  "workers",
	About: "tasks of up to 14 s that record every start; a live, reachable worker must never lose one",
	Units: func(dir string) []sdk.Registrable {
		go starveOnRequest(dir)
		return []sdk.Registrable{recordedTask(dir)}
	},
	Worker: func(c *sdk.WorkerConfig) {
		c.Queues, c.LeaseTTL = map[string]int{"default": 16}, longLease
		if strings.TrimRight(c.Name, "02468") != c.Name {
			c.LeaseTTL = shortLease
		}
	},
}

// recordedTask returns a task that records its start and then waits for its input, in ms.
func recordedTask(dir string) *sdk.Task[int64, int64] {
	return sdk.NewTask("chaos.recorded", func(ctx context.Context, ms int64) (int64, error) {
		f, err := os.OpenFile(filepath.Join(dir, startsFile), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
		if err != nil {
			return 0, err
		}
		_, err = fmt.Fprintln(f, sdk.Info(ctx).Job, os.Getpid(), time.Now().UnixNano())
		f.Close()
		if err != nil {
			return 0, err
		}
		select {
		case <-time.After(time.Duration(ms) * time.Millisecond):
			return ms, nil
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	})
}

// starveOnRequest makes the process as slow as a worker with one CPU and hundreds of computing
// handlers, for as long as the file that the nemesis starve-worker creates for it exists. It runs
// until the process ends.
func starveOnRequest(dir string) {
	request := filepath.Join(dir, fmt.Sprint("starve-", os.Getpid()))
	requested := func() bool {
		_, err := os.Stat(request)
		return err == nil
	}
	for range time.Tick(100 * time.Millisecond) {
		if !requested() || os.WriteFile(request+".started", nil, 0o644) != nil {
			continue
		}
		procs := runtime.GOMAXPROCS(1)
		var over atomic.Bool
		var all sync.WaitGroup
		for range spinners {
			all.Go(func() {
				for !over.Load() {
					for began := time.Now(); time.Since(began) < 50*time.Millisecond && !over.Load(); {
					}
					if !requested() {
						over.Store(true)
					}
				}
			})
		}
		all.Wait()
		runtime.GOMAXPROCS(procs)
	}
}
