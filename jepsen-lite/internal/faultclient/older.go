package faultclient

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/fanfold/fanfold/jepsen-lite/child"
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
	// Go's build cache is keyed by directory, so only a fixed one lets a later build reuse this one.
	tree := filepath.Join(cache, "source-"+commit)
	if err := checkOut(ctx, source, commit, tree); err != nil {
		return "", err
	}
	built := fmt.Sprintf("%s.%d", path, os.Getpid()) // other processes may look for the binary
	defer os.Remove(built)
	args := []string{"build", "-buildvcs=false", "-ldflags=-s -w", "-o", built}
	args = append(args, child.BuildFlags(child.BuildTags(false))...)
	if err := runIn(ctx, tree, "", "go", append(args, "./jepsen-lite")...); err != nil {
		return "", err
	}
	return path, os.Rename(built, path)
}

// checkOut puts the files of a commit into tree, with the current dependency versions, which are
// already compiled. The tree appears atomically and then stays, because other processes may be
// building it.
func checkOut(ctx context.Context, source, commit, tree string) error {
	if err := os.MkdirAll(filepath.Dir(tree), 0o755); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(filepath.Dir(tree), ".new-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	index := "GIT_INDEX_FILE=" + filepath.Join(dir, "index") // leave the checkout's index untouched
	if err := runIn(ctx, source, index, "git", "read-tree", commit); err != nil {
		return fmt.Errorf("commit %s is not in this clone; run `git fetch --unshallow`: %w", commit, err)
	}
	files := filepath.Join(dir, "source") + string(filepath.Separator)
	if err := runIn(ctx, source, index, "git", "checkout-index", "--all", "--prefix", files); err != nil {
		return err
	}
	for _, name := range []string{"go.mod", "go.sum"} {
		content, err := os.ReadFile(filepath.Join(source, name))
		if err == nil {
			err = os.WriteFile(filepath.Join(files, name), content, 0o644)
		}
		if err != nil {
			return err
		}
	}
	if err := os.Rename(filepath.Clean(files), tree); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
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
