//go:build unix

package data_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/fanfold/fanfold/sdk/data"
)

func wantMode(t *testing.T, path string, want fs.FileMode) {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if got := info.Mode().Perm(); got != want {
		t.Errorf("%s: got mode %o, want %o", path, got, want)
	}
}

func TestAddress_TheDefaultStoreIsPrivate(t *testing.T) {
	t.Setenv(data.AddressVariable, "")
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", "")
	for range 2 { // the second time, it has the mode that release 0.9 gave it
		dir, err := data.Address()
		if err != nil {
			t.Fatal(err)
		}
		wantMode(t, dir, 0o700)
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOpen_ANamedStoreFollowsTheUmask(t *testing.T) {
	dir := t.TempDir()
	defer syscall.Umask(syscall.Umask(0o007))
	store, err := data.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	w, err := store.Create(t.Context(), "job/part")
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Commit(false); err != nil {
		t.Fatal(err)
	}
	wantMode(t, filepath.Join(dir, "job"), 0o770)
	wantMode(t, filepath.Join(dir, "job", "part"), 0o660)
}
