package kernel_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Hashing a state can take minutes, and more requests can arrive meanwhile or be replayed from the
// log. Apply must wait for none of them, and only the latest eight are kept.
func TestHash_ApplyWaitsForNone(t *testing.T) {
	const asked, kept = 20, 8
	h := fsmtest.NewHarness(t)
	var background []func()
	late := map[uint64]string{}
	m, err := fsm.Open(vfs.NewMem(), "late", txn.Options{
		Background: func(f func()) { background = append(background, f) },
		OnHash:     func(r txn.HashResult) { late[r.Index] = r.Hash },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	for i := range asked {
		h.Apply(fsmtest.Submit(string(rune('a'+i)), fsmtest.Chain(t, 1), "1"))
		h.Apply(fsmtest.HashNow())
	}
	if _, err := m.Apply(h.Log); err != nil {
		t.Fatal(err)
	}
	if len(background) != 1 {
		t.Fatalf("%d hash at a time", len(background))
	}
	background[0]()
	if len(late) != kept {
		t.Errorf("%d hashes of %d were kept", len(late), asked)
	}
	for index := h.Index; index > h.Index-2*kept; index -= 2 { // every second entry requests a hash
		if late[index] == "" || late[index] != h.Hash[index] {
			t.Errorf("at index %d the hash is %q, and was %q when it was taken at once", index, late[index], h.Hash[index])
		}
	}
	if _, err := m.Apply([]txn.LogEntry{{Index: h.Index + 1, Term: 1,
		Data: h.Log[len(h.Log)-1].Data}}); err != nil || len(background) != 2 {
		t.Errorf("afterwards nobody hashes: %v", err)
	}
	// Run the last hash too, because Close waits for its snapshot to be released.
	background[1]()
}

func hashRange(from []byte, maxBytes uint64) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_HashState{HashState: &fsmpb.HashState{From: from, MaxBytes: maxBytes}}}
}

// rangeHashes submits 40 jobs, calls damage, and returns the hashes of all ranges of the state.
func rangeHashes(t *testing.T, damage func(*fsmtest.Harness)) (hashes []string) {
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false
	for i := range 40 {
		h.Apply(fsmtest.Submit(fmt.Sprint(i), fsmtest.Chain(t, 1), "1"))
	}
	h.M.Settle()
	if err := h.M.Check(); err != nil {
		t.Fatal(err)
	}
	damage(h)
	var from []byte
	h.M.Opts.OnRangeHash = func(r txn.HashResult, next []byte) { hashes, from = append(hashes, r.Hash), next }
	for h.Apply(hashRange(nil, 1000)); from != nil; {
		h.Apply(hashRange(from, 1000))
	}
	return hashes
}

func TestHashRange_OnePassCoversEveryKey(t *testing.T) {
	intact := rangeHashes(t, func(*fsmtest.Harness) {})
	if len(intact) < 10 {
		t.Fatalf("%d ranges, want at least 10 of 1,000 bytes", len(intact))
	}
	var keys [][]byte
	rangeHashes(t, func(h *fsmtest.Harness) {
		h.M.Disk.Scan([]byte{record.TagJob}, nil, func(k, v []byte) bool {
			if len(v) > 0 {
				keys = append(keys, bytes.Clone(k))
			}
			return true
		})
	})
	for _, key := range keys {
		damaged := rangeHashes(t, func(h *fsmtest.Harness) {
			value := h.M.Disk.Get(key)
			value[len(value)-1] ^= 1
			if err := h.M.SetRaw(key, value); err != nil {
				t.Fatal(err)
			}
		})
		differ := 0
		for i := range intact {
			if damaged[i] != intact[i] {
				differ++
			}
		}
		if differ != 1 {
			t.Errorf("a flipped bit under key %x changes %d ranges, want 1", key, differ)
		}
	}
}

// A replica that was restored from a backup, or replays a log, has another Raft configuration.
func TestHashRange_IgnoresRaftConfiguration(t *testing.T) {
	without := rangeHashes(t, func(*fsmtest.Harness) {})
	with := rangeHashes(t, func(h *fsmtest.Harness) {
		if err := h.M.SetConfiguration(1, 1, make([]byte, 900)); err != nil {
			t.Fatal(err)
		}
	})
	if fmt.Sprint(with) != fmt.Sprint(without) {
		t.Error("the configuration changes the hashes")
	}
}

func TestHashRange_WholeStateTakesPrecedence(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.M.Opts.OnRangeHash = func(r txn.HashResult, _ []byte) { t.Errorf("a range was hashed at index %d", r.Index) }
	for _, cmds := range [][]*fsmpb.Command{{hashRange(nil, 1), fsmtest.HashNow()}, {fsmtest.HashNow(), hashRange(nil, 1)}} {
		h.Apply(cmds...)
		if want, err := h.M.Hash(); err != nil || h.Hash[h.Index] != want {
			t.Errorf("hash at index %d is %q, want %q (%v)", h.Index, h.Hash[h.Index], want, err)
		}
	}
}

// Nodes of different releases compare range hashes during a rolling upgrade, so the format is
// fixed.
func TestHashRange_Golden(t *testing.T) {
	hashes := rangeHashes(t, func(*fsmtest.Harness) {})
	if got, want := fmt.Sprint(len(hashes), " ", hashes[3]),
		"12 4479f8bf28a08fff5d6b7f5abbb7e4c96b2bb2cdc365ffa6ffd150d26d0c0a92"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
