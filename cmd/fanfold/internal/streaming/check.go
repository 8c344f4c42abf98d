package streaming

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exectask"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/data"
)

// check validates the command line before any work starts, and fills in the fields that --remote
// needs.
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
		if !isFile(path) {
			return exit.Usagef("--file %s is not a file", path)
		}
	}
	if c.Remote {
		return c.checkRemote()
	}
	for _, command := range c.Spec.commands() {
		if _, err := exec.LookPath(command); err != nil && !exectask.IsShellLine(command) {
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

// checkRemote validates a --remote command line, and selects the files to ship to workers: those
// given with --file, and local programs such as ./parse.py.
func (c *Config) checkRemote() (err error) {
	for _, command := range c.Spec.commands() {
		if !utf8.ValidString(command) {
			return exit.Usagef("with --remote, a command must be valid UTF-8: put it in a script")
		}
		for _, words := range exectask.SimpleCommands(command) {
			if first := words[0]; strings.Contains(first, "/") && filepath.IsLocal(first) && isFile(first) {
				c.Files = append(c.Files, first)
			}
		}
	}
	for i, path := range c.Files {
		c.Files[i] = filepath.Clean(path)
	}
	slices.Sort(c.Files)
	c.Files = slices.Compact(c.Files)
	for _, name := range c.Files {
		if !filepath.IsLocal(name) {
			name = filepath.Base(name)
		}
		name = filepath.ToSlash(name)
		if slices.Contains(c.Spec.Files, name) {
			return exit.Usagef("two files would be shipped as %s", name)
		}
		c.Spec.Files = append(c.Spec.Files, name)
	}
	if len(c.Files) > 0 {
		if c.Spec.Store, err = data.Address(); err != nil {
			return err
		}
	}
	if len(c.Spec.encode()) > maxSpec {
		return exit.Usagef("the commands and file names are longer than %d bytes: put the commands in scripts", maxSpec)
	}
	return nil
}

func (s *Spec) encode() string {
	var doc strings.Builder
	encoder := json.NewEncoder(&doc)
	encoder.SetEscapeHTML(false) // keep it readable in `job show`
	_ = encoder.Encode(s)        // cannot fail: Spec holds only plain values
	return strings.TrimSpace(doc.String())
}

var partName = regexp.MustCompile(`^part-\d{5}\.txt$`)

// fingerprint returns a hash of the versions of the inputs and of the files that the commands name.
// It fails if the job would read the output of an earlier run and then replace it.
func (c *Config) fingerprint(ctx context.Context) (string, error) {
	sum := sha256.New()
	target, _ := os.Stat(c.Output)
	for _, pattern := range c.Inputs {
		files, err := data.Find(ctx, pattern)
		if err != nil {
			return "", accessError(ctx, err)
		}
		for _, f := range files {
			if dir, base := path.Split(filepath.ToSlash(f.Name)); c.Output != "" && partName.MatchString(base) {
				if info, _ := os.Stat(dir + "."); dir == strings.TrimSuffix(c.Output, "/")+"/" || os.SameFile(info, target) {
					return "", exit.With(exit.Usage, "write to another directory, or narrow --input",
						fmt.Errorf("the output would replace the input %s", f.Name))
				}
			}
			if f.Size > 0 { // ignore empty files, such as one that the shell has just created for standard output
				fmt.Fprintf(sum, "%q %d %d %q\n", f.Name, f.Size, f.Changed.UnixNano(), f.ETag)
			}
		}
	}
	for _, path := range slices.Concat(c.Files, exectask.NamedFiles(c.Spec.commands()...)) {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			fmt.Fprintf(sum, "%q %d %d\n", path, info.Size(), info.ModTime().UnixNano())
		}
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}
