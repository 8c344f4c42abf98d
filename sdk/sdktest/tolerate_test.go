package sdktest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestTolerateShare_TheBudgetGrowsWithTheList(t *testing.T) {
	picky := sdk.NewTask("picky", func(_ context.Context, bad bool) (int, error) {
		if bad {
			return 0, sdk.Permanent(errors.New("bad item"))
		}
		return 1, nil
	})
	flow := sdk.NewWorkflow("mostly", func(list sdk.Ref[[]bool]) sdk.Ref[int] {
		return sdk.Fold(sdk.Each(list, picky, sdk.TolerateShare(0.1), sdk.Tolerate(1)), sum)
	})
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, flow)
		for _, one := range []struct{ items, bad, want int }{{30, 3, 27}, {30, 4, 0}, {29, 3, 0}, {5, 1, 4}, {5, 2, 0}} {
			list := make([]bool, one.items)
			for i := range one.bad {
				list[i] = true
			}
			got, err := await(t, must(flow.Submit(t.Context(), c.Client(), list))(t))
			if got != one.want || errors.Is(err, sdk.ErrJobFailed) != (one.want == 0) {
				t.Errorf("%+v: %d, %v", one, got, err)
			}
		}
	})
}
