//go:build full && unix

package main

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/buildflags"
	"github.com/fanfold/fanfold/jepsen-lite/child"
)

var (
	fencedBlock  = regexp.MustCompile("(?s)```(\\w+)\n(.*?)```")
	localAddress = regexp.MustCompile(`127\.0\.0\.1:\d+`)
)

// TestTutorial types the shell blocks of docs/tutorial.md into one shell in an empty directory,
// and checks the output blocks. It differs from a reader in using free ports and a tenth of the
// files, and in building within this module; the quickstart's test covers a new one.
func TestTutorial(t *testing.T) {
	for _, program := range []string{"sh", "awk", "grep", "seq"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	t.Parallel()
	text, err := os.ReadFile("../../docs/tutorial.md")
	if err != nil {
		t.Fatal(err)
	}
	page := strings.NewReplacer("seq 100)", "seq 10)", "\n100000\n", "\n10000\n").Replace(string(text))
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
			build := exec.Command("go", "build", "-o", filepath.Join(dir, "wordcount"), "../../docs/examples/tutorial")
			build.Env = buildflags.Env()
			if out, err := build.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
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
		for line := range strings.Lines(outputs[i]) {
			want := pattern(strings.TrimSpace(line))
			if line == "10000\n" { // pattern would accept any number
				want = `(?m)^10000$`
				results++
			}
			if !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("shell block %d should print a line like %q, and printed:\n%s", i+1, line, got)
			}
		}
	}
	if results != 2 {
		t.Errorf("checked %d results, want one before and one after the leader's crash", results)
	}
}
