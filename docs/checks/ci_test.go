package checks_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// buildTags is the flag that all Go commands of the README share.
const buildTags = "-tags pebblegozstd"

// testCommand is the README's command for the tests.
const testCommand = "go test " + buildTags + " -vet=off ./..."

// A stand-in for go prints its arguments and its environment.
func TestCI_RunsTheReadmesCommandsInTheCallersEnvironment(t *testing.T) {
	if exec.Command("bash", "-c", "mapfile -d '' all < <(env -0)").Run() != nil {
		t.Skip("needs bash 4.4")
	}
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "go"), []byte("#!/bin/sh\necho \"ran go $*\"; env\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("bash", "../../.ci/run", "demo", "test")
	cmd.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "GOFLAGS=-mine"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	got := regexp.MustCompile(`(?m)^(ran |GO|CGO|CI=|FANFOLD).*`).FindAllString(string(out), -1)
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

func TestCI_EachNightlyStepIsInOneJob(t *testing.T) {
	names := func(path, pattern string) (all []string) {
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(read(t, path), -1) {
			all = append(all, strings.Fields(m[1])...)
		}
		slices.Sort(all)
		return all
	}
	steps, jobs := names("../.ci/nightly", `(?m)^step (\w+) `), names("../.github/workflows/nightly.yml", `(?m)^ +- ([a-z ]+)$`)
	if len(steps) == 0 || !slices.Equal(steps, jobs) {
		t.Errorf("the script has the steps %q, and the workflow runs %q", steps, jobs)
	}
}
