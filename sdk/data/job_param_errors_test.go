package data_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestGet_AnIgnoredErrorFailsTheTask(t *testing.T) {
	store(t)
	limit := data.NewParam[int]("limit")
	careless := data.Map("careless", func(ctx context.Context, _ string, emit func(int)) error {
		n, _ := limit.Get(ctx)
		emit(n)
		return nil
	})
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, careless)
		job, err := careless.Submit(t.Context(), c.Client(), data.List("a"))
		if err == nil {
			_, err = job.Await(t.Context())
		}
		if err == nil || !strings.Contains(err.Error(), `ignored the error of Get: the job has no parameter "limit"`) {
			t.Errorf("got %v", err)
		}
	})
}

func TestLookup_RejectsKeysThatAMapCannotFind(t *testing.T) {
	_, pointerErr := data.Lookup(t.Context(), data.Table[*int, int]{})
	_, timeErr := data.Lookup(t.Context(), data.Table[struct{ At time.Time }, int]{})
	for _, err := range []error{pointerErr, timeErr} {
		if err == nil || !strings.Contains(err.Error(), "use data.SharedLookup") {
			t.Errorf("got %v", err)
		}
	}
}
