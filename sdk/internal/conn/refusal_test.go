package conn

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire"
)

func TestPastBodyLimit_PersistsOnlyAfterARepeatHasPassed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var router Router
		const always = 100
		for i, step := range []struct {
			rejections, wantTries int
			upload                time.Duration
		}{
			{rejections: always, wantTries: 3},
			{rejections: always, wantTries: 1, upload: 2 * time.Second},
			{rejections: 2, wantTries: 3},
			{rejections: 8, wantTries: 9},
			{rejections: always, wantTries: 12},
			{rejections: always, wantTries: 3},
		} {
			tries := 0
			err := router.PastBodyLimit(func() error {
				time.Sleep(step.upload)
				tries++
				if tries <= step.rejections {
					return wire.ErrBodyTooLarge
				}
				return nil
			})
			if tries != step.wantTries || (err != nil) != (step.rejections == always) {
				t.Errorf("step %d: %d tries, want %d; error: %v", i, tries, step.wantTries, err)
			}
		}
	})
}
