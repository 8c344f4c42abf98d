package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestGapSince_ALaterRestoreBeginsAboveAllBeforeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const year, perSecond = 365 * 24 * time.Hour, 5000
		taken := time.Now()
		first := gapSince(taken)
		time.Sleep(year)
		if written := uint64(year/time.Second) * perSecond; gapSince(taken) <= first+written {
			t.Errorf("a year later it is %d, and the first one has come to %d", gapSince(taken), first+written)
		}
		for _, wrong := range []time.Duration{-200 * year, 200 * year} {
			if gap := gapSince(taken.Add(wrong)); gap < fenceGap || gap > 1<<41 {
				t.Errorf("with a clock that is off by %v it is %d", wrong, gap)
			}
		}
	})
}
