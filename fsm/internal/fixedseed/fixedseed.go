// Package fixedseed runs property tests reproducibly, so that the default test run is quick and
// never fails by chance. Only tests use it.
package fixedseed

import (
	"flag"
	"testing"

	"pgregory.net/rapid"
)

// Check is rapid.Check with 20 checks from a fixed seed. If full is set, rapid's usual 100 checks
// from a random seed follow. If the user has chosen a seed or a number of checks, by rapid's flags
// or its environment variables, Check is plain rapid.Check.
//
// It changes rapid's flags while it runs, so it must not be used in parallel tests.
func Check(t *testing.T, full bool, property func(*rapid.T)) {
	t.Helper()
	if chosen("rapid.seed", "0") || chosen("rapid.checks", "100") {
		rapid.Check(t, property)
		return
	}
	checkFixed(t, property)
	if full {
		rapid.Check(t, property)
	}
}

func checkFixed(t *testing.T, property func(*rapid.T)) {
	t.Helper()
	defer override(t, "rapid.seed", "1")()
	if !testing.Short() { // with -short, rapid itself divides its 100 checks by five
		defer override(t, "rapid.checks", "20")()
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
