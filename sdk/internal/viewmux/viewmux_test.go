package viewmux

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// sends returns a source that has one update, and ends a second later.
func sends(index uint64) Source {
	return func(_ context.Context, put func(Update)) error {
		put(Update{Index: index, Shown: new(apiv1.Shown)})
		time.Sleep(time.Second)
		return nil
	}
}

func TestFollow_DoesNotEndWithASourceThatIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var feeds Feeds
		go feeds.Follow(t.Context(), Key{}, 1, sends(2))(func(Update, error) bool { return true })
		synctest.Wait()
		var got []uint64
		for u := range feeds.Follow(t.Context(), Key{}, 3, sends(4)) {
			got = append(got, u.Index)
		}
		if !slices.Equal(slices.Compact(got), []uint64{4}) {
			t.Errorf("got the indexes %v", got)
		}
	})
}

func TestFollow_TheLastFollowerStopsTheSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var feeds Feeds
		stopped := false
		endless := func(ctx context.Context, put func(Update)) error {
			put(Update{Shown: new(apiv1.Shown)})
			<-ctx.Done()
			stopped = true
			return ctx.Err()
		}
		feeds.Follow(t.Context(), Key{}, 0, endless)(func(Update, error) bool { return false })
		synctest.Wait()
		if !stopped || len(feeds.open) > 0 {
			t.Errorf("stopped: %v, open feeds: %d", stopped, len(feeds.open))
		}
	})
}
