package glob

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Disk returns the sorted paths that match a pattern. The caller must stat them: they may be
// directories, dangling links or missing. Disk fails with fs.ErrNotExist if the directory in which
// the pattern starts is missing.
func Disk(ctx context.Context, pattern string) ([]string, error) {
	root, rest := "", filepath.ToSlash(pattern)
	for rest != "" {
		element, after, isDir := strings.Cut(rest, "/")
		if isDir || isPattern(element) {
			_, err := os.Stat(root + rest[:len(rest)-len(after)]) // with its slash, if any
			if isPattern(element) && err != nil {
				break
			} else if absent(err) {
				return nil, &fs.PathError{Op: "open", Path: root + element, Err: fs.ErrNotExist}
			}
		}
		if !isDir {
			if info, err := os.Stat(pattern); err != nil || !info.IsDir() {
				return []string{pattern}, nil
			}
		}
		root, rest = root+element+"/", after
	}
	alternatives, err := expand(rest)
	if err != nil {
		return nil, err
	}
	w := walker{ctx: ctx}
	for _, alternative := range alternatives {
		dir := root
		if dir == "" && strings.HasPrefix(alternative, "/") {
			dir = "/"
		}
		if alternative == "" && rest != "" {
			continue
		}
		if err := w.walk(filepath.Clean(dir), elementsOf(alternative)); err != nil {
			return nil, err
		}
	}
	if len(w.found) == 0 && alternatives[0] != rest { // the braces may be part of a name
		if err := w.walk(filepath.Clean(root), elementsOf(rest)); err != nil {
			return nil, err
		}
	}
	slices.Sort(w.found)
	return slices.Compact(w.found), nil
}

// absent reports whether an error only means that there is no such path.
func absent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ELOOP)
}

type walker struct {
	ctx   context.Context
	found []string
}

func (w *walker) list(dir string) ([]fs.DirEntry, error) {
	if w.ctx.Err() != nil {
		return nil, context.Cause(w.ctx)
	}
	entries, err := os.ReadDir(dir)
	if absent(err) {
		return nil, nil
	}
	return entries, err
}

func (w *walker) walk(path string, pattern []string) error {
	switch {
	case len(pattern) == 0:
		if _, err := os.Stat(path); !absent(err) {
			w.found = append(w.found, path)
		}
		return nil
	case !isPattern(pattern[0]):
		return w.walk(filepath.Join(path, pattern[0]), pattern[1:])
	case pattern[0] == "**":
		return w.tree(path, pattern[1:])
	}
	entries, err := w.list(path)
	if err != nil {
		return err
	}
	return w.match(path, entries, pattern)
}

func (w *walker) match(dir string, entries []fs.DirEntry, pattern []string) error {
	for _, e := range entries {
		switch {
		case !matchName(pattern[0], e.Name()):
		case len(pattern) == 1:
			if !e.IsDir() {
				w.found = append(w.found, filepath.Join(dir, e.Name()))
			}
		case e.IsDir() || e.Type()&fs.ModeSymlink != 0:
			if err := w.walk(filepath.Join(dir, e.Name()), pattern[1:]); err != nil {
				return err
			}
		}
	}
	return nil
}

// tree applies a pattern to every directory below root. It follows links last and visits each
// directory once, so that a link such as "latest" does not make a job read files twice.
func (w *walker) tree(root string, pattern []string) error {
	seen, links := map[string]bool{}, []string{root}
	var visit func(dir, real string) error
	visit = func(dir, real string) error {
		if seen[real] {
			return nil
		}
		seen[real] = true
		entries, err := w.list(dir)
		if err == nil && isPattern(pattern[0]) {
			err = w.match(dir, entries, pattern)
		} else if err == nil {
			err = w.walk(dir, pattern)
		}
		for _, e := range entries {
			switch {
			case err != nil || hidden("**", e.Name()):
			case e.IsDir():
				err = visit(filepath.Join(dir, e.Name()), filepath.Join(real, e.Name()))
			case e.Type()&fs.ModeSymlink != 0:
				links = append(links, filepath.Join(dir, e.Name()))
			}
		}
		return err
	}
	for i := 0; i < len(links); i++ {
		if info, err := os.Stat(links[i]); absent(err) || (err == nil && !info.IsDir()) {
			continue
		}
		target, err := realPath(links[i])
		if err != nil {
			return err
		}
		parent, err := realPath(filepath.Dir(links[i]))
		if up, _ := filepath.Rel(target, parent); i > 0 && filepath.IsLocal(up) {
			continue // a cycle
		}
		if err == nil {
			err = visit(links[i], target)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func realPath(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}
