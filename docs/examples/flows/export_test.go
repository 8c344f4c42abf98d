//go:build full

package flows

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestExport_LeavesNoDirectoryBehind(t *testing.T) {
	upload, parent := Upload, t.TempDir()
	defer func() { Upload = upload }()
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, Export)
		Upload = func(context.Context, string) (string, error) { return "", sdk.Permanent(errors.New("no space")) }
		job, err := Export.Submit(t.Context(), c.Client(), parent)
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []error{sdk.ErrJobFailed, nil} {
			if _, err := job.Await(t.Context()); !errors.Is(err, want) {
				t.Fatalf("the job ended with %v, want %v", err, want)
			}
			if left, err := os.ReadDir(parent); err != nil || len(left) > 0 {
				t.Fatalf("left behind: %v, %v", left, err)
			}
			Upload = upload
			if want != nil {
				if err := job.Retry(t.Context(), sdk.Answers{Repeat: []string{"*"}}); err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}

// A job can fail while the loser of its race is being compensated. Its own compensation follows in
// a second job, and Await waits for both.
func TestAwait_ReturnsAfterAllCompensation(t *testing.T) {
	var undone []string
	step := func(name string, took time.Duration) *sdk.Task[int, int] {
		do := sdk.NewTask(name, func(ctx context.Context, n int) (int, error) {
			select {
			case <-ctx.Done():
			case <-time.After(took):
			}
			return n, ctx.Err()
		})
		return sdk.WithUndo(do, sdk.NewTask("undo-"+name, func(context.Context, sdk.Undo[int, int]) (int, error) {
			time.Sleep(time.Minute)
			undone = append(undone, name)
			return 0, nil
		}))
	}
	confirm := sdk.NewTask("confirm", func(context.Context, int) (int, error) {
		time.Sleep(time.Second)
		return 0, sdk.Permanent(errors.New("declined"))
	})
	booking := sdk.NewWorkflow("booking", func(n sdk.Ref[int]) sdk.Ref[int] {
		return sdk.Then(sdk.FirstOf([]sdk.Ref[int]{sdk.Then(n, step("fast", time.Second)), sdk.Then(n, step("slow", time.Hour))}), confirm)
	})
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 4}}, booking)
		job, err := booking.Submit(t.Context(), c.Client(), 1)
		if err != nil {
			t.Fatal(err)
		}
		_, err = job.Await(t.Context())
		var failed *sdk.JobError
		if !errors.As(err, &failed) || failed.Undo != "UNDONE" || !slices.Equal(undone, []string{"slow", "fast"}) {
			t.Errorf("Await returned %v after the compensation of %q", err, undone)
		}
	})
}
