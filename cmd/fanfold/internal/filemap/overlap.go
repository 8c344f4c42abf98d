package filemap

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

// marker labels an output directory that lies inside the input tree. Without it, a later run could
// not tell earlier outputs, which it must skip, from inputs, which it must not overwrite.
const marker = ".fanfold-output"

// excludeOutputs removes the files that this command line writes from the matches of --input.
func (c *Config) excludeOutputs(ctx context.Context, all *inputs, earlier map[string]*record) error {
	if !all.files {
		return nil
	}
	var written []fs.FileInfo
	for _, w := range []io.Writer{c.Out, c.stderr()} {
		if info := regularFile(w); info != nil {
			written = append(written, info)
		}
	}
	if info, err := os.Stat(c.JobLog); err == nil {
		written = append(written, info)
	}
	paths, targets := realPaths{}, map[string]bool{}
	for _, r := range earlier {
		if r.Target != "" {
			targets[paths.file(decodeName(r.Target))] = true
		}
	}
	nested := c.Output != "" && c.searches(paths.dir(c.Output), paths)
	marked := false
	if nested {
		file, err := openFile(ctx, c.inOutput(marker))
		marked = err == nil
		if marked {
			_ = file.Close()
		}
	}
	var stray *input
	all.list = slices.DeleteFunc(all.list, func(in *input) bool {
		path := paths.file(in.values[0])
		if targets[path] {
			return true
		}
		if nested && below(paths.dir(c.Output), path) {
			stray = in
			return true
		}
		if len(written) == 0 {
			return false
		}
		info, err := os.Stat(path)
		return err == nil && slices.ContainsFunc(written, func(w fs.FileInfo) bool { return os.SameFile(w, info) })
	})
	switch {
	case stray != nil && !marked:
		return exit.With(exit.Usage, "choose another --output; if it holds only earlier outputs, create the empty file "+c.inOutput(marker),
			fmt.Errorf("%s matches --input but is inside --output, where it could be overwritten", stray))
	case len(all.list) == 0:
		return exit.Usagef("--input matches only files that this command line writes")
	case nested && !marked && !c.DryRun:
		_, err := replace(ctx, c.inOutput(marker), false, func(io.Writer) (bool, error) { return true, nil })
		return err
	}
	return nil
}

// searches reports whether --input descends into dir.
func (c *Config) searches(dir string, paths realPaths) bool {
	i := strings.IndexAny(c.Pattern, wildcards)
	if _, err := os.Stat(c.Pattern); err == nil || i < 0 {
		return below(paths.dir(c.Pattern), dir)
	}
	rest := filepath.ToSlash(c.Pattern[i:])
	start, _ := filepath.Split(c.Pattern[:i])
	return (strings.Contains(rest, "/") || strings.Contains(rest, "**")) && below(paths.dir(start), dir)
}

// checkOverwrites rejects a run in which the output of a pending input would replace an input.
func checkOverwrites(all *inputs) error {
	paths, existing := realPaths{}, map[string]*input{}
	for _, in := range all.pending() {
		if _, exists := localSize(in.target); exists || inBucket(in.target) {
			existing[strings.ToLower(paths.file(in.target))] = in // some file systems ignore case
		}
	}
	if len(existing) == 0 {
		return nil
	}
	for _, in := range all.list {
		for _, value := range in.values {
			resolved, _ := filepath.EvalSymlinks(value)
			for _, path := range []string{value, resolved} {
				if path == "" {
					continue
				}
				if writer := existing[strings.ToLower(paths.file(path))]; writer != nil && sameFile(writer.target, path) {
					return exit.With(exit.Usage, "choose another --output, or another extension with --ext",
						errors.New("the output "+writer.target+" would overwrite the input "+value))
				}
			}
		}
	}
	return nil
}

func sameFile(a, b string) bool {
	first, err := os.Lstat(a)
	second, other := os.Lstat(b)
	return a == b || (err == nil && other == nil && os.SameFile(first, second))
}

// below reports whether path is strictly inside dir.
func below(dir, path string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && rel != "." && filepath.IsLocal(rel)
}

// realPaths converts paths to absolute ones without symbolic links, so that they can be compared.
// It caches the directories that it has resolved.
type realPaths map[string]string

// file resolves the links in a file's directory, but not the file itself.
func (p realPaths) file(path string) string {
	dir, name := filepath.Split(path)
	return filepath.Join(p.dir(dir), name)
}

func (p realPaths) dir(dir string) string {
	if inBucket(dir) {
		return filepath.Clean(dir)
	}
	if p[dir] == "" {
		abs, _ := filepath.Abs(dir)
		resolved, err := filepath.EvalSymlinks(abs)
		if err != nil && filepath.Dir(abs) != abs { // it does not exist yet
			resolved = filepath.Join(p.dir(filepath.Dir(abs)), filepath.Base(abs))
		}
		p[dir] = resolved
	}
	return p[dir]
}

// regularFile describes the file that w writes to, or returns nil for a pipe or terminal.
func regularFile(w io.Writer) fs.FileInfo {
	if file, ok := w.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			return info
		}
	}
	return nil
}
