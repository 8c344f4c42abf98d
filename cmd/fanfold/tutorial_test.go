//go:build full && unix

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

var (
	fencedBlock  = regexp.MustCompile("(?s)```(\\w+)\n(.*?)```")
	localAddress = regexp.MustCompile(`127\.0\.0\.1:\d+`)
)

// TestTutorial types the shell blocks of docs/tutorial.md into one shell in an empty directory,
// and checks the output blocks. It differs from a reader in using free ports, and in building
// within this module; the quickstart's test covers a new one.
func TestTutorial(t *testing.T) {
	for _, program := range []string{"sh", "awk", "grep"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	t.Parallel()
	text, err := os.ReadFile("../../docs/tutorial.md")
	if err != nil {
		t.Fatal(err)
	}
	page := string(text)
	fixed := localAddress.FindAllString(page, -1)
	slices.Sort(fixed)
	fixed = slices.Compact(fixed)
	free, err := child.Ports(len(fixed))
	if err != nil {
		t.Fatal(err)
	}
	page = localAddress.ReplaceAllStringFunc(page, func(a string) string { return free[slices.Index(fixed, a)] })

	const separator = "=== next block"
	dir := t.TempDir()
	var script strings.Builder
	var outputs []string // what the page shows for each shell block
	for _, m := range fencedBlock.FindAllStringSubmatch(page, -1) {
		switch language, body := m[1], m[2]; {
		case language == "text":
			outputs[len(outputs)-1] = body
		case language == "sh" && strings.HasSuffix(body, "\ngo build\n"):
			buildOrders(t, dir)
		case language == "sh":
			if body == "fanfold cluster status\n" { // the reader waits a few seconds here
				script.WriteString("until [ $(fanfold cluster status | grep -cE '(leader|follower) +true +[0-9]') = 3 ]; do sleep 0.1; done\n")
			}
			script.WriteString(body + "echo " + separator + "\n")
			outputs = append(outputs, "")
		}
	}

	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "sh", "-ec", script.String()+"wait\n")
	var stdout, stderr bytes.Buffer
	shell.Dir, shell.Stdout, shell.Stderr = dir, &stdout, &stderr
	shell.Env = append(os.Environ(), "HOME="+dir, "XDG_CONFIG_HOME="+dir)
	// Its own process group, so that a failed run leaves no nodes behind.
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	shell.WaitDelay = time.Second
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	if err := shell.Wait(); err != nil {
		_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL)
		t.Fatalf("%v\n%s\n%s", err, &stdout, &stderr)
	}

	results := 0
	for i, got := range strings.Split(stdout.String(), separator+"\n")[:len(outputs)] {
		wantLines(t, got, outputs[i])
		if result := shipped.FindString(outputs[i]); result != "" && strings.Contains(got, result) {
			results++ // wantLines accepts any number
		}
	}
	if results != 3 {
		t.Errorf("%d results are right, want those of the graph, the retry and the function", results)
	}
}

const orderProgram = "../../docs/examples/tutorial"

var (
	shipped    = regexp.MustCompile(`"order \d+ is shipped"`)
	workerName = regexp.MustCompile(`\bvm-\d+`)
)

func buildOrders(t *testing.T, dir string, flags ...string) {
	t.Helper()
	args := slices.Concat([]string{"build", "-o", filepath.Join(dir, "orders")}, flags, []string{orderProgram})
	build := exec.Command("go", args...)
	build.Env = child.BuildEnv()
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// droppedCharge matches the fault that docs/first-tests.md shows.
var droppedCharge = regexp.MustCompile("the.+result.+`charge`.+dropped.+again")

// wantLines checks that an output has a line like each of those that a page shows.
func wantLines(t *testing.T, got, shown string) {
	t.Helper()
	for line := range strings.Lines(shown) {
		want := pattern(strings.TrimRight(workerName.ReplaceAllString(line, "WORKER_NAME"), "\n"))
		// The names of workers, the units of durations, and the workflow of a wrong order vary too.
		want = strings.NewReplacer("WORKER_NAME", `\S+`, "checkout", `\w+`, `(?:ms|s)?`, `(?:ms|µs|s)?`).Replace(want)
		// Any fault that repeats the charge may be the one that a wrong order has met.
		want = droppedCharge.ReplaceAllLiteralString(want, ".*`charge`.*")
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("the page shows a line like %q, but the output is:\n%s", line, got)
		}
	}
}

// TestFirstTests runs the chaos tests of docs/first-tests.md, for a shorter time, before and after
// the page's fix. The example's own test is the page's unit test.
func TestFirstTests(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../docs/first-tests.md")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	var flags []string
	var output string
	var codes []int
	for _, m := range fencedBlock.FindAllStringSubmatch(string(text), -1) {
		language, body := m[1], m[2]
		switch command, builds := strings.CutPrefix(body, "go build\n"); {
		case language == "diff":
			flags = []string{"-overlay", overlayWith(t, body)}
		case language == "sh" && builds:
			buildOrders(t, dir, flags...)
			shell := exec.Command("sh", "-c", strings.Replace(command, "--time 20s", "--time 4s", 1))
			shell.Dir = dir
			shell.Env = append(os.Environ(), "TMPDIR="+dir)
			out, _ := shell.CombinedOutput()
			output = string(out)
			codes = append(codes, shell.ProcessState.ExitCode())
		case language == "text" && len(codes) == 1:
			wantLines(t, output, body)
		case language == "text": // the gaps depend on the time
			verdict, _, _ := strings.Cut(body, "\n")
			wantLines(t, output, verdict)
		}
	}
	if !slices.Equal(codes, []int{1, 0}) {
		t.Errorf("the exit codes are %v, want a failure and then a pass; the last output:\n%s", codes, output)
	}
}

// overlayWith returns a file for go build -overlay that applies a diff to orders.go. An added line
// takes the place of the last one that was removed.
func overlayWith(t *testing.T, diff string) string {
	t.Helper()
	path, err := filepath.Abs(orderProgram + "/orders.go")
	source, unread := os.ReadFile(path)
	if err := errors.Join(err, unread); err != nil {
		t.Fatal(err)
	}
	code, at := string(source), 0
	for line := range strings.Lines(diff) {
		if line[0] == '+' {
			code = code[:at] + line[1:] + code[at:]
		} else if at = strings.Index(code, line[1:]); at >= 0 {
			code = strings.Replace(code, line[1:], "", 1)
		} else {
			t.Fatalf("orders.go has no line %q", line[1:])
		}
	}
	dir := t.TempDir()
	fixed, overlay := filepath.Join(dir, "orders.go"), filepath.Join(dir, "overlay.json")
	doc := fmt.Sprintf(`{"Replace": {%q: %q}}`, path, fixed)
	err = errors.Join(os.WriteFile(fixed, []byte(code), 0o600), os.WriteFile(overlay, []byte(doc), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return overlay
}
