package cluster

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func snapshotOfNewCluster(t *testing.T) []byte {
	m, err := fsm.Open(vfs.NewMem(), "state", fsm.Options{Logger: testLogger()})
	if err != nil {
		t.Fatal(err)
	}
	var snapshot bytes.Buffer
	entry, encodeErr := fsm.EncodeEntry(0, fsm.FoundCluster([16]byte{1}, fsm.Version))
	_, applyErr := m.Apply([]fsm.LogEntry{{Index: 1, Term: 1, Data: entry}})
	_, writeErr := m.WriteBackup(&snapshot)
	if err := errors.Join(encodeErr, applyErr, writeErr, m.Close()); err != nil {
		t.Fatal(err)
	}
	return snapshot.Bytes()
}

func mustResume(t testing.TB, dir string) {
	t.Helper()
	confirm := func(*apiv1.ResumeClusterResponse) error { return nil }
	if err := ResumeStopped(t.Context(), dir, testLogger(), confirm); err != nil {
		t.Fatal(err)
	}
}

func TestRefound_IsFinishedOrVisiblyUnfinished(t *testing.T) {
	snapshot := snapshotOfNewCluster(t)
	start := func(dir string) error {
		lock, err := (&Config{FS: vfs.Default, DataDir: dir}).lockDataDir()
		if err != nil {
			return err
		}
		return lock.Close()
	}
	for last, peers := range map[string][]Peer{".": nil, "n2": {{"n1", "a:1", "a:2"}, {"n2", "b:1", "b:2"}}} {
		restore := func(dir string, advance func(*fsm.Machine) (time.Time, error)) error {
			to := Restore{NodeID: "n1", DataDir: dir, Peers: peers, Logger: testLogger(), Advance: advance}
			_, err := to.Run(bytes.NewReader(snapshot))
			return err
		}
		failed, killed := t.TempDir(), t.TempDir()
		if err := os.Mkdir(filepath.Join(failed, "lost+found"), 0o700); err != nil {
			t.Fatal(err)
		}
		interrupted := errors.New("interrupted")
		err := restore(failed, func(*fsm.Machine) (time.Time, error) {
			if err := restore(failed, nil); !errors.Is(err, ErrInUse) {
				t.Errorf("a second restore at the same time: %v", err)
			}
			if err := os.CopyFS(killed, os.DirFS(failed)); err != nil {
				t.Error(err)
			}
			return time.Time{}, interrupted
		})
		if !errors.Is(err, interrupted) {
			t.Fatal(err)
		}
		for _, dir := range []string{failed, killed} {
			member := filepath.Join(dir, last)
			if err := start(member); !errors.Is(err, datadir.ErrUnfinished) || !errors.Is(err, ErrMisfit) {
				t.Errorf("a start from an unfinished restore: %v", err)
			}
			_, err := SnapshotOfDisk(t.Context(), member, t.TempDir(), testLogger(), io.Discard)
			if !errors.Is(err, datadir.ErrUnfinished) {
				t.Errorf("a backup of an unfinished restore: %v", err)
			}
			history := filepath.Join(member, historyFile)
			if os.WriteFile(history, nil, 0o600) != nil || restore(dir, nil) == nil {
				t.Error("a directory in which a node has run was replaced")
			}
			if err := errors.Join(os.Remove(history), restore(dir, nil)); err != nil {
				t.Errorf("repeating it: %v", err)
			}
			if restore(dir, nil) == nil {
				t.Error("a finished restore was replaced")
			}
			if err := start(member); err != nil {
				t.Errorf("a start from a finished restore: %v", err)
			}
		}
	}
}
