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
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

var (
	fanfold = flag.String("fanfold", "", "the absolute path of the binary to test")
	pairs   = flag.Int("pairs", 0, "test only this many applications, which change daily (0: all)")
	seeds   = flag.Int("seeds", 3, "how many seeds each bug is tried with; one may miss it")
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

// harmless has the bugs that a default has made harmless, with the faults that used to bring them out.
var harmless = map[string]string{"cutoff": "drain,deploy"}

func testPair(t *testing.T, name string) {
	t.Parallel()
	if fault, isHarmless := harmless[name]; isHarmless {
		if _, code := chaosApp(t, name, "buggy", 1, "--nemesis", fault); code != 0 {
			t.Errorf("got the exit code %d under %s, want 0", code, fault)
		}
		return
	}
	var found atomic.Int32
	t.Cleanup(func() {
		t.Logf("%s: found with %d of %d seeds", name, found.Load(), *seeds)
		if int(found.Load()) < max(1, *seeds-1) {
			t.Fail()
		}
	})
	for seed := 1; seed <= *seeds; seed++ {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			t.Parallel()
			if output, code := chaosApp(t, name, "buggy", seed); code == 1 && isFound(name, output) {
				wantExplained(t, name, output)
				if found.Add(1) == 1 {
					wantShrunk(t, name, output)
				}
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
	"mailing":  "a drain canceled the context of `mailing`|" + stalled("mailing"),
	"buffer":   "its worker was killed .* after the success of `track`",
	"wallet":   "the answer to the sender was withheld|it received a signal during",
	python:     stalled("pack"),
}

// fixes has the words of the usual fixes that repair each bug.
var fixes = map[string]string{
	"effect":   "sdk.Key",
	"order":    "the order of a map",
	"memory":   "Pass values between steps",
	"resubmit": "sdk.JobKey",
	"lease":    "sdk.Fence",
	"handoff":  "Pass values between steps",
	"enqueue":  "sdk.Key",
	"race":     "sdk.Key",
	"refund":   "sdk.Key",
	"lock":     "wait while it is taken|do not skip or reject the rest because the first write or a lock exists",
	"mailing":  "A stop is no failure|An attempt can stop between any two effects",
	"buffer":   "flush buffers",
	"wallet":   "sdk.SignalKey",
	python:     "make the write conditional",
}

var shrinkCommand = regexp.MustCompile(`\nshrink: +fanfold (.*)`)

// wantShrunk runs the command that a failure has printed, as a user would.
func wantShrunk(t *testing.T, name string, failure []byte) {
	arguments := shrinkCommand.FindSubmatch(failure)
	if arguments == nil {
		t.Fatal("the failure prints no command that shrinks it")
	}
	output, code := execute(t, "sh", "-c", `"$0" `+string(arguments[1])+` --dir "$1"`, *fanfold, t.TempDir())
	_, fix, _ := strings.Cut(string(output), "\nusual fix:")
	fix = strings.Join(strings.Fields(fix), " ")
	if code != 1 || !regexp.MustCompile(fixes[name]).MatchString(fix) {
		t.Errorf("got the exit code %d and the fix %q, want 1 and a fix that matches %q", code, fix, fixes[name])
	}
}

func ranTwice(step string) string { return "(result of|attempt ran|during|gave up) .*`" + step + "`" }
func stalled(step string) string  { return "(stalled|interrupted|frozen) .*`" + step + "`" }

// wantExplained checks that the output tells a fitting fault of the job that the run names.
func wantExplained(t *testing.T, name string, output []byte) {
	job := symptom(name).FindSubmatch(output)[1]
	if want := fmt.Sprintf(`\n  %s: .*(%s)`, job, causes[name]); !regexp.MustCompile(want).Match(output) {
		t.Errorf("the output does not match %q", want)
	}
	if name == "order" && !bytes.Contains(output, []byte("\nusual fix: After any fault")) {
		t.Error("the output lacks the fix for a replay")
	}
	const screen = 33
	if lines := bytes.Count(output, []byte("\n")); lines > screen {
		t.Errorf("got %d lines, want at most %d", lines, screen)
	}
}

func chaosApp(t *testing.T, name, variant string, seed int, flags ...string) (output []byte, code int) {
	program := fmt.Sprintf(`"$APPBANK" %s %s `, name, variant)
	if name == python {
		program = fmt.Sprintf("python3 parcel.py %s ", variant)
	}
	args := []string{"chaos", "app", "--seed", strconv.Itoa(seed), "--dir", t.TempDir(),
		"--worker", program + "worker", "--load", program + "load", "--check", program + "check"}
	return execute(t, *fanfold, append(args, flags...)...)
}

func execute(t *testing.T, program string, args ...string) (output []byte, code int) {
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = append(os.Environ(),
		"APPBANK="+os.Args[0], "PYTHONPATH=../../../sdk/python", "PYTHONDONTWRITEBYTECODE=1")
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	t.Logf("%s", output)
	return output, cmd.ProcessState.ExitCode()
}
