package cluster

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/offline"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// fuzzFile writes a small file of the data directory, and reads mutations of it.
func fuzzFile(f *testing.F, name string, write func(vfs.FS) error, read func(*testing.T, vfs.FS, []byte)) {
	fs := vfs.NewMem()
	if err := write(fs); err != nil {
		f.Fatal(err)
	}
	seed, err := atomicfile.ReadFile(fs, name)
	if err != nil {
		f.Fatal(err)
	}
	testrun.FuzzBatch{Seeds: [][]byte{seed}}.Fuzz(f, func(t *testing.T, content []byte) {
		if err := atomicfile.WriteFile(fs, "/", name, bytes.Clone(content)); err != nil {
			t.Fatal(err)
		}
		read(t, fs, content)
	})
}

// node.json must be reported as corrupt or too new, read back unchanged, or have no checksum, as in
// older versions.
func FuzzReadIdentity(f *testing.F) {
	want := datadir.Identity{Format: datadir.IdentityFormat, Node: "n1", Cluster: strings.Repeat("ab", 16), Joining: true, Removed: true}
	want.Sum = want.Checksum()
	fuzzFile(f, datadir.IdentityFile, func(fs vfs.FS) error { return datadir.WriteIdentity(fs, "/", want) }, func(t *testing.T, fs vfs.FS, _ []byte) {
		got, found, err := datadir.ReadIdentity(fs, "/")
		if !errors.Is(err, atomicfile.ErrCorrupt) && !errors.As(err, new(*ExitError)) && (!found || (got != want && got.Sum != 0)) {
			t.Fatalf("%+v, %v", got, err)
		}
	})
}

// CURRENT must be reported as corrupt, read back unchanged, or have no checksum.
func FuzzCurrent(f *testing.F) {
	want := datadir.Current{Number: 12, Installed: 3456}
	fuzzFile(f, datadir.CurrentFile, func(fs vfs.FS) error { return (&datadir.StateDir{FS: fs, Path: "/"}).SetCurrent(want) },
		func(t *testing.T, fs vfs.FS, content []byte) {
			got, err := (&datadir.StateDir{FS: fs, Path: "/"}).Current()
			if !errors.Is(err, atomicfile.ErrCorrupt) && got != want && (got.Number == 0 || len(bytes.Fields(content)) != 2) {
				t.Fatalf("%+v, %v", got, err)
			}
		})
}

// amended.json must be reported as corrupt or too new, or read back unchanged.
func FuzzReadAmendments(f *testing.F) {
	var want *datadir.Overrides
	fuzzFile(f, datadir.OverridesFile, func(fs vfs.FS) (err error) {
		store := raft.NewInmemStore()
		if err := errors.Join(store.StoreLog(&raft.Log{Index: 7, Term: 2, Data: []byte{2, 8, 1}}), offline.OverrideEntry(fs, "/", store, 7, "")); err != nil {
			return err
		}
		want, err = datadir.ReadOverrides(fs, "/")
		return err
	}, func(t *testing.T, fs vfs.FS, _ []byte) {
		got, err := datadir.ReadOverrides(fs, "/")
		if !errors.Is(err, atomicfile.ErrCorrupt) && !errors.As(err, new(*ExitError)) && (err != nil || !reflect.DeepEqual(got.Entries, want.Entries)) {
			t.Fatalf("%+v, %v", got, err)
		}
	})
}
