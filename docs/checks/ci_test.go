//go:build full

package checks_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// buildTags is the flag that all Go commands of the README share.
const buildTags = "-tags pebblegozstd"

// testCommand is the README's command for the tests.
const testCommand = "go test " + buildTags + " -vet=off ./..."

// withFakeGo runs bash where the command go is the given shell script.
func withFakeGo(t *testing.T, script string, args ...string) (output string, err error) {
	t.Helper()
	if exec.Command("bash", "-c", "mapfile -d '' all < <(env -0)").Run() != nil {
		t.Skip("needs bash 4.4")
	}
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "go"), []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("bash", args...)
	cmd.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "GOFLAGS=-mine"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestCI_RunsTheReadmesCommandsInTheCallersEnvironment(t *testing.T) {
	out, err := withFakeGo(t, `echo "ran go $*"; env`, "../../.ci/run", "demo", "test")
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	got := regexp.MustCompile(`(?m)^(ran |GO|CGO|CI=|FANFOLD).*`).FindAllString(out, -1)
	want := []string{"ran go run " + buildTags + " ./cmd/fanfold dev --nodes 3 --demo", "GOFLAGS=-mine", "ran " + testCommand, "GOFLAGS=-mine"}
	if !slices.Equal(got, want) {
		t.Errorf(" got %q\nwant %q", got, want)
	}
}

// A command with other tags would compile everything that depends on Pebble again.
func TestReadme_CommandsShareTheirTags(t *testing.T) {
	commands := append(block(t, "../README.md", "go run"), block(t, "quickstart.md", "go install")[0])
	for _, command := range commands {
		if !strings.Contains(command, " "+buildTags+" ") {
			t.Errorf("%q lacks %s", command, buildTags)
		}
	}
}

// Generated code must match the version of the library that it runs with.
func TestCI_GeneratorsHaveTheVersionsOfTheLibraries(t *testing.T) {
	for _, module := range []string{"google.golang.org/protobuf", "connectrpc.com/connect"} {
		version := regexp.MustCompile(`\s` + regexp.QuoteMeta(module) + ` (v\S+)`)
		ours := version.FindStringSubmatch(read(t, "../go.mod"))
		tools := version.FindStringSubmatch(read(t, "../.ci/tools/go.mod"))
		if ours == nil || tools == nil || ours[1] != tools[1] {
			t.Errorf("%s is %v in go.mod and %v in .ci/tools/go.mod", module, ours, tools)
		}
	}
}

func TestCI_EachStepIsInOneJob(t *testing.T) {
	names := func(path, pattern string) (all []string) {
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(read(t, path), -1) {
			all = append(all, strings.Fields(m[1])...)
		}
		slices.Sort(all)
		return all
	}
	for script, workflow := range map[string]string{"run": "ci.yml", "nightly": "nightly.yml"} {
		steps := names("../.ci/"+script, `(?m)^step (\w+) `)
		jobs := names("../.github/workflows/"+workflow, `(?m)^ +- ([a-z ]+)$`)
		if len(steps) == 0 || !slices.Equal(steps, jobs) {
			t.Errorf(".ci/%s has the steps %q, and %s runs %q", script, steps, workflow, jobs)
		}
	}
}

func TestCI_ContinuesAfterAFailureAndListsIt(t *testing.T) {
	fake := `case $1 in run) exit 1 ;; test) echo "ok  	some/package" ;; esac`
	out, err := withFakeGo(t, fake, "../../.ci/run", "demo", "test")
	_, summary, _ := strings.Cut(out, "\n== steps")
	want := `(?s)demo +\d+s  FAILED\ntest +\d+s  passed\n.*ok  \tsome/package\n\nfailed steps: demo\n$`
	if err == nil || !regexp.MustCompile(want).MatchString(summary) {
		t.Errorf("%v:\n%s", err, out)
	}
}

// Tests of real processes depend on time, so everything must be compiled before the first of them.
func TestCI_CompilesBeforeItRunsATest(t *testing.T) {
	calls := filepath.Join(t.TempDir(), "calls")
	fake := `case "$*" in list*-race*) sleep 0.2 ;; esac; echo "$1" >>'` + calls + `'`
	if out, err := withFakeGo(t, fake, "../../.ci/run", "race", "test", "demo"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	got, err := os.ReadFile(calls)
	if err != nil {
		t.Fatal(err)
	}
	if want := "list\nlist\nlist\nrun\ntest\ntest\n"; string(got) != want {
		t.Errorf("the go commands ended in the order %q, want %q", got, want)
	}
}

func TestCI_APackageThatRunsNoTestFails(t *testing.T) {
	for _, c := range []struct {
		packages string
		prints   string
		fails    bool
	}{
		{packages: "./a", prints: "ok  \ta\t0.1s"},
		{packages: "./a", prints: "ok  \ta\t0.1s [no tests to run]", fails: true},
		{packages: "./a", prints: "?   \ta\t[no test files]", fails: true},
		{packages: "./...", prints: "?   \ta\t[no test files]"},
	} {
		command := "set -euo pipefail; . ../../.ci/lib; go_test " + c.packages
		if out, err := withFakeGo(t, "echo '"+c.prints+"'", "-c", command); (err != nil) != c.fails {
			t.Errorf("%+v: %v: %s", c, err, out)
		}
	}
}

// go test is content if one alternative of -run matches, so a renamed test would drop out unnoticed.
func TestCI_EachAlternativeOfRunMatchesATest(t *testing.T) {
	var tests []string
	for _, file := range files(t, "_test.go") {
		for _, m := range testFunc.FindAllStringSubmatch(read(t, "../"+file), -1) {
			tests = append(tests, m[1])
		}
	}
	patterns := regexp.MustCompile(`\s-run '?([A-Z][\w|]*)`).FindAllStringSubmatch(
		read(t, "../.ci/run")+read(t, "../.ci/nightly"), -1)
	if len(patterns) == 0 {
		t.Fatal("the scripts have no -run")
	}
	for _, m := range patterns {
		for alternative := range strings.SplitSeq(m[1], "|") {
			if !slices.ContainsFunc(tests, func(name string) bool { return strings.Contains(name, alternative) }) {
				t.Errorf("-run %s: no test matches %s", m[1], alternative)
			}
		}
	}
}

// If a package has internal tests, and external ones that import its dependents, Go compiles those
// dependents again. In fsm that is most of the state machine.
func TestTests_CompileTheStateMachineOnce(t *testing.T) {
	listed := output(t, repository, child.BuildEnv(), "go", "list", "-test", "-deps", "./fsm/...")
	for line := range strings.Lines(listed) {
		copied, tested, ok := strings.Cut(strings.TrimSpace(line), " [")
		if ok && strings.TrimSuffix(copied, "_test")+".test]" != tested {
			t.Errorf("%s is compiled again for [%s: move the external tests to fsm/internal/featuretest", copied, tested)
		}
	}
}
