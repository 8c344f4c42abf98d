//go:build full

package cluster

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/fsm"
)

// damagedDir is a copy of a stopped node's data directory.
type damagedDir struct {
	t    *testing.T
	path string
}

func (d damagedDir) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d damagedDir) find(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(d.path, pattern))
	d.must(err)
	return paths
}

func (d damagedDir) remove(pattern string) {
	for _, path := range d.find(pattern) {
		d.must(os.RemoveAll(path))
	}
}

func (d damagedDir) copy(from, to string) {
	d.remove(to)
	d.must(os.CopyFS(filepath.Join(d.path, to), os.DirFS(filepath.Join(d.path, from))))
}

// flip changes a bit at an offset of each matching file.
func (d damagedDir) flip(pattern string, at int) {
	for _, path := range d.find(pattern) {
		content, err := os.ReadFile(path)
		d.must(err)
		content[at] ^= 1
		d.must(os.WriteFile(path, content, 0o600))
	}
}

// damageEntry changes the log entry that submitted a job.
func (d damagedDir) damageEntry(job fsm.JobID) {
	for _, path := range append(d.find("raft/log/*.wal"), d.find("raft/log.db")...) {
		content, err := os.ReadFile(path)
		d.must(err)
		d.must(os.WriteFile(path, bytes.ReplaceAll(content, job[:], make([]byte, len(job))), 0o600))
	}
}

// compact removes the entries before an index from the log.
func (d damagedDir) compact(before uint64) {
	stores, err := WALLogs(filepath.Join(d.path, "raft"))
	d.must(err)
	var kept []*raft.Log
	for index := before; ; index++ {
		entry := new(raft.Log)
		if stores.Log.GetLog(index, entry) != nil {
			break
		}
		kept = append(kept, entry)
	}
	// A WAL would show the head of its only segment again after a restart.
	d.must(errors.Join(stores.Log.DeleteRange(1, before+uint64(len(kept))), stores.Log.StoreLogs(kept), stores.Close()))
}

// savedJobs backs up the directory, and counts the jobs that a restore has.
func (d damagedDir) savedJobs(jobs []fsm.JobID) (count int, err error) {
	var snapshot bytes.Buffer
	_, err = SnapshotOfDisk(d.t.Context(), d.path, d.t.TempDir(), testLogger(), &snapshot)
	if snapshot.Len() == 0 {
		return 0, err
	}
	m, _, restoreErr := fsm.Restore(vfs.NewMem(), "state", &snapshot, fsm.Options{Logger: testLogger()})
	d.must(restoreErr)
	defer m.Close()
	d.must(m.Check())
	view := m.View()
	defer view.Close()
	for _, job := range jobs {
		if _, err := view.Job(job); err == nil {
			count++
		}
	}
	return count, err
}

// tenJobs fills the directory with ten jobs, and keeps the state after five of them in older/.
func (d damagedDir) tenJobs(logs func(string) (LogStores, error)) (jobs []fsm.JobID, lastIndex uint64) {
	synctest.Test(d.t, func(t *testing.T) {
		w := newWorld(t)
		for run := range 2 {
			w.start("n1", func(c *Config) {
				c.DataDir = d.path
				c.FS = vfs.Default
				c.OpenLogs = logs
			})
			for range 5 {
				job, index := w.submit(w.leader("n1"))
				jobs = append(jobs, job)
				lastIndex = index
			}
			d.must(w.stop("n1"))
			if run == 0 {
				d.copy("state", "older")
			}
		}
	})
	return jobs, lastIndex
}

func TestDamage_AStartDeletesNothingAndABackupSavesWhatIsIntact(t *testing.T) {
	var jobs []fsm.JobID
	tests := []struct {
		name       string
		wholeLog   bool
		damage     func(d damagedDir)
		mayOpen    bool // the damage is harmless, or is found only by a later read
		saved      int
		incomplete bool
	}{
		{name: "nothing", damage: func(damagedDir) {}, mayOpen: true, saved: 10},
		{name: "an applied entry", wholeLog: true, mayOpen: true, saved: 10,
			damage: func(d damagedDir) { d.damageEntry(jobs[2]) }},
		{name: "an entry after the state", wholeLog: true, mayOpen: true, saved: 7, incomplete: true,
			damage: func(d damagedDir) {
				d.copy("older", "state")
				d.damageEntry(jobs[7])
			}},
		{name: "a gap", damage: func(d damagedDir) { d.copy("older", "state") }, saved: 5, incomplete: true},
		{name: "no log", damage: func(d damagedDir) { d.remove("raft/log*") }, saved: 10, incomplete: true},
		{name: "no log or votes", damage: func(d damagedDir) { d.remove("raft") }, saved: 10, incomplete: true},
		{name: "no votes", damage: func(d damagedDir) { d.remove("raft/stable.db") }, saved: 10},
		{name: "no identity", damage: func(d damagedDir) { d.remove("node.json") }, saved: 10},
		{name: "the identity", damage: func(d damagedDir) { d.flip("node.json", 40) }, saved: 10},
		{name: "no manifest marker", damage: func(d damagedDir) { d.remove("state/*/marker.manifest*") }, saved: 10},
		{name: "no markers", damage: func(d damagedDir) { d.remove("state/*/marker*") }, saved: 10},
		{name: "the options", saved: 10, damage: func(d damagedDir) {
			for _, path := range d.find("state/*/OPTIONS-*") {
				d.must(os.WriteFile(path, []byte("junk\n"), 0o600))
			}
		}},
		{name: "CURRENT", damage: func(d damagedDir) { d.flip("state/CURRENT", 7) }, saved: 10},
		{name: "no CURRENT", mayOpen: true, saved: 10, damage: func(d damagedDir) {
			d.copy("state/000001", "state/000002")
			d.remove("state/000001")
			d.remove("state/CURRENT")
		}},
		{name: "no CURRENT and two states", saved: 10, damage: func(d damagedDir) {
			d.copy("state/000001", "state/000002")
			d.copy("older/000001", "state/000001")
			d.remove("state/CURRENT")
		}},
		{name: "an older CURRENT", saved: 10, damage: func(d damagedDir) {
			d.copy("state/000001", "state/000002")
			d.remove("state/000001")
		}},
		{name: "the manifest", damage: func(d damagedDir) { d.flip("state/*/MANIFEST*", 10) }},
		{name: "the end of the manifest", saved: 5, incomplete: true, damage: func(d damagedDir) {
			path := slices.Max(d.find("state/*/MANIFEST*"))
			info, err := os.Stat(path)
			d.must(err)
			d.must(os.Truncate(path, info.Size()-1))
		}},
		{name: "tables", damage: func(d damagedDir) { d.flip("state/*/*.sst", 10) }},
		{name: "tables that the log can rebuild", wholeLog: true, saved: 10,
			damage: func(d damagedDir) { d.flip("state/*/*.sst", 10) }},
	}
	for store, logs := range map[string]func(string) (LogStores, error){"wal": WALLogs, "bolt": BoltLogs} {
		intact := damagedDir{t, t.TempDir()}
		var lastIndex uint64
		jobs, lastIndex = intact.tenJobs(logs)
		for _, test := range tests {
			t.Run(store+"/"+test.name, func(t *testing.T) {
				d := damagedDir{t, t.TempDir()}
				d.must(os.CopyFS(d.path, os.DirFS(intact.path)))
				if !test.wholeLog {
					d.compact(lastIndex)
				}
				test.damage(d)
				tables := d.find("state/*/*.sst")
				err := openAndClose(d.path, testLogger())
				advised := isCorruption(err) && strings.Contains(err.Error(), "fanfold backup --data")
				if !advised && (err != nil || !test.mayOpen) {
					t.Errorf("Open returned %v", err)
				}
				if left := d.find("state/*/*.sst"); !slices.Equal(left, tables) {
					t.Errorf("the tables were %q, and are %q", tables, left)
				}
				saved, err := d.savedJobs(jobs)
				if saved != test.saved || errors.Is(err, ErrIncomplete) != test.incomplete ||
					isCorruption(err) != (saved == 0) || (err != nil && saved > 0 && !test.incomplete) {
					t.Errorf("the backup has %d jobs, want %d; error: %v", saved, test.saved, err)
				}
			})
		}
		runtime.GC() // Pebble's pools must not reach the next bubble
		runtime.GC()
	}
}

func isCorruption(err error) bool {
	exit, ok := errors.AsType[*ExitError](err)
	return ok && exit.Code == ExitCorruption
}
