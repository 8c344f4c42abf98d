//go:build full

package flows

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestReview(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 1)
		job, err := Review.Submit(t.Context(), cluster.Client(), "draft")
		if err != nil {
			t.Fatal(err)
		}
		if err := Rejected.Send(t.Context(), cluster.Client(), sdk.ToJob(job.ID()), "too long"); err != nil {
			t.Fatal(err)
		}
		if err := Approved.Send(t.Context(), cluster.Client(), sdk.ToJob(job.ID()), "fine"); !errors.Is(err, sdk.ErrConflict) {
			t.Errorf("a second answer: %v", err)
		}
		cluster.StartWorker(sdk.WorkerConfig{}, Review)
		if got, err := job.Await(t.Context()); got != "sent back: too long" || err != nil {
			t.Errorf("%q, %v", got, err)
		}
	})
}
