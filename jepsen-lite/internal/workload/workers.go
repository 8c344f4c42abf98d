package workload

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/checker"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
)

func init() {
	w := workersWorkload
	w.NoUpgrade, w.Run, w.Settle, w.Check, w.Weak = true, runWorkers, settleWorkers, checkWorkers, weakWorkers
	register(w)
}

// runWorkers keeps about half of the slots busy.
func runWorkers(ctx context.Context, l *Load) error {
	return submitRecorded(ctx, l, 300*time.Millisecond)
}

// submitRecorded submits jobs without waiting for them: on average one per worker and interval.
func submitRecorded(ctx context.Context, l *Load, interval time.Duration) error {
	task := recordedTask(l.Dir)
	pause := time.Duration(l.Clients) * interval / time.Duration(len(l.Site.Workers))
	runClients(ctx, l, func(client, key string, r *rand.Rand) {
		ms := r.Int64N(500)
		if r.IntN(6) == 0 {
			ms = 6_000 + r.Int64N(8_000)
		}
		call, cancel := context.WithTimeout(ctx, opTimeout)
		_, _ = submitKeyed(call, l, client, key, task, ms)
		cancel()
		wait.Sleep(ctx, time.Duration(r.Int64N(int64(2*pause))))
	})
	return nil
}

// settleWorkers accepts failed jobs: the tasks have the default crash limit, so that evictions lead
// to their isolation, and one that is evicted while it runs alone is dead.
func settleWorkers(ctx context.Context, l *Load) error {
	task := recordedTask(l.Dir)
	return awaitAll(l, func(id string) error {
		if _, err := task.Attach(l.Client, id).Await(ctx); !errors.Is(err, sdk.ErrJobFailed) {
			return err
		}
		return nil
	})
}

// maxRunnerLag is the longest stall of the machine under which workers count as reachable.
const maxRunnerLag = shortLease / 2

func weakWorkers(e *evidence.Evidence) []string {
	if e.Lag > maxRunnerLag {
		return []string{fmt.Sprintf("the machine stalled for %v, so workers may have been unable to keep their leases", e.Lag.Round(time.Millisecond))}
	}
	return nil
}

func checkWorkers(e *evidence.Evidence) []evidence.Verdict {
	if e.Lag > maxRunnerLag {
		return nil
	}
	starts, err := readStarts(filepath.Join(e.Dir, startsFile))
	verdicts := checker.Workers(e, starts)
	if err != nil {
		verdicts[0].Violate(err.Error())
	}
	return verdicts
}

func readStarts(path string) (all []checker.Start, err error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		var s checker.Start
		var ns int64
		if _, err := fmt.Sscan(line, &s.Job, &s.PID, &ns); err != nil {
			return all, fmt.Errorf("%s: invalid line %q: %w", path, line, err)
		}
		s.At = time.Unix(0, ns)
		all = append(all, s)
	}
	return all, nil
}
