package checks_test

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io/fs"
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
	"github.com/fanfold/fanfold/jepsen-lite/buildflags"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// TestFirstSteps_AnEmptyFolderBecomesAProgram follows the quickstart outside this checkout: it runs
// the page's commands and the README's program. Go downloads the module from a file proxy that is
// built from this checkout, and its dependencies from the module cache.
//
// Go would compile the downloaded copy of the SDK from scratch, because its cache is keyed by
// directory or module version. So unless FANFOLD_TEST_FULL is set, the test only resolves the
// program's imports in the download, and runs the program against the checkout's packages.
func TestFirstSteps_AnEmptyFolderBecomesAProgram(t *testing.T) {
	if testing.Short() {
		t.Skip("builds a program")
	}
	t.Parallel()
	proxy := t.TempDir()
	serveModule(t, proxy)
	address := "FANFOLD_ADDR=" + node(t)
	cache := "GOMODCACHE=" + t.TempDir() // keeps the fake version out of the real cache
	user := newReader(t, fileURL(proxy)+",", cache, address)
	steps := block(t, "quickstart.md", "go mod init")
	if len(steps) != 2 {
		t.Fatalf("the page has the steps %q", steps)
	}
	for _, step := range steps {
		if !strings.Contains(read(t, "../README.md"), "\n    "+step+" ") {
			t.Errorf("README.md does not have the step %q", step)
		}
		user.run(step)
	}
	program := user.pasteProgram()
	last := block(t, "quickstart.md", "$ go run")
	command, want := strings.TrimPrefix(last[0], "$ "), strings.Join(last[1:], "\n")+"\n"
	var got string
	if testrun.Full() {
		got = user.run(command)
	} else {
		user.run("go list -deps .")
		got = output(t, repository, append(buildflags.Env(), address), "go", "run", program)
	}
	if got != want {
		t.Errorf("%s printed %q, the page says %q", command, got, want)
	}
}

// TestFirstSteps_AClone follows the quickstart's steps for a module that no proxy has.
func TestFirstSteps_AClone(t *testing.T) {
	if testing.Short() {
		t.Skip("asks Go for all that a program needs")
	}
	clone, err := filepath.Abs(repository)
	if err != nil {
		t.Fatal(err)
	}
	user := newReader(t, "")
	user.run(block(t, "quickstart.md", "go mod init")[0])
	user.pasteProgram()
	for _, step := range block(t, "quickstart.md", "go mod edit") {
		args := strings.Fields(step) // before the path is inserted, which may contain spaces
		for i := range args {
			args[i] = strings.Replace(args[i], "/path/to/the/clone", clone, 1)
		}
		output(t, user.dir, user.env, args...)
	}
	user.run("go list -deps .")
}

// reader is someone who follows the quickstart in an empty directory.
type reader struct {
	t   *testing.T
	dir string
	env []string
}

// newReader returns a reader whose Go downloads modules from proxy (empty, or a URL and a comma),
// then from the module cache, and then from the usual proxy: the cache of a fresh machine has only
// what this module's own build needed.
func newReader(t *testing.T, proxy string, env ...string) reader {
	t.Helper()
	cache := fileURL(filepath.Join(goEnv(t, "GOMODCACHE"), "cache", "download"))
	return reader{t: t, dir: t.TempDir(), env: slices.Concat(
		buildflags.Env("-modcacherw"), // a temporary module cache must be removable
		[]string{
			"GOPROXY=" + proxy + cache + "," + goEnv(t, "GOPROXY"),
			"GOSUMDB=off", "GONOPROXY=none", "GOPRIVATE=", "GOWORK=off",
		},
		env,
	)}
}

// run runs a command, which it splits at spaces, and returns its output.
func (r reader) run(command string) string {
	r.t.Helper()
	return output(r.t, r.dir, r.env, strings.Fields(command)...)
}

// pasteProgram saves the README's program as main.go and returns the file's path.
func (r reader) pasteProgram() string {
	r.t.Helper()
	path := filepath.Join(r.dir, "main.go")
	if err := os.WriteFile(path, []byte(readmeProgram(r.t)), 0o600); err != nil {
		r.t.Fatal(err)
	}
	return path
}

// output runs a command that must succeed, and returns its combined output.
func output(t *testing.T, dir string, env []string, command ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // enough for a cold cache on a busy machine
	defer cancel()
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

// serveModule writes this checkout's non-test Go files to the directory proxy, in GOPROXY's layout.
func serveModule(t *testing.T, proxy string) {
	t.Helper()
	const module, version = "github.com/fanfold/fanfold", "v0.0.1"
	dir := filepath.Join(proxy, filepath.FromSlash(module), "@v")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{
		"list": version + "\n", version + ".mod": read(t, "../go.mod"),
		version + ".info": fmt.Sprintf(`{"Version":%q,"Time":"2026-01-01T00:00:00Z"}`, version),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	file, err := os.Create(filepath.Join(dir, version+".zip"))
	if err != nil {
		t.Fatal(err)
	}
	archive := zip.NewWriter(file)
	err = filepath.WalkDir(repository, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := d.Name()
		_, noModule := os.Stat(filepath.Join(path, "go.mod")) // a module's archive omits nested modules
		switch {
		case d.IsDir() && path != repository && (noModule == nil || name == "testdata" || strings.HasPrefix(name, ".")):
			return filepath.SkipDir
		case !d.Type().IsRegular() || strings.HasSuffix(name, "_test.go") || filepath.Ext(name) != ".go" && name != "go.mod" && name != "LICENSE":
			return nil
		}
		rel, err := filepath.Rel(repository, path)
		if err != nil {
			return err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		w, err := archive.CreateHeader(&zip.FileHeader{Name: module + "@" + version + "/" + filepath.ToSlash(rel), Method: zip.Store})
		if err != nil {
			return err
		}
		_, err = w.Write(content)
		return err
	})
	if err := errors.Join(err, archive.Close(), file.Close()); err != nil {
		t.Fatal(err)
	}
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
