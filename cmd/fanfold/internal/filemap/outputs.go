package filemap

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

var errNoOutput = errors.New("the command succeeded but did not write {out}")

// assignTargets names each input's file in --output. Files keep their path below the pattern's
// directory; lines become file names.
func (c *Config) assignTargets(all *inputs) error {
	if c.Output == "" {
		return nil
	}
	root, taken := rootOf(c.Pattern), map[string]*input{}
	for _, in := range all.list {
		below := strings.NewReplacer("/", "_", string(filepath.Separator), "_").Replace(strings.Join(in.values, "_"))
		if all.files {
			if rel, err := filepath.Rel(root, in.values[0]); err == nil {
				below = rel
			}
		}
		if c.Ext != "" {
			below = strings.TrimSuffix(below, filepath.Ext(below)) + "." + strings.TrimPrefix(c.Ext, ".")
		}
		if !filepath.IsLocal(below) || below == "." {
			return exit.Usagef("the input %q does not give a file name inside --output", in)
		}
		in.target = c.inOutput(below)
		if other := taken[in.target]; other != nil {
			return exit.Usagef("%q and %q would both be written to %s", other, in, in.target)
		}
		taken[in.target] = in
	}
	return nil
}

func (c *Config) inOutput(name string) string {
	if inBucket(c.Output) {
		return strings.TrimSuffix(c.Output, "/") + "/" + filepath.ToSlash(name)
	}
	return filepath.Join(c.Output, name)
}

const wildcards = `*?[\{`

// rootOf returns the directory in which a pattern starts.
func rootOf(pattern string) string {
	if info, err := os.Stat(pattern); err == nil && info.IsDir() {
		return pattern
	}
	if i := strings.IndexAny(pattern, wildcards); i >= 0 {
		pattern = pattern[:i] + "x"
	}
	return filepath.Dir(pattern)
}

// workDir is where the commands of a job write their output files. It is inside a local --output,
// so that a rename can publish them.
func (r *runner) workDir(job string) string {
	if r.Output == "" || inBucket(r.Output) {
		return filepath.Join(r.journal.dir, "work")
	}
	return filepath.Join(r.Output, ".fanfold-"+job)
}

// publish moves a command's output from made to target, and returns its size, or 0 for a directory.
func publish(ctx context.Context, made, target string) (size int64, err error) {
	if _, err := os.Lstat(made); errors.Is(err, fs.ErrNotExist) {
		return 0, errNoOutput
	}
	if !inBucket(target) {
		if err = os.MkdirAll(filepath.Dir(target), 0o755); err == nil {
			err = os.Rename(made, target)
		}
		size, _ = localSize(target)
		return size, err
	}
	from, err := os.Open(made)
	if err != nil {
		return 0, err
	}
	defer from.Close()
	_, err = replace(ctx, target, true, func(to io.Writer) (bool, error) {
		size, err = io.Copy(to, from)
		return true, err
	})
	if err != nil {
		return 0, fmt.Errorf("upload %s: %w", target, err)
	}
	return size, nil
}

func localSize(path string) (size int64, exists bool) {
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() {
		return 0, err == nil
	}
	return info.Size(), true
}

// outputSizes returns a function that looks up a file in --output. A bucket is listed once.
func (c *Config) outputSizes(ctx context.Context) (func(target string) (size int64, exists bool), error) {
	if !inBucket(c.Output) {
		return localSize, nil
	}
	store, prefix, err := locate(c.inOutput(""))
	if err != nil {
		return nil, err
	}
	sizes := map[string]int64{}
	for f, err := range store.List(ctx, prefix) {
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", c.Output, err)
		}
		sizes[c.inOutput(strings.TrimPrefix(f.Name, prefix))] = f.Size
	}
	return func(target string) (int64, bool) { size, ok := sizes[target]; return size, ok }, nil
}

// fetchOutput copies an output from the cache or a remote worker to the input's target, and records
// its size in result. If the input has no target, it returns the output in a spool file for
// runner.succeed. whole is false if copy found the content damaged.
func (r *runner) fetchOutput(ctx context.Context, in *input, result *record,
	copy func(io.Writer) (size int64, whole bool, err error),
) (stdout *os.File, whole bool, err error) {
	if in.target != "" {
		whole, err = replace(ctx, in.target, r.Remote, func(to io.Writer) (whole bool, err error) {
			result.Size, whole, err = copy(to)
			return whole, err
		})
		return nil, whole, err
	}
	if stdout, err = r.journal.spool(); err != nil {
		return nil, false, err
	}
	if _, whole, err = copy(stdout); !whole || err != nil {
		discard(stdout)
		return nil, false, err
	}
	return stdout, true, nil
}
