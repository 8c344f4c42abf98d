package store

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestFolder_ShowsAndRemovesWholeFiles(t *testing.T) {
	f := dirStore(t.TempDir())
	for _, name := range []string{"a/d00000", "a/d000001", "a/b/c", "b"} {
		if err := WriteFile(t.Context(), f, name, []byte(name), true); err != nil {
			t.Fatal(err)
		}
	}
	half, err := f.Create(t.Context(), "a/half")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := half.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Read(t.Context(), "a/half", 0, -1); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a file is there before its end: %v", err)
	}
	half.Abort()
	list := func(prefix string) (names []string) {
		for e, err := range f.List(t.Context(), prefix) {
			if err != nil {
				t.Fatal(err)
			}
			names = append(names, e.Name)
		}
		return names
	}
	if diff := cmp.Diff([]string{"a/b/c", "a/d00000", "a/d000001"}, list("a/")); diff != "" {
		t.Error(diff)
	}
	if err := f.Remove(t.Context(), "a/d00000"); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"a/d000001"}, list("a/d")); diff != "" {
		t.Errorf("another file went, whose name begins with the removed one's: %s", diff)
	}
	if err := errors.Join(f.Remove(t.Context(), "a/"), f.Remove(t.Context(), "a/"), f.Remove(t.Context(), "none")); err != nil {
		t.Error(err)
	}
	if diff := cmp.Diff([]string{"b"}, list("")); diff != "" {
		t.Error(diff)
	}
	outside := filepath.Join(string(f), "..")
	for _, bad := range []string{"", "/", "../x", "a/../../x/"} {
		if f.Remove(t.Context(), bad) == nil {
			t.Errorf("%q was removed", bad)
		}
	}
	if _, err := os.Stat(outside); err != nil {
		t.Error(err)
	}
}
