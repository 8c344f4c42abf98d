package dag_test

import (
	"flag"
	"os"
	"testing"
)

// TestMain gives the property tests a fixed seed unless FANFOLD_TEST_FULL is set.
// Flags on the command line take precedence.
func TestMain(m *testing.M) {
	if os.Getenv("FANFOLD_TEST_FULL") == "" {
		_ = flag.Set("rapid.seed", "1")
	}
	m.Run()
}
