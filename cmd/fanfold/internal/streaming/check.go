package streaming

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/resume"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/shellanalysis"
	"github.com/fanfold/fanfold/sdk/data"
)

// check validates the command line before any work starts.
func (c *Config) check(ctx context.Context) error {
	if err := c.Spec.pipeline(new(runner)).Check(); err != nil {
		return exit.With(exit.Usage, "", err)
	}
	if c.Output != "" {
		if err := checkWritable(ctx, c.Output); err != nil {
			return accessError(ctx, fmt.Errorf("--output: %w", err))
		}
	}
	for _, path := range c.Files {
		if info, err := os.Stat(path); err != nil || (!info.Mode().IsRegular() && !info.IsDir()) {
			return exit.Usagef("--file %s is not a file or directory", path)
		}
	}
	if c.Remote {
		return nil
	}
	for _, command := range c.Spec.commands() {
		if _, err := exec.LookPath(command); err != nil && !shellanalysis.IsLine(command) {
			hint := "give the command's path, or add it to PATH"
			if isFile(command) {
				hint = "make the script executable and name it with its directory, as in ./script, or give its interpreter"
			}
			return exit.With(exit.Usage, hint, err)
		}
	}
	return nil
}

// accessError adds the exit code to an error from accessing an input or output.
func accessError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, os.ErrPermission):
		return exit.With(exit.Denied, "check the permissions, or the bucket's credentials", err)
	}
	return exit.With(exit.Usage, "", err)
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// checkWritable checks that output is usable. It creates no directory, because the job may still
// fail.
func checkWritable(ctx context.Context, output string) error {
	if strings.Contains(output, "://") {
		store, err := data.Open(output)
		if err != nil {
			return err
		}
		for _, err := range store.List(ctx, "part-") {
			return err
		}
		return nil
	}
	dir, err := filepath.Abs(output)
	if err != nil {
		return err
	}
	for _, err := os.Stat(dir); os.IsNotExist(err) && dir != filepath.Dir(dir); _, err = os.Stat(dir) {
		dir = filepath.Dir(dir)
	}
	probe, err := os.CreateTemp(dir, ".new-")
	if err != nil {
		return fmt.Errorf("cannot create files in %s: %w", dir, err)
	}
	_ = probe.Close()
	return os.Remove(probe.Name())
}

var partName = regexp.MustCompile(`^part-\d{5}\.txt(\.gz|\.zst)?$`)

// inputVersion returns a hash of the versions of the inputs. It fails if the job would read the
// output of an earlier run and then replace it.
func (c *Config) inputVersion(ctx context.Context) (string, error) {
	var local, objects []string
	target, _ := os.Stat(c.Output)
	for _, pattern := range c.Inputs {
		files, err := data.Find(ctx, pattern)
		if err != nil {
			return "", accessError(ctx, err)
		}
		for _, f := range files {
			dir, base := path.Split(filepath.ToSlash(f.Name))
			if c.Output != "" && partName.MatchString(base) && (c.Compress != "" || strings.HasSuffix(base, ".txt")) {
				if info, _ := os.Stat(dir + "."); dir == strings.TrimSuffix(c.Output, "/")+"/" || os.SameFile(info, target) {
					return "", exit.With(exit.Usage, "write to another directory, or narrow --input",
						fmt.Errorf("the output would replace the input %s", f.Name))
				}
			}
			switch {
			case f.Size == 0: // such as a file that the shell has just created for standard output
			case strings.Contains(f.Name, "://"):
				objects = append(objects, fmt.Sprint(f.Name, " ", f.Size, f.Changed.UnixNano(), " ", f.ETag))
			default:
				local = append(local, f.Name)
			}
		}
	}
	return resume.KeyOf(append(objects, new(resume.Versions).OfAll(local))...).Name(), nil
}
