package cluster

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/diskwatchdog"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
)

// userFiles maps the paths of a user's files below a directory to their content.
type userFiles map[string]string

func filesNamed(names ...string) userFiles {
	files := userFiles{}
	for _, name := range names {
		files[name] = "the user's " + name
	}
	return files
}

func (files userFiles) plant(t *testing.T, disk vfs.FS, dir string) {
	t.Helper()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := disk.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		f, err := disk.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write([]byte(content)); errors.Join(err, f.Close()) != nil {
			t.Fatalf("cannot write %s: %v", path, err)
		}
	}
}

func (files userFiles) check(t *testing.T, disk vfs.FS, dir string) {
	t.Helper()
	for name, want := range files {
		if got, err := atomicfile.ReadFile(disk, filepath.Join(dir, name)); err != nil || string(got) != want {
			t.Errorf("%s has %q (%v), want %q", name, got, err, want)
		}
	}
}

// openAndClose opens a node in a real directory.
func openAndClose(dir string, logger *slog.Logger) error {
	n, err := Open(Config{
		NodeID: "n1", DataDir: dir, APIAddress: "127.0.0.1:0", RaftAddress: "127.0.0.1:0", Logger: logger,
	})
	if err != nil {
		return err
	}
	return n.Close()
}

func pathsBelow(t *testing.T, dir string) (paths []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, _ fs.DirEntry, err error) error {
		paths = append(paths, path)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

func symlink(t *testing.T, target, link string) {
	t.Helper()
	if err := os.Symlink(target, link); err != nil {
		t.Skipf("no symbolic links: %v", err)
	}
}

func TestOpen_LeavesOtherFilesAlone(t *testing.T) {
	dir, disk := t.TempDir(), t.TempDir()
	symlink(t, disk, filepath.Join(dir, "state"))
	files := filesNamed(
		"main.go", "notes.tmp", "lost+found/1", "history/history.go", "ballast/ballast.go",
		"raft/raft.go", "raft/log/log.go", "raft/snapshots/1/state.bin",
		"state/state.go", "state/photos/a.jpg", "state/CURRENT.bak", "state/202401/20240101.log",
		"state/000001/report.csv", "state/000001/000004.log", "state/000003", "state/000004/LOCK/a",
	)
	files.plant(t, vfs.Default, dir)
	if err := openAndClose(dir, testLogger()); err != nil {
		t.Fatal(err)
	}
	current := filepath.Join(disk, "000002")
	copies := []string{"000002.bak", "000000", "0000001", "261231"}
	leftover := filepath.Join(disk, "000006") // the next free name, after the link below
	for _, name := range append(copies, "000006") {
		if err := os.CopyFS(filepath.Join(disk, name), os.DirFS(current)); err != nil {
			t.Fatal(err)
		}
	}
	symlink(t, "261231", filepath.Join(disk, "000005"))
	later := filesNamed("state/000002/note", "state/000002/1.log", "state/000002/7.sst", "state/000006/note")
	later.plant(t, vfs.Default, dir)
	maps.Copy(files, later)
	whole := pathsBelow(t, filepath.Join(disk, copies[0]))

	var log bytes.Buffer
	if err := openAndClose(dir, slog.New(slog.NewTextHandler(&log, nil))); err != nil {
		t.Fatal(err)
	}
	files.check(t, vfs.Default, dir)
	for _, name := range append(copies, "000005") {
		if diff := cmp.Diff(whole, pathsBelow(t, filepath.Join(disk, name))); diff != "" {
			t.Errorf("the copy %s (-want +got):\n%s", name, diff)
		}
	}
	if left := pathsBelow(t, leftover); !slices.Equal(left, []string{".", "note"}) {
		t.Errorf("the unfinished state has %q, want only the user's note", left)
	}
	if !strings.Contains(log.String(), filepath.Join(dir, "state", "000006")) {
		t.Errorf("the log does not name the deleted state:\n%s", &log)
	}
}

func TestOpen_RefusesToOverwriteAnotherFile(t *testing.T) {
	type test struct {
		files userFiles
		named string
	}
	tests := []test{
		{files: userFiles{"node.json": `{"name": "my node"}`}, named: "node.json"},
		{files: userFiles{"node.json": `{"node": "n1"}`}, named: "node.json"},
		{files: userFiles{"state/CURRENT": "202401 5\n"}, named: "state/CURRENT"},
		{files: filesNamed("state/CURRENT/a"), named: "state/CURRENT"},
		{files: filesNamed("state/000002/marker.format-version.000001.019"), named: "state/000002"},
	}
	for _, name := range []string{
		"LOCK", "node.json", "node.json.tmp", "history", "history.tmp", "ballast", "amended.json", "amended.json.tmp",
		"state", "state/CURRENT", "state/CURRENT.tmp", "raft", "raft/stable.db", "raft/stable.db.tmp", "raft/log.db",
		"raft/log.db.tmp", "raft/log", "raft/log/synced", "raft/log/0000000000000001.wal",
	} {
		tests = append(tests, test{files: filesNamed(name), named: name})
	}
	refused := func(t *testing.T, dir, named string) {
		t.Helper()
		before := pathsBelow(t, dir)
		err := openAndClose(dir, testLogger())
		if !errors.Is(err, ErrMisfit) || !strings.Contains(err.Error(), filepath.Join(dir, named)+" ") {
			t.Errorf("error %v, want a refusal that names %s", err, named)
		}
		if diff := cmp.Diff(before, pathsBelow(t, dir)); diff != "" {
			t.Errorf("the directory changed (-before +after):\n%s", diff)
		}
	}
	for _, test := range tests {
		t.Run(test.named, func(t *testing.T) {
			dir := t.TempDir()
			test.files.plant(t, vfs.Default, dir)
			refused(t, dir, test.named)
			test.files.check(t, vfs.Default, dir)
		})
	}
	t.Run("a link to a directory", func(t *testing.T) {
		dir := t.TempDir()
		symlink(t, t.TempDir(), filepath.Join(dir, historyFile))
		refused(t, dir, historyFile)
	})
	t.Run("the votes of another program", func(t *testing.T) {
		dir := t.TempDir()
		filesNamed("raft/peers.info").plant(t, vfs.Default, dir)
		votes, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft", logstore.StableFile))
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(votes.SetUint64([]byte(logstore.TermKey), 7), votes.Close()); err != nil {
			t.Fatal(err)
		}
		refused(t, dir, "raft/stable.db")
	})
	t.Run("the log of another node", func(t *testing.T) {
		dir, shared := t.TempDir(), t.TempDir()
		theirs, err := WALLogs(shared)
		if err != nil {
			t.Fatal(err)
		}
		votes := &logstore.ChecksumStable{StableStore: theirs.Stable}
		if err := errors.Join(votes.SetUint64([]byte(logstore.TermKey), 7), theirs.Close()); err != nil {
			t.Fatal(err)
		}
		symlink(t, shared, filepath.Join(dir, "raft"))
		refused(t, dir, "raft/stable.db")
	})
}

func TestOpen_AcceptsANodesOwnFilesWithoutItsIdentity(t *testing.T) {
	charts, err := metrichistory.New().Encode()
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name  string
		logs  func(string) (LogStores, error)
		files userFiles
	}{
		{name: "an unfinished bolt file", files: userFiles{"LOCK": "", "raft/stable.db.tmp": "\x00\x00"}},
		{name: "an empty WAL", logs: WALLogs, files: userFiles{"state/CURRENT.tmp": "000001 0 3"}},
		{name: "an empty bolt log", logs: BoltLogs, files: userFiles{"node.json.tmp": "{\"form\x00\x00"}},
		{name: "emptied by hand", files: userFiles{"history": string(charts), "ballast": "x"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			test.files.plant(t, vfs.Default, dir)
			if test.logs != nil {
				logs, err := test.logs(filepath.Join(dir, "raft"))
				if err != nil {
					t.Fatal(err)
				}
				if err := logs.Close(); err != nil {
					t.Fatal(err)
				}
			}
			if err := openAndClose(dir, testLogger()); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestOpen_AcceptsWhatACrashInTheFirstStartLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewCrashableMem()
		filesNamed("state/000001/report.csv").plant(t, disk, "/data")
		recording := &crashingFS{FS: disk, disk: disk}
		n, err := newWorld(t).open("n1", func(c *Config) { c.FS = recording })
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		n.Node = nil
		if len(recording.crashes) < 10 {
			t.Fatalf("only %d crashes", len(recording.crashes))
		}
		for i, crashed := range recording.crashes {
			cfg := Config{DataDir: "/data", FS: crashed}
			_, err := cfg.lockDataDir()
			if err == nil {
				_, err = datadir.OpenStateDir(crashed, cfg.stateDir())
			}
			if err != nil {
				t.Errorf("crash %d of %d: %v", i, len(recording.crashes), err)
			}
		}
	})
}

func TestInstall_LeavesOtherFilesAlone(t *testing.T) {
	source := openMachine(t, vfs.NewMem(), "source", 30)
	var snapshot bytes.Buffer
	w, err := source.WriteSnapshot(&snapshot)
	if err := errors.Join(err, source.Close()); err != nil {
		t.Fatal(err)
	}
	disk := vfs.NewMem()
	r := openTestReplica(t, disk)
	files := filesNamed("000001/note", "000002/report.csv", "000003")
	files.plant(t, disk, "state")
	if err := install(r, strings.NewReader("not a snapshot"), w.Index, w.Term); err == nil {
		t.Error("a damaged snapshot was installed")
	}
	if err := errors.Join(install(r, &snapshot, w.Index, w.Term), r.Close()); err != nil {
		t.Fatal(err)
	}
	files.check(t, disk, "state")
	if left, err := disk.List("state/000001"); err != nil || len(left) != 1 {
		t.Errorf("the replaced state has %q (%v), want only the user's note", left, err)
	}
	if current, err := r.Current(); err != nil || current.Number != 4 {
		t.Errorf("the current state is %+v (%v), want number 4", current, err)
	}
}

func TestRemoveLeftovers_DeletesWhatACrashLeaves(t *testing.T) {
	disk := vfs.NewMem()
	dir, err := datadir.OpenStateDir(disk, "state")
	if err != nil {
		t.Fatal(err)
	}
	if err := dir.SetCurrent(datadir.Current{Number: 3}); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"000002", "000003", "000004"} {
		if err := openMachine(t, disk, dir.Join(name), 1).Close(); err != nil {
			t.Fatal(err)
		}
	}
	filesNamed("000001/000012.sst", "000004/received/000000.sst", "CURRENT.tmp").plant(t, disk, "state")
	if err := dir.RemoveLeftovers(testLogger()); err != nil {
		t.Fatal(err)
	}
	left, err := disk.List("state")
	slices.Sort(left)
	if err != nil || !slices.Equal(left, []string{"000003", "CURRENT"}) {
		t.Errorf("the directory has %q (%v)", left, err)
	}
}

func TestBallast_DoesNotFollowALink(t *testing.T) {
	dir := t.TempDir()
	files := filesNamed("video.mp4")
	files.plant(t, vfs.Default, dir)
	symlink(t, "video.mp4", filepath.Join(dir, diskwatchdog.BallastFile))
	if err := diskwatchdog.GrowBallast(dir, 4096, 4096); err == nil {
		t.Error("the ballast grew")
	}
	if size, err := diskwatchdog.RemoveBallast(vfs.Default, dir); size != 0 || err != nil {
		t.Errorf("deleted %d bytes (%v)", size, err)
	}
	files.check(t, vfs.Default, dir)
}

func TestSnapshotOfDisk_DoesNotTruncateAnotherLockFile(t *testing.T) {
	dir := t.TempDir()
	files := filesNamed(datadir.LockFile)
	files.plant(t, vfs.Default, dir)
	if _, err := SnapshotOfDisk(t.Context(), dir, t.TempDir(), testLogger(), io.Discard); err == nil {
		t.Error("a directory without a node was backed up")
	}
	files.check(t, vfs.Default, dir)
}

// onRead calls a function when it is read, and has no content.
type onRead func()

func (f onRead) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestRefound_RemovesOnlyWhatItCreated(t *testing.T) {
	for _, peers := range [][]Peer{nil, {{ID: "n1", RaftAddress: "a:1", APIAddress: "a:2"}}} {
		dir := t.TempDir()
		files := filesNamed("notes.txt")
		emptyBackup := onRead(func() { files.plant(t, vfs.Default, dir) })
		restore := Restore{NodeID: "n1", DataDir: dir, Peers: peers, Logger: testLogger()}
		if _, err := restore.Run(emptyBackup); err == nil {
			t.Fatal("a broken backup was restored")
		}
		want := []string{".", "LOCK", "RESTORE-UNFINISHED"}
		for _, p := range peers {
			want = append(want, p.ID, filepath.Join(p.ID, "LOCK"), filepath.Join(p.ID, "RESTORE-UNFINISHED"))
		}
		if left := pathsBelow(t, dir); !slices.Equal(left, append(want, "notes.txt")) {
			t.Errorf("with peers %v, the directory has %q", peers, left)
		}
	}
}
