package testrun

import (
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// fullTier reports whether the test binary was built with the tag full. It is read from the binary:
// if a build constraint set it, Go would compile each test that imports this package once for each
// tier.
var fullTier = slices.Contains(strings.Split(child.BuildTags(false), ","), "full")

// Under the tag full, CI repeats only the tests that call Sized or Slow in their own body, which it
// finds by those names. So do not call them from a helper.

// Sized chooses the seeds, cases or input size of a test: few by default, and all under the build tag full.
func Sized[T any](few, all T) T {
	if fullTier || Nightly() {
		return all
	}
	return few
}

// Slow skips a test unless the build tag full is set. It is for a test that cannot be smaller, as
// when it has to reach a limit, and that belongs beside the other tests of its subject.
func Slow(t *testing.T) {
	t.Helper()
	if !fullTier && !Nightly() {
		t.Skip("it is slow, and runs with the build tag full")
	}
}
