//go:build full

package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"
)

var (
	fanfold = flag.String("fanfold", "", "the absolute path of the binary to test")
	pairs   = flag.Int("pairs", 0, "test only this many applications, which change daily (0: all)")
)

const python = "parcel"

// TestMain lets the test binary stand in for the command.
func TestMain(m *testing.M) {
	if sharedDir != "" {
		main()
		return
	}
	m.Run()
}

func TestBank_FindsEachBugAndPassesEachTwin(t *testing.T) {
	if *fanfold == "" {
		t.Skip("needs -fanfold")
	}
	names := append(slices.Sorted(maps.Keys(applications)), python)
	if n := min(*pairs, len(names)); n > 0 {
		first := time.Now().YearDay() * n % len(names)
		names = slices.Concat(names, names)[first : first+n]
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) { testPair(t, name) })
	}
}

func testPair(t *testing.T, name string) {
	t.Parallel()
	// A run that fails for another reason has not found the bug.
	symptom := regexp.MustCompile(`(?s)Y4 +VIOLATED.*orders are wrong`)
	if name == "order" {
		symptom = regexp.MustCompile(`(?s)Y5 +VIOLATED.*was held at entry`)
	}
	var found atomic.Int32
	t.Cleanup(func() {
		t.Logf("%s: found with %d of 3 seeds", name, found.Load())
		if found.Load() < 2 {
			t.Fail()
		}
	})
	for seed := 1; seed <= 3; seed++ {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			t.Parallel()
			if output, code := chaosApp(t, name, "buggy", seed); code == 1 && symptom.Match(output) {
				found.Add(1)
			}
		})
	}
	t.Run("twin", func(t *testing.T) {
		t.Parallel()
		if _, code := chaosApp(t, name, "correct", 1); code != 0 {
			t.Errorf("exit code %d", code)
		}
	})
}

func chaosApp(t *testing.T, name, variant string, seed int) (output []byte, code int) {
	program := fmt.Sprintf(`"$APPBANK" %s %s `, name, variant)
	if name == python {
		program = fmt.Sprintf("python3 parcel.py %s ", variant)
	}
	cmd := exec.CommandContext(t.Context(), *fanfold, "chaos", "app", "--seed", strconv.Itoa(seed),
		"--worker", program+"worker", "--load", program+"load", "--check", program+"check", "--dir", t.TempDir())
	cmd.Env = append(os.Environ(),
		"APPBANK="+os.Args[0], "PYTHONPATH=../../../sdk/python", "PYTHONDONTWRITEBYTECODE=1")
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	t.Logf("%s", output)
	return output, cmd.ProcessState.ExitCode()
}
