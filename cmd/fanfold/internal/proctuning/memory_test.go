package proctuning

import (
	"runtime"
	"runtime/metrics"
	"testing"
	"time"
)

func TestMemoryLimit_Flag(t *testing.T) {
	for flag, want := range map[string]int64{"none": 0, "256MiB": 256 << 20, "1Gi": 1 << 30, "2GB": 2e9} {
		if got, err := MemoryLimit(flag); got != want || err != nil {
			t.Errorf("%s: got %d, %v", flag, got, err)
		}
	}
	for _, flag := range []string{"256", "0", "64MiB", "-1GB", "lots"} {
		if _, err := MemoryLimit(flag); err == nil {
			t.Errorf("%s is accepted", flag)
		}
	}
}

func TestGCPercent(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		live uint64
		want int
	}{
		{0, 400}, {16 * mib, 400}, {32 * mib, 300}, {64 * mib, 100}, {100 * mib, 30}, {300 * mib, 30}, {4096 * mib, 30},
	} {
		if got := gcPercent(c.live); got != c.want {
			t.Errorf("%d MiB live: %d %%, want %d", c.live/mib, got, c.want)
		}
	}
}

// The GC percentage follows the live heap up and down. The tuning stays active for later tests.
func TestTuneGC(t *testing.T) {
	t.Setenv("GOGC", "")
	tuneGC()
	become := func(want int) {
		t.Helper()
		set := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
			runtime.GC()
			metrics.Read(set)
			if set[0].Value.Uint64() == uint64(want) {
				return
			}
		}
		t.Fatalf("GOGC is %d, want %d", set[0].Value.Uint64(), want)
	}
	become(maxGrowth)
	much := make([]byte, 2*heapTarget)
	become(minGrowth)
	runtime.KeepAlive(much)
	become(maxGrowth)
}
