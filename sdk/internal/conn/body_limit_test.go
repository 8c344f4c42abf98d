package conn

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire"
)

func TestPastBodyLimit_SharesFewRepeatsUnlessTheSizeHasPassed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var router Router
		const always = 100
		for _, step := range []struct {
			name                        string
			size, rejections, wantTries int
			idle, upload                time.Duration
		}{
			{name: "a pass before any rejection proves nothing", size: 10, wantTries: 1},
			{name: "a slow upload", size: 10, rejections: always, wantTries: 1, upload: 2 * time.Second},
			{name: "the first quick one", size: 10, rejections: always, wantTries: 4},
			{name: "no repeats left", size: 10, rejections: always, wantTries: 1},
			{name: "a minute later", size: 10, rejections: 3, wantTries: 4, idle: time.Minute},
			{name: "larger, after a repeat has passed", size: 20, rejections: always, wantTries: 4},
			{name: "a size that has passed", size: 10, rejections: 8, wantTries: 9},
			{name: "a lowered limit", size: 10, rejections: always, wantTries: 12},
			{name: "the same again", size: 10, rejections: always, wantTries: 4},
		} {
			time.Sleep(step.idle)
			tries := 0
			err := router.PastBodyLimit(step.size, func() error {
				time.Sleep(step.upload)
				tries++
				if tries <= step.rejections {
					return wire.ErrBodyTooLarge
				}
				return nil
			})
			if tries != step.wantTries || (err != nil) != (step.rejections == always) {
				t.Errorf("%s: %d tries, want %d; error: %v", step.name, tries, step.wantTries, err)
			}
		}
	})
}

// A proxy may block a client that causes many errors, and the client's other jobs then run again.
func TestPastBodyLimit_RequestsFindALoweredLimitTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var router Router
		router.bodyLimit.rejected(10)
		router.bodyLimit.passed(10, 1)
		const requests = 30
		var rejections atomic.Int32
		var all sync.WaitGroup
		for i := range requests {
			reject := func() error {
				// No two responses arrive at once, so the count is the same in each run.
				time.Sleep(time.Millisecond + time.Duration(i))
				rejections.Add(1)
				return wire.ErrBodyTooLarge
			}
			all.Go(func() {
				if router.PastBodyLimit(10, reject) == nil {
					t.Error("a rejected request has no error")
				}
			})
		}
		all.Wait()
		if got, want := rejections.Load(), int32(requests+11); got != want {
			t.Errorf("%d rejections, want %d", got, want)
		}
	})
}

func TestPastBodyLimit_KeepsTryingWhileRequestsOfItsSizePass(t *testing.T) {
	var router Router
	router.bodyLimit.rejected(10)
	tries := 0
	err := router.PastBodyLimit(10, func() error {
		tries++
		if tries == 20 {
			return nil
		}
		if err := router.PastBodyLimit(10, func() error { return nil }); err != nil {
			t.Error(err)
		}
		return wire.ErrBodyTooLarge
	})
	if err != nil {
		t.Errorf("after %d tries: %v", tries, err)
	}
}
