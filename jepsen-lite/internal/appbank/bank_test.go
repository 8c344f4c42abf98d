//go:build full

package main

import (
	"bytes"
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
			if output, code := chaosApp(t, name, "buggy", seed); code == 1 && isFound(name, output) {
				found.Add(1)
				wantExplained(t, name, output)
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

var (
	wrongOrder = regexp.MustCompile(`\nFAILED: the check failed.* orders are wrong; (order \d+)`)
	heldJob    = regexp.MustCompile(`\n +(job \w+) of signup was held at entry`)
)

// symptom matches the job that a run names. One that fails for another reason has not found the bug.
func symptom(name string) *regexp.Regexp {
	if name == "order" {
		return heldJob
	}
	return wrongOrder
}

func isFound(name string, output []byte) bool { return symptom(name).Match(output) }

// causes has the faults that can bring out each bug, as the output words them.
var causes = map[string]string{
	"effect":   ranTwice("signup/charge"),
	"order":    "`signup",
	"memory":   "`signup/(quote|charge)`",
	"resubmit": "the acknowledgment of its submission was withheld",
	"lease":    stalled("signup/provision"),
	"handoff":  "`charge`",
	"enqueue":  ranTwice("invoice"),
	"race":     stalled("coupon"),
	"refund":   ranTwice("refund"),
	"lock":     "its worker was killed (or frozen )?during `import`",
	python:     stalled("pack"),
}

func ranTwice(step string) string { return "(result of|attempt ran|during|gave up) .*`" + step + "`" }
func stalled(step string) string  { return "(stalled|interrupted|frozen) .*`" + step + "`" }

// wantExplained checks that the output tells a fitting fault of the job that the run names.
func wantExplained(t *testing.T, name string, output []byte) {
	job := symptom(name).FindSubmatch(output)[1]
	if want := fmt.Sprintf(`\n  %s: .*(%s)`, job, causes[name]); !regexp.MustCompile(want).Match(output) {
		t.Errorf("the output does not match %q", want)
	}
	if name == "order" && !bytes.Contains(output, []byte("kind of fault:\n  replay")) {
		t.Error("the first fix is not that for a replay")
	}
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
