package streaming

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/resume"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/shellanalysis"
	"github.com/fanfold/fanfold/sdk/data"
)

// With --remote, shipped files are stored with the job's other files in the data store, and are
// deleted with them.

const (
	// maxNamedBytes limits the data files that are shipped only because a command names them.
	maxNamedBytes = 64 << 20
	maxShipped    = 10_000
	maxDepth      = 16
)

func shippedName(job string, n int) string { return fmt.Sprintf("jobs/%s/files/%d", job, n) }

func manifestName(job string) string { return "jobs/" + job + "/files/names" }

// shipment maps the names of files, relative to a remote command's working directory, to their
// paths on this machine.
type shipment map[string]string

func (s shipment) names() []string { return slices.Sorted(maps.Keys(s)) }

// add adds a file, or the files below a directory.
func (s shipment) add(name, path string) (err error) {
	file := func(name, path string) {
		name = filepath.ToSlash(name)
		if other, taken := s[name]; taken && other != path {
			err = exit.Usagef("two files would be shipped as %s", name)
		}
		s[name] = path
	}
	if isFile(path) {
		file(name, path)
		return err
	}
	complete := resume.Walk(path, func(below string, info fs.FileInfo) {
		if rest, relErr := filepath.Rel(path, below); relErr == nil && info.Mode().IsRegular() {
			file(filepath.Join(name, rest), below)
		}
	})
	if !complete || len(s) > maxShipped {
		return exit.Usagef("with %s, more than %d files would be shipped: put them in an archive", path, maxShipped)
	}
	return err
}

// levelsUp returns how many .. a clean relative path starts with.
func levelsUp(path string) int {
	parts := strings.Split(filepath.ToSlash(path), "/")
	return len(parts) - len(slices.DeleteFunc(parts, func(part string) bool { return part == ".." }))
}

// selectFiles returns the files to ship: those of --file, and those below the working directory
// that a command names. It completes the Spec for remote workers.
func (c *Config) selectFiles(w *resume.Watch) (_ shipment, err error) {
	if slices.ContainsFunc(c.Spec.commands(), func(command string) bool { return !utf8.ValidString(command) }) {
		return nil, exit.Usagef("with --remote, a command must be valid UTF-8: put it in a script")
	}
	files := shipment{}
	for _, path := range c.Files {
		path = filepath.Clean(path)
		name := path
		if !filepath.IsLocal(path) {
			name = filepath.Base(path)
		}
		if err := files.add(name, path); err != nil {
			return nil, err
		}
	}
	named := int64(0)
	for _, path := range slices.Sorted(maps.Keys(w.Names.Paths)) {
		use := w.Names.Paths[path]
		info, err := os.Stat(path)
		declared := slices.ContainsFunc(c.Files, func(file string) bool { return filepath.Clean(file) == path })
		switch {
		case err != nil, use&shellanalysis.Redirect != 0, filepath.IsAbs(path), !utf8.ValidString(path), files[filepath.ToSlash(path)] != "":
			continue
		case !filepath.IsLocal(path) && ((!declared && !use.Code()) || levelsUp(path) > maxDepth):
			continue
		case !info.Mode().IsRegular() && !(info.IsDir() && (declared || use&shellanalysis.Module != 0)):
			continue
		case use == shellanalysis.Program && !strings.ContainsRune(path, filepath.Separator) && info.Mode()&0o111 == 0:
			continue // a data file that happens to have the name of a program
		case use.Code() || declared:
		case named+info.Size() <= maxNamedBytes:
			named += info.Size()
		default:
			problem := fmt.Errorf("%s cannot be shipped, because the files that the commands name exceed %d MiB",
				output.OneLine(path), maxNamedBytes>>20)
			hint := "add --file " + output.OneLine(path) +
				" to ship it anyway, or give an absolute path that the workers have"
			return nil, exit.With(exit.Usage, hint, problem)
		}
		if err := files.add(path, path); err != nil {
			return nil, err
		}
		if !filepath.IsLocal(path) {
			c.Spec.Depth = max(c.Spec.Depth, levelsUp(path))
		}
	}
	c.Spec.Files, c.Spec.Variables = files.names(), w.Names.SetVariables()
	if len(files) > 0 {
		if c.Spec.Store, err = data.Address(); err != nil {
			return nil, err
		}
	}
	if len(c.Spec.encode()) > maxSpec {
		c.Spec.Files, c.Spec.Manifest = nil, true
	}
	if len(c.Spec.encode()) > maxSpec {
		return nil, exit.Usagef("the commands and variables are longer than %d bytes: put the commands in scripts", maxSpec)
	}
	return files, nil
}

// ship uploads the files of a job, and fails if they are not the versions that this run started
// with.
func (s *session) ship(ctx context.Context, job string) error {
	if len(s.files) == 0 {
		return nil
	}
	store, err := data.Open(s.Spec.Store)
	if err != nil {
		return err
	}
	names := s.files.names()
	for n, name := range names {
		from, err := os.Open(s.files[name])
		if err == nil {
			err = upload(ctx, store, shippedName(job, n), from)
			_ = from.Close()
		}
		if err != nil {
			return fmt.Errorf("upload %s to the data store: %w", s.files[name], err)
		}
	}
	if s.Spec.Manifest {
		doc, _ := json.Marshal(names) // cannot fail
		if err := upload(ctx, store, manifestName(job), bytes.NewReader(doc)); err != nil {
			return fmt.Errorf("upload the names of the files to the data store: %w", err)
		}
	}
	if changed := s.all.Look(true); changed != nil {
		return fmt.Errorf("%s changed while the files were shipped: run the same command line again", resume.List(changed))
	}
	fmt.Fprintf(s.Err, "shipped %s\n", resume.List(names))
	return nil
}

func upload(ctx context.Context, store data.Store, name string, from io.Reader) error {
	to, err := store.Create(ctx, name)
	if err != nil {
		return err
	}
	defer to.Abort()
	if _, err := io.Copy(to, from); err != nil {
		return err
	}
	return to.Commit(true)
}
