//go:build unix

package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestWrite_SyncsTheFileBeforeTheRenameAndTheDirectoryAfterIt(t *testing.T) {
	t.Cleanup(func() { syncFile = (*os.File).Sync })
	for _, c := range []struct {
		name                  string
		fileErr, dirErr, want error
		syncs                 string // with the content of the path at each
	}{
		{name: "success", syncs: "file:old dir:new "},
		{name: "the file fails", fileErr: syscall.EIO, want: syscall.EIO, syncs: "file:old "},
		{name: "the directory fails", dirErr: syscall.EIO, want: syscall.EIO, syncs: "file:old dir:new "},
		{name: "directories cannot be synced", dirErr: syscall.EINVAL, syncs: "file:old dir:new "},
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "key")
		if err := os.WriteFile(path, []byte("old"), 0o600); err != nil {
			t.Fatal(err)
		}
		var syncs string
		syncFile = func(f *os.File) error {
			content, _ := os.ReadFile(path)
			if f.Name() == dir {
				syncs += "dir:" + string(content) + " "
				return c.dirErr
			}
			syncs += "file:" + string(content) + " "
			return c.fileErr
		}
		if err := Replace(path, ".new-*", []byte("new"), 0o644); !errors.Is(err, c.want) || syncs != c.syncs {
			t.Errorf("%s: got %v after %q, want %v after %q", c.name, err, syncs, c.want, c.syncs)
		}
		if files, _ := os.ReadDir(dir); len(files) != 1 {
			t.Errorf("%s: the directory contains %v", c.name, files)
		}
	}
}
