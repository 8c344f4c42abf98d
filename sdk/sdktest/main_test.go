package sdktest

import (
	"runtime/debug"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// Sized returns the size of a slow test: quick by default, and full in a full run. Most of its cost
// is the check of the whole state after each log entry, which grows with the square of the number
// of jobs.
func Sized[T any](quick, full T) T {
	if testrun.Full() {
		return full
	}
	return quick
}

func TestMain(m *testing.M) {
	// The tests allocate much and keep little, so the default would collect almost continuously.
	debug.SetGCPercent(400)
	m.Run()
}
