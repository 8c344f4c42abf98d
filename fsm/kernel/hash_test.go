package kernel_test

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// Hashing a state can take minutes, and more requests can arrive meanwhile or be replayed from the
// log. Apply must wait for none of them, and only the latest eight are kept.
func TestHash_ApplyWaitsForNone(t *testing.T) {
	const asked, kept = 20, 8
	h := fsmtest.NewHarness(t)
	var background []func()
	late := map[uint64]string{}
	m, err := fsm.Open(vfs.NewMem(), "late", kernel.Options{
		Background: func(f func()) { background = append(background, f) },
		OnHash:     func(r kernel.HashResult) { late[r.Index] = r.Hash },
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
	if _, err := m.Apply([]kernel.LogEntry{{Index: h.Index + 1, Term: 1, Data: h.Log[len(h.Log)-1].Data}}); err != nil || len(background) != 2 {
		t.Errorf("afterwards nobody hashes: %v", err)
	}
	// Run the last hash too, because Close waits for its snapshot to be released.
	background[1]()
}
