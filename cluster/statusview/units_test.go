package statusview

import (
	"testing"
	"time"
)

func TestExact_ParsesBackWithoutRounding(t *testing.T) {
	for _, n := range []int64{1, 999, 1000, 61_500, 1_500_000, 1_500_001, 90*86_400_000 + 1, 10 << 30} {
		if got, err := ParseDuration(ExactMillis(n)); err != nil || got != time.Duration(n)*time.Millisecond {
			t.Errorf("%d ms came back from %q as %v, %v", n, ExactMillis(n), got, err)
		}
		if got, err := ParseBytes(ExactBytes(uint64(n))); err != nil || got != uint64(n) {
			t.Errorf("%d bytes came back from %q as %d, %v", n, ExactBytes(uint64(n)), got, err)
		}
	}
}
