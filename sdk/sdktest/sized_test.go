package sdktest

import (
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// Sized returns the size of a slow test: quick by default, and full in a nightly run. Most of its cost
// is the check of the whole state after each log entry, which grows with the square of the number
// of jobs.
func Sized[T any](quick, full T) T {
	if testrun.Nightly() {
		return full
	}
	return quick
}
