package kernel_test

import (
	"archive/zip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/logentry"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// lastClosedVersion is the newest cluster version that a release has shipped. It and every earlier
// version have an archive.
const lastClosedVersion = meta.Version11

// TestVersion_OldLogsLeadToTheSameState replays logs that the last commit of each cluster version
// applied, and compares the state hashes with those that it computed. The logs come from that
// commit's tests: every command, and random histories. A failure means that this binary gives an
// old entry another effect, so replicas would diverge during an upgrade. Gate the change with
// Tx.Since.
//
// The archive of version 4 also has histories that end with a wrong result (a retry that keeps a
// compensated item, for example): they must stay wrong at that version. A history is cut before the
// first entry that its binary could not finish, or whose outcome depended on a cache.
//
// The files "portability-*" of version 6 have inputs that Go 1.26 and 1.27 treat differently, at
// several cluster versions. All hashes are those of Go 1.26 on amd64.
//
// From version 9, the files "upgraded-*" are scripts with an upgrade added to their first entry. The
// file "cost-*" of version 9 ends with more appends than an entry's budget allows, which pins their
// cost. From version 10, the files "midway-*" begin one version earlier and upgrade in the middle.
// The file "texts-*" pins which errors count as lost responses or as having an email address.
//
// Each file of an archive is a sequence of entries: index, term, length and data, then the length
// of the state hash after the entry (0 if it was not recorded) and the hash. Numbers are varints.
func TestVersion_OldLogsLeadToTheSameState(t *testing.T) {
	if meta.Version > lastClosedVersion+1 {
		t.Errorf("record the archive of version %d, and raise lastClosedVersion", lastClosedVersion+1)
	}
	for version := meta.Version1; version <= lastClosedVersion; version++ {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			replayOld(t, fmt.Sprintf("testdata/logs/version%d.zip", version), testrun.Sized(1, 5))
		})
	}
}

// replayOld replays the given number of fifths of the histories in an archive.
func replayOld(t *testing.T, archive string, fifths int) {
	logs, err := zip.OpenReader(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer logs.Close()
	hashes := 0
	for i, file := range logs.File {
		if i%5 >= fifths {
			continue
		}
		t.Run(file.Name, func(t *testing.T) {
			r, err := file.Open()
			if err != nil {
				t.Fatal(err)
			}
			b, err := io.ReadAll(r)
			if err != nil {
				t.Fatal(err)
			}
			m, err := fsm.Open(vfs.NewMem(), "state", txn.Options{CacheBytes: 32 << 20})
			if err != nil {
				t.Fatal(err)
			}
			defer m.Close()
			number := func() uint64 {
				v, n := binary.Uvarint(b)
				b = b[n:]
				return v
			}
			for len(b) > 0 {
				e := txn.LogEntry{Index: number(), Term: number()}
				n := number()
				e.Data, b = b[:n], b[n:]
				if _, err := m.Apply([]txn.LogEntry{e}); err != nil {
					t.Fatalf("entry %d: %v", e.Index, err)
				}
				if e.Index%7 == 0 { // the outcome must not depend on caches either
					if err := m.DropCaches(); err != nil {
						t.Fatal(err)
					}
				}
				n = number()
				if n == 0 {
					continue
				}
				want := string(b[:n])
				b = b[n:]
				hashes++
				if got, err := m.Hash(); err != nil || got != want {
					t.Fatalf("after entry %d the state has the hash %s (%v), and had %s", e.Index, got, err, want)
				}
			}
		})
	}
	if hashes == 0 {
		t.Error("nothing was compared")
	}
}

func TestFinishUpgrade_TheVersionIsInTheState(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply()
	if v := h.M.Version(); v != meta.Version1 {
		t.Fatalf("a state without a version is at %d", v)
	}
	h.Apply(kernel.FinishUpgrade(meta.Version))
	h.Apply(kernel.FinishUpgrade(meta.Version1)) // a late duplicate must not lower the version
	h.Reopen()
	if v := h.M.Version(); v != meta.Version {
		t.Fatalf("after the upgrade and a restart it is at %d", v)
	}
	h.Replay(1)
}

// A newer version is rejected both in a log entry and in a state that a newer binary wrote.
func TestFinishUpgrade_ANewerVersionStopsTheProgram(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply()
	data, err := logentry.EncodeEntry(h.Now, []*fsmpb.Command{kernel.FinishUpgrade(meta.Version + 1)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.M.Apply([]txn.LogEntry{{Index: h.Index + 1, Term: 1, Data: data}}); !errors.Is(err, record.ErrFormat) {
		t.Errorf("an entry of a later version gives %v", err)
	}
	err = kernel.ReadNewer()
	if !errors.Is(err, record.ErrFormat) {
		t.Errorf("a state of a later version gives %v", err)
	}
}
