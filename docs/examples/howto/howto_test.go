//go:build full

package howto

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// on runs a test on a cluster with a worker of all tasks.
func on(t *testing.T, test func(ctx context.Context, client *sdk.Client)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 8, "mail": 1}}, Backup, Charge, Send, Sync, Row, Report, Daily, Reminded, Paid)
		test(t.Context(), c.Client())
	})
}

func TestBackup_GoesOnWhereItWas(t *testing.T) {
	var copied []string
	failed := false
	copyFile = func(_ context.Context, name string) error {
		if len(copied) == 150 && !failed {
			failed = true
			return errors.New("the disk is away")
		}
		copied = append(copied, name)
		return nil
	}
	defer func() { copyFile = func(context.Context, string) error { return nil } }()
	if n := sdktest.Run(t, Backup, slices.Repeat([]string{"f"}, 250)); n != 250 || len(copied) != 300 {
		t.Errorf("%d files, %d copies: the second attempt begins with the hundredth", n, len(copied))
	}
}

func TestEncrypting(t *testing.T) {
	client, err := encrypting(make([]byte, 32), slices.Repeat([]byte{1}, 32))
	if err != nil {
		t.Fatal(err)
	}
	_ = client.Close()
}

func TestConnect(t *testing.T) {
	client, err := connect()
	if err != nil {
		t.Fatal(err)
	}
	_ = client.Close()
}

func TestCharge(t *testing.T) {
	on(t, func(ctx context.Context, client *sdk.Client) {
		job, err := chargeWithinAnHour(ctx, client, 7)
		if err != nil {
			t.Fatal(err)
		}
		if text, err := job.Await(ctx); text != "paid" || err != nil {
			t.Error(text, err)
		}
	})
}

func TestQueues(t *testing.T) {
	on(t, func(ctx context.Context, client *sdk.Client) {
		if err := errors.Join(favour(ctx, client, "tenant-7"), tenAtOnceAMinute(ctx, client)); err != nil {
			t.Fatal(err)
		}
		begin := time.Now()
		jobs, err := sdk.SubmitBatch(ctx, client, Send, slices.Repeat([]Mail{{Tenant: "tenant-7", To: "ann"}}, 110))
		if err != nil {
			t.Fatal(err)
		}
		for _, job := range jobs {
			if _, err := job.Await(ctx); err != nil {
				t.Fatal(err)
			}
		}
		if d := time.Since(begin); d < time.Minute-time.Millisecond {
			t.Errorf("110 mails in %v, and 10 + 100 a minute are allowed", d)
		}
	})
}

func TestSharedSlots(t *testing.T) {
	for _, cfg := range []sdk.WorkerConfig{shares, strict} {
		synctest.Test(t, func(t *testing.T) {
			c := sdktest.NewCluster(t, 1)
			c.StartWorker(cfg, Charge)
			job, err := Charge.Submit(t.Context(), c.Client(), 7, sdk.Queue("bulk"))
			if err != nil {
				t.Fatal(err)
			}
			if _, err := job.Await(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestUnique(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // nobody works, so the first job lives
		c := sdktest.NewCluster(t, 1)
		first, err := syncOnce(t.Context(), c.Client(), 7)
		second, again := syncOnce(t.Context(), c.Client(), 7)
		if err != nil || again != nil || first != second {
			t.Error(first, second, err, again)
		}
	})
}

func TestBatch(t *testing.T) {
	on(t, func(ctx context.Context, client *sdk.Client) {
		status, err := importRows(ctx, client, []int{1, 2, 3})
		if err != nil || status.State != "SUCCESS" {
			t.Fatal(status, err)
		}
	})
}

func TestSchedule(t *testing.T) {
	on(t, func(ctx context.Context, client *sdk.Client) {
		if err := everyMorning(ctx, client); err != nil {
			t.Fatal(err)
		}
		monday := time.Date(2000, 1, 3, 5, 0, 0, 0, time.UTC)
		id, err := client.TriggerSchedule(ctx, "report", monday) // two days of a cluster would take a while
		if err != nil {
			t.Fatal(err)
		}
		if text, err := Daily.Attach(client, id).Await(ctx); text != "team 2000-01-03 05:00" || err != nil {
			t.Error(text, err)
		}
	})
}

func TestWebhookSource(t *testing.T) {
	on(t, func(ctx context.Context, client *sdk.Client) {
		if err := listen(ctx, client, "whsec_abcdefghijklmnopqrstuvwxyz"); err != nil {
			t.Fatal(err)
		}
		sources, _, err := client.Webhooks(ctx)
		if err != nil || len(sources) != 1 || sources[0].Name != "payments" {
			t.Error(sources, err)
		}
	})
}

func TestReminded(t *testing.T) {
	on(t, func(ctx context.Context, client *sdk.Client) {
		job, err := Reminded.Submit(ctx, client, Mail{To: "ann"})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		if s, err := job.Status(ctx); err != nil || s.Steps[0].State != "SUCCESS" || s.Steps[1].State != "SCHEDULED" {
			t.Error(s, err)
		}
	})
}

func TestWatchScans(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a.png"), []byte("a picture"), 0o644); err != nil {
		t.Fatal(err)
	}
	on(t, func(ctx context.Context, client *sdk.Client) {
		worker := sdk.NewWorker(client, sdk.WorkerConfig{})
		if err := watchScans(ctx, client, worker, filepath.Join(dir, "*.png")); err != nil {
			t.Fatal(err)
		}
		working, stop := context.WithCancel(ctx)
		ended := make(chan error)
		go func() { ended <- worker.Run(working) }()
		time.Sleep(time.Minute)
		for job, err := range client.List(ctx, sdk.JobFilter{Workflow: "thumbnail"}) {
			if err != nil {
				t.Fatal(err)
			}
			if size, err := Thumbnail.Attach(client, job.GetId()).Await(ctx); size != 9 || err != nil {
				t.Error(size, err)
			}
			stop()
		}
		if working.Err() == nil {
			t.Error("no job was made")
		}
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
