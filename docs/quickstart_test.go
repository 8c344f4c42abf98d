package docs_test

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// TestFirstSteps_AnEmptyFolderBecomesAProgram does what a reader does, outside of this checkout: the commands of the page, and the
// program of the README pasted. Go gets the module from a proxy of files, made of this checkout, and what it needs from the module cache.
func TestFirstSteps_AnEmptyFolderBecomesAProgram(t *testing.T) {
	if testing.Short() {
		t.Skip("builds a program")
	}
	proxy := t.TempDir()
	serveModule(t, proxy)
	run := reader(t, fileURL(proxy)+",", "GOMODCACHE="+t.TempDir(), "FANFOLD_ADDR="+node(t)) // the module stays in no cache
	steps := block(t, "quickstart.md", "go mod init")
	if len(steps) != 2 {
		t.Fatalf("the page has the steps %q", steps)
	}
	for _, step := range steps {
		if !strings.Contains(read(t, "../README.md"), "\n    "+step+" ") {
			t.Errorf("README.md does not have the step %q", step)
		}
		run(strings.Fields(step)...)
	}
	run("paste")
	last := block(t, "quickstart.md", "$ go run")
	command, want := strings.TrimPrefix(last[0], "$ "), strings.Join(last[1:], "\n")+"\n"
	if got := run(strings.Fields(command)...); got != want {
		t.Errorf("%s printed %q, the page says %q", command, got, want)
	}
}

// TestFirstSteps_AClone is the way where the module is in no proxy.
func TestFirstSteps_AClone(t *testing.T) {
	if testing.Short() {
		t.Skip("asks Go for all that a program needs")
	}
	clone, err := filepath.Abs(repository)
	if err != nil {
		t.Fatal(err)
	}
	run := reader(t, "")
	run(strings.Fields(block(t, "quickstart.md", "go mod init")[0])...)
	run("paste")
	for _, step := range block(t, "quickstart.md", "go mod edit") {
		run(strings.Fields(strings.Replace(step, "/path/to/the/clone", clone, 1))...)
	}
	run("go", "list", "-deps", ".")
}

// reader runs commands in an empty folder. Go has modules from a proxy, if one is given, and from the module cache. The command paste
// writes the program of the README.
func reader(t *testing.T, proxy string, env ...string) func(command ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // a cold cache on a busy machine; a warm one takes seconds
	t.Cleanup(cancel)
	folder := t.TempDir()
	env = append(append(os.Environ(),
		"GOPROXY="+proxy+fileURL(filepath.Join(goEnv(t, "GOMODCACHE"), "cache", "download"))+
			","+goEnv(t, "GOPROXY"), // what the cache of a fresh machine lacks: it has what this module's own build asked for
		"GOSUMDB=off", "GONOPROXY=none", "GOPRIVATE=", "GOWORK=off",
		"GOFLAGS=-modcacherw -trimpath"), // removable, and compiled once wherever the module cache is
		env...)
	return func(command ...string) string {
		t.Helper()
		if command[0] == "paste" {
			if err := os.WriteFile(filepath.Join(folder, "main.go"), []byte(readmeProgram(t)), 0o600); err != nil {
				t.Fatal(err)
			}
			return ""
		}
		cmd := exec.CommandContext(ctx, command[0], command[1:]...)
		cmd.Dir, cmd.Env = folder, env
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", strings.Join(command, " "), err, out)
		}
		return string(out)
	}
}

// readmeProgram is the program that readers paste.
func readmeProgram(t *testing.T) string {
	t.Helper()
	m := goBlock.FindStringSubmatch(read(t, "../README.md"))
	if m == nil {
		t.Fatal("README.md has no block of Go")
	}
	return m[1]
}

// block is the indented lines of a page that begin with one that starts so.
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

// serveModule writes this checkout, without what only its own tests need, to a folder as GOPROXY has it.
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
	return "file://" + slashed
}

func goEnv(t *testing.T, name string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", "env", name).Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

// node starts a cluster of one, which ends with the test, and returns where it serves the API.
func node(t *testing.T, change ...func(*cluster.Config)) string {
	t.Helper()
	ports, err := child.Ports(2)
	if err != nil {
		t.Fatal(err)
	}
	config := cluster.Config{NodeID: "n1", DataDir: t.TempDir(), APIAddress: ports[0], RaftAddress: ports[1]}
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
	return ports[0]
}
