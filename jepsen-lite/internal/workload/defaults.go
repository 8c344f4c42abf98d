package workload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
)

func init() {
	register(Workload{
		Name:      "defaults",
		About:     "tasks of up to 14 s on workers with the SDK's default settings, for deploys and misconfigured machines",
		NoUpgrade: true,
		Units:     func(dir string) []sdk.Registrable { return []sdk.Registrable{breakableTask(dir)} },
		Worker:    func(c *sdk.WorkerConfig) { *c = sdk.WorkerConfig{Name: c.Name, Logger: c.Logger} },
		Run:       runDefaults,
		Settle:    settleWorkers,
		Check:     func(*evidence.Evidence) []evidence.Verdict { return nil }, // its nemeses check their own invariants
	})
}

// runDefaults submits at half the rate of runWorkers, since a worker has half the slots by default.
func runDefaults(ctx context.Context, l *Load) error {
	return submitRecorded(ctx, l, 600*time.Millisecond)
}

var errMisconfigured = errors.New("this worker is misconfigured")

// breakableTask stands in for recordedTask. It fails while the file exists that the nemesis
// failing-worker creates for its process. It appends the attempt's number, its job, and the time in
// Unix milliseconds to that file.
func breakableTask(dir string) sdk.Registrable {
	return sdk.NewTask(recordedTask(dir).Name(), func(ctx context.Context, ms int64) (int64, error) {
		marker := filepath.Join(dir, fmt.Sprint("fail-", os.Getpid()))
		if f, err := os.OpenFile(marker, os.O_WRONLY|os.O_APPEND, 0); err == nil {
			_, err = fmt.Fprintln(f, sdk.Info(ctx).Attempt, sdk.Info(ctx).Job, time.Now().UnixMilli())
			return 0, errors.Join(errMisconfigured, err, f.Close())
		}
		if !wait.Sleep(ctx, time.Duration(ms)*time.Millisecond) {
			return 0, context.Cause(ctx)
		}
		if _, err := os.Stat(marker); err == nil { // a success would clear the worker's record
			return 0, errMisconfigured
		}
		return ms, nil
	})
}
