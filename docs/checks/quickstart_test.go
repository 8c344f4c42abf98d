//go:build full

package checks_test

import (
	"context"
	"errors"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// TestFirstSteps_AnEmptyFolderBecomesAProgram follows the quickstart outside this checkout.
//
// Go would compile Fanfold again as a dependency, because its cache is keyed by module version. So
// unless FANFOLD_TEST_NIGHTLY is set, the test only resolves the program's imports. The tests of the
// example run it.
func TestFirstSteps_AnEmptyFolderBecomesAProgram(t *testing.T) {
	if testing.Short() {
		t.Skip("asks Go for all that a program needs")
	}
	t.Parallel()
	clone, err := filepath.Abs(repository)
	if err != nil {
		t.Fatal(err)
	}
	user := newReader(t)
	user.pasteProgram()
	for _, step := range block(t, "quickstart.md", "go mod init") {
		args := strings.Fields(step) // before the path is inserted, which may contain spaces
		for i := range args {
			args[i] = strings.Replace(args[i], "/path/to/the/clone", clone, 1)
		}
		output(t, user.dir, user.env, args...)
	}
	last := block(t, "quickstart.md", "$ go run")
	command, want := strings.TrimPrefix(last[0], "$ "), strings.Join(last[1:], "\n")+"\n"
	if !testrun.Nightly() {
		user.run("go list -deps .")
	} else if got := user.run(command); got != want {
		t.Errorf("%s printed %q, the page says %q", command, got, want)
	}
}

// reader is someone who follows the quickstart in an empty directory.
type reader struct {
	t   *testing.T
	dir string
	env []string
}

// newReader returns a reader whose Go downloads modules from the module cache, and then from the
// usual proxy: the cache of a fresh machine has only what this module's own build needed.
func newReader(t *testing.T) reader {
	t.Helper()
	cache := fileURL(filepath.Join(goEnv(t, "GOMODCACHE"), "cache", "download"))
	return reader{t: t, dir: t.TempDir(), env: slices.Concat(
		child.BuildEnv(),
		[]string{
			"GOPROXY=" + cache + "," + goEnv(t, "GOPROXY"),
			"GOSUMDB=off", "GONOPROXY=none", "GOPRIVATE=", "GOWORK=off",
		},
	)}
}

// run runs a command, which it splits at spaces, and returns its output.
func (r reader) run(command string) string {
	r.t.Helper()
	return output(r.t, r.dir, r.env, strings.Fields(command)...)
}

// pasteProgram saves the README's program as main.go.
func (r reader) pasteProgram() {
	r.t.Helper()
	path := filepath.Join(r.dir, "main.go")
	if err := os.WriteFile(path, []byte(readmeProgram(r.t)), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// output runs a command that must succeed, and returns its combined output.
func output(t *testing.T, dir string, env []string, command ...string) string {
	t.Helper()
	// A build from a cold cache shares the processors with all other tests, so no fixed time suffices.
	ctx := t.Context()
	if deadline, ok := t.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-5*time.Second)) // in time to report its output
		defer cancel()
	}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir, cmd.Env = dir, env
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(command, " "), err, out)
	}
	return string(out)
}

// readmeProgram returns the Go program in the README.
func readmeProgram(t *testing.T) string {
	t.Helper()
	m := goBlock.FindStringSubmatch(read(t, "../README.md"))
	if m == nil {
		t.Fatal("README.md has no block of Go")
	}
	return m[1]
}

// block returns the lines of an indented block of a page, from the first one with the prefix start.
func block(t *testing.T, page, start string) []string {
	t.Helper()
	lines := strings.Split(read(t, page), "\n")
	first := slices.IndexFunc(lines, func(l string) bool { return strings.HasPrefix(l, "    "+start) })
	if first < 0 {
		t.Fatalf("%s has no block that begins with %q", page, start)
	}
	var all []string
	for _, line := range lines[first:] {
		code, ok := strings.CutPrefix(line, "    ")
		if !ok {
			break
		}
		all = append(all, code)
	}
	return all
}

func fileURL(path string) string {
	slashed := filepath.ToSlash(path)
	if !strings.HasPrefix(slashed, "/") {
		slashed = "/" + slashed // C:/...
	}
	return (&url.URL{Scheme: "file", Path: slashed}).String()
}

func goEnv(t *testing.T, name string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", "env", name).Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

// node starts a single-node cluster that stops with the test, and returns its API address.
func node(t *testing.T, change ...func(*cluster.Config)) string {
	t.Helper()
	api, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	config := cluster.Config{NodeID: "n1", DataDir: t.TempDir(), APIListener: api, RaftAddress: "127.0.0.1:0"}
	for _, c := range change {
		c(&config)
	}
	n, err := cluster.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- errors.Join(n.Run(ctx), n.Close()) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return api.Addr().String()
}
