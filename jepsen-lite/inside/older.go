package inside

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/fanfold/fanfold/jepsen-lite/buildflags"
)

// Older builds jepsen-lite from an older commit, with the current dependency versions, and returns
// its path. The binary is kept in the user's cache directory for later runs.
func Older(ctx context.Context, commit string) (string, error) {
	buildCache.Lock()
	defer buildCache.Unlock()
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	cache = filepath.Join(cache, "fanfold")
	path := filepath.Join(cache, "jepsen-lite-"+commit)
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	source, err := Source(ctx)
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", "fanfold-"+commit+"-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	index := "GIT_INDEX_FILE=" + filepath.Join(dir, "index") // leave the checkout's index untouched
	if err := runIn(ctx, source, index, "git", "read-tree", commit); err != nil {
		return "", fmt.Errorf("commit %s is not in this clone; run `git fetch --unshallow`: %w", commit, err)
	}
	tree := filepath.Join(dir, "source")
	if err := runIn(ctx, source, index, "git", "checkout-index", "--all", "--prefix", tree+string(filepath.Separator)); err != nil {
		return "", err
	}
	for _, name := range []string{"go.mod", "go.sum"} { // the current dependencies are already compiled
		content, err := os.ReadFile(filepath.Join(source, name))
		if err == nil {
			err = os.WriteFile(filepath.Join(tree, name), content, 0o644)
		}
		if err != nil {
			return "", err
		}
	}
	built := filepath.Join(dir, "jepsen-lite")
	args := append([]string{"build", "-buildvcs=false", "-ldflags=-s -w", "-o", built}, buildflags.For(buildflags.Tags(false))...)
	if err := runIn(ctx, tree, "", "go", append(args, "./jepsen-lite")...); err != nil {
		return "", err
	}
	return path, install(built, path)
}

// install copies a binary to path atomically, because other processes may look for it there.
func install(built, path string) error {
	program, err := os.ReadFile(built)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	whole := fmt.Sprintf("%s.%d", path, os.Getpid())
	if err := os.WriteFile(whole, program, 0o755); err != nil {
		return err
	}
	return os.Rename(whole, path)
}

// runIn runs a command in dir, with an optional extra environment variable.
func runIn(ctx context.Context, dir, variable, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "PWD="+dir)
	if variable != "" {
		cmd.Env = append(cmd.Env, variable)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, args[0], err, out)
	}
	return nil
}

// InHistory reports whether the clone contains a commit. A shallow clone lacks most commits.
func InHistory(ctx context.Context, commit string) bool {
	source, err := Source(ctx)
	return err == nil && runIn(ctx, source, "", "git", "cat-file", "-e", commit+"^{tree}") == nil
}
