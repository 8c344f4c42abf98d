package store

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestBufferedTable_WritesBeforeItSyncsOrCloses(t *testing.T) {
	for name, finish := range map[string]func(vfs.File) error{
		"Sync":     vfs.File.Sync,
		"SyncData": vfs.File.SyncData,
		"Close":    vfs.File.Close,
		"SyncTo": func(f vfs.File) error {
			_, err := f.SyncTo(4096)
			return err
		},
	} {
		fs := vfs.NewMem()
		wantSize := func(want int64) {
			t.Helper()
			if info, err := fs.Stat("1.sst"); err != nil || info.Size() != want {
				t.Errorf("%s: the file is %v, %v; want %d bytes", name, info, err, want)
			}
		}
		f, err := (&pacer{FS: fs}).Create("1.sst", vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write(make([]byte, 4096)); err != nil {
			t.Fatal(err)
		}
		wantSize(0)
		if err := finish(f); err != nil {
			t.Fatal(err)
		}
		wantSize(4096)
	}
}
