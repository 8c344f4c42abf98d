package sdktest

import (
	"os"
	"runtime/debug"
	"testing"
)

// Full reports whether the slow tests run at their full size and with new random seeds, as in CI.
// Most of their cost is the check of the whole state after each log entry, which grows with the
// square of the number of jobs.
var Full = os.Getenv("FANFOLD_TEST_FULL") != ""

// Sized returns the size of a test: quick by default, and full if Full is set.
func Sized[T any](quick, full T) T {
	if Full {
		return full
	}
	return quick
}

func TestMain(m *testing.M) {
	// The tests allocate much and keep little, so the default would collect almost continuously.
	debug.SetGCPercent(400)
	m.Run()
}
