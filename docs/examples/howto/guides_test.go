//go:build full

package howto

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestCharge_RetriesAfterErrors(t *testing.T) {
	got := sdktest.Run(t, Charge, 7, sdktest.FailFirst(Charge, 2, errors.New("bank unavailable")))
	if got != "paid" {
		t.Errorf("got %q", got)
	}
}

func TestCharge_WaitsForItsDate(t *testing.T) {
	due := time.Date(2027, 3, 1, 9, 0, 0, 0, time.UTC)
	today := func(context.Context, int) (string, error) { return time.Now().UTC().Format(time.DateOnly), nil }
	got := sdktest.Run(t, Charge, 7, sdktest.Fake(Charge, today),
		sdktest.StartClockAt(due.AddDate(0, -1, 0)), sdktest.SubmitWith(sdk.StartAt(due)))
	if got != "2027-03-01" {
		t.Errorf("charged on %s", got)
	}
}

func TestCharge_SurvivesAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 3)
		cluster.StartWorker(sdk.WorkerConfig{}, Charge)
		job, err := Charge.Submit(t.Context(), cluster.Client(), 7, sdk.RunIn(time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		cluster.KillLeader()
		if got, err := job.Await(t.Context()); got != "paid" || err != nil {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

// TestWork runs in real time, because os/signal cannot be used in a synctest bubble.
func TestWork(t *testing.T) {
	cluster, err := sdktest.Start()
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { stopped <- work(ctx, cluster.Client()) }()
	if got, err := charge(t.Context(), cluster.Client(), 7); got != "paid" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	stop()
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}

func TestBackUpInTime(t *testing.T) {
	defer func(original func(context.Context, string) error) { copyFile = original }(copyFile)
	copyFile = func(ctx context.Context, _ string) error {
		<-ctx.Done()
		return ctx.Err()
	}
	on(t, func(ctx context.Context, client *sdk.Client) {
		start := time.Now()
		job, err := backUpInTime(ctx, client, []string{"a"})
		if err != nil {
			t.Fatal(err)
		}
		_, err = job.Await(ctx)
		failed, ok := errors.AsType[*sdk.JobError](err)
		if took := time.Since(start).Round(time.Minute); !ok || failed.Type != "fanfold.Timeout" || took != time.Hour {
			t.Errorf("after %v of virtual time: %v", took, err)
		}
	})
}

func TestTimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 1)
		cluster.StartWorker(timedWorker, Charge)
		job, err := Charge.Submit(t.Context(), cluster.Client(), 7)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := job.Await(t.Context()); err != nil {
			t.Fatal(err)
		}
		lines := 0
		for _, err := range cluster.Client().Logs(t.Context(), job.ID(), sdk.LogFilter{}) {
			if err != nil {
				t.Fatal(err)
			}
			lines++
		}
		if lines != 1 {
			t.Errorf("the interceptor logged %d lines, want 1", lines)
		}
	})
}
