package spill

import (
	"flag"
	"os"
	"testing"
)

// TestMain runs fewer property checks, with a fixed seed, unless FANFOLD_TEST_FULL is set.
// Flags on the command line take precedence.
func TestMain(m *testing.M) {
	if os.Getenv("FANFOLD_TEST_FULL") == "" {
		_ = flag.Set("rapid.seed", "1")
		_ = flag.Set("rapid.checks", "30")
	}
	m.Run()
}
