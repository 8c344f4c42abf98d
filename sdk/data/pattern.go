package data

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
)

// Find lists the files that match a glob pattern, sorted by path, as a [Source] would. It is an
// error if none matches.
func Find(ctx context.Context, pattern string) ([]Entry, error) {
	found, err := findAny(ctx, pattern)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && len(found) == 0:
		host, _ := os.Hostname()
		return nil, sdk.Permanent(fmt.Errorf("no file matches %s on the machine %s", pattern, host))
	case err != nil:
		return nil, fmt.Errorf("list %s: %w", pattern, err)
	}
	return found, nil
}

func findAny(ctx context.Context, pattern string) ([]Entry, error) {
	if strings.Contains(pattern, "://") {
		return findInStore(ctx, pattern)
	}
	info, err := os.Stat(pattern) // a name may have the signs of a pattern in it
	if err == nil && !info.IsDir() {
		return []Entry{{Name: pattern, Size: info.Size(), Changed: info.ModTime()}}, nil
	}
	w := walk{ctx: ctx, want: strings.Split(filepath.ToSlash(pattern), "/")}
	if err == nil {
		w.want = append(w.want, "**", "*")
	}
	fixed := fixedPart(w.want)
	root := "./"
	if fixed > 0 {
		root = strings.Join(w.want[:fixed], "/") + "/" // the root itself is nothing and a slash
	}
	w.want = w.want[fixed:]
	if err = w.folder(filepath.FromSlash(root), nil); err != nil {
		return nil, err
	}
	return measure(ctx, w.found)
}

// measure finds the sizes and times of files, and drops what is none. It takes several at once, for all workers wait for the plan.
func measure(ctx context.Context, found []Entry) ([]Entry, error) {
	const hands, handful = 8, 256
	var all errgroup.Group
	for some := range slices.Chunk(found, max(handful, len(found)/hands+1)) {
		all.Go(func() error {
			for i := 0; i < len(some) && ctx.Err() == nil; i++ {
				switch info, err := os.Stat(some[i].Name); { // of what a link points to
				case err == nil && info.Mode().IsRegular():
					some[i].Size, some[i].Changed = info.Size(), info.ModTime()
				case err == nil, errors.Is(err, fs.ErrNotExist): // a dangling link, or it has just gone
					some[i].Name = ""
				default:
					return err
				}
			}
			return context.Cause(ctx)
		})
	}
	if err := all.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(found, func(e Entry) bool { return e.Name == "" }), nil
}

// fixedPart is how many elements a pattern begins with that are names of folders.
func fixedPart(want []string) int {
	for i, element := range want {
		if strings.ContainsAny(element, `*?[\`) {
			return i
		}
	}
	return len(want) - 1
}

// walk looks into all folders that can hold what is wanted.
type walk struct {
	ctx   context.Context
	want  []string
	found []Entry
}

func (w *walk) folder(dir string, below []string) error {
	if w.ctx.Err() != nil {
		return context.Cause(w.ctx)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := append(below[:len(below):len(below)], e.Name())
		if e.IsDir() {
			if matches(w.want, name, true) {
				if err := w.folder(filepath.Join(dir, e.Name()), name); err != nil && !errors.Is(err, fs.ErrNotExist) { // else it has just gone
					return err
				}
			}
			continue
		}
		if matches(w.want, name, false) {
			w.found = append(w.found, Entry{Name: filepath.Join(dir, e.Name())})
		}
	}
	return nil
}

// matches reports whether a path is what is wanted, or as a folder can have it below.
func matches(want, name []string, folder bool) bool {
	switch {
	case len(name) == 0 && folder:
		return len(want) > 0
	case len(name) == 0:
		return len(want) == 0 || len(want) == 1 && want[0] == "**"
	case len(want) == 0:
		return false
	case strings.HasPrefix(name[0], ".") && !strings.HasPrefix(want[0], "."):
		return want[0] == "**" && len(want) > 1 && matches(want[1:], name, folder)
	case want[0] == "**":
		return matches(want[1:], name, folder) || matches(want, name[1:], folder)
	}
	ok, _ := path.Match(want[0], name[0])
	return ok && matches(want[1:], name[1:], folder)
}

// splitAddress parts the address of an input into its store and its name there.
func splitAddress(address string) (store, name string) {
	scheme, rest, ok := strings.Cut(address, "://")
	if !ok {
		return "", address
	}
	bucket, name, _ := strings.Cut(rest, "/")
	return scheme + "://" + bucket, name
}

func findInStore(ctx context.Context, pattern string) ([]Entry, error) {
	address, name := splitAddress(pattern)
	store, err := openStore(address)
	if err != nil {
		return nil, sdk.Permanent(err)
	}
	want := strings.Split(name, "/")
	plain := !strings.ContainsAny(name, `*?[\`)
	prefix := name
	if !plain {
		fixed := fixedPart(want)
		prefix = strings.Join(append(want[:fixed:fixed], ""), "/")
		before, _, _ := strings.Cut(want[fixed], "*")
		if !strings.ContainsAny(before, `?[\`) {
			prefix += before
		}
	}
	var found []Entry
	for e, err := range store.List(ctx, prefix) {
		if err != nil {
			return nil, err
		}
		if plain && (e.Name == name || name == "" || strings.HasPrefix(e.Name, strings.TrimSuffix(name, "/")+"/")) ||
			!plain && matches(want, strings.Split(e.Name, "/"), false) {
			if !strings.HasSuffix(e.Name, "/") { // what some programs make to show a folder
				e.Name = address + "/" + e.Name
				found = append(found, e)
			}
		}
	}
	return found, nil
}
