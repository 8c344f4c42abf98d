// Package testrun (test tooling) decides the size and the seeds of a test run. The default run uses
// fixed seeds, so that it never fails by chance. It also mutates the seeds of fuzz targets. Only
// tests use this package.
package testrun

import (
	"flag"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"
)

// Nightly reports whether FANFOLD_TEST_NIGHTLY asks for larger inputs, more seeds and random seeds.
//
// Call it from a test. `go test` does not notice variables that are read earlier, and would answer
// a nightly run with the cached result of a default run.
func Nightly() bool { return os.Getenv("FANFOLD_TEST_NIGHTLY") != "" }

// Tests allocate much and keep little, so the default would collect almost continuously. A test binary
// that runs under another name stands in for a node or a worker, and keeps their settings.
func init() {
	program := strings.TrimSuffix(os.Args[0], ".exe")
	if strings.HasSuffix(program, ".test") && os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
}

// rapidFlags guards the values of rapid's flags, which are its only means of configuration.
var rapidFlags sync.Mutex

// Rand returns a random number generator, and logs its seed. The seed is that of -rapid.seed if it
// is given, random in a nightly run, and otherwise fixed.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	rapidFlags.Lock()
	defer rapidFlags.Unlock()
	seed := flag.Lookup("rapid.seed").Value.(flag.Getter).Get().(uint64)
	if seed == 0 && Nightly() {
		seed = rand.Uint64()
	}
	seed = max(seed, 1)
	t.Logf("to reproduce: -rapid.seed=%d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// Check is rapid.Check with a fixed seed. In a nightly run, 100 more checks from a random seed follow.
// If the user has chosen a seed or a number of checks, by rapid's flags or its environment
// variables, Check is plain rapid.Check.
func Check(t *testing.T, property func(*rapid.T)) {
	t.Helper()
	CheckN(t, 100, property)
}

// CheckN is like Check, for a slow property: it makes only n checks from the fixed seed.
func CheckN(t *testing.T, n int, property func(*rapid.T)) {
	t.Helper()
	rapidFlags.Lock()
	defer rapidFlags.Unlock()
	if chosen("rapid.seed", "0") || chosen("rapid.checks", "100") {
		rapid.Check(t, property)
		return
	}
	checkFixed(t, n, property)
	if Nightly() {
		rapid.Check(t, property)
	}
}

func checkFixed(t *testing.T, n int, property func(*rapid.T)) {
	t.Helper()
	defer override(t, "rapid.seed", "1")()
	if !testing.Short() { // with -short, rapid itself divides its 100 checks by five
		defer override(t, "rapid.checks", strconv.Itoa(n))()
	}
	rapid.Check(t, property)
}

// chosen reports whether the command line has set a flag, or the environment has changed its
// default.
func chosen(name, builtIn string) bool {
	set := flag.Lookup(name).DefValue != builtIn
	flag.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}

// override changes the value of a flag without marking it as set.
func override(t *testing.T, name, value string) (restore func()) {
	f := flag.Lookup(name).Value
	set := func(value string) {
		if err := f.Set(value); err != nil {
			t.Fatal(err)
		}
	}
	old := f.String()
	set(value)
	return func() { set(old) }
}
