package featuretest

import (
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// wantSameAfterAnyRestart replays the log once for each entry, on a replica that loses its memory
// before that entry. After every entry, its state must be that of a replica that kept running.
func wantSameAfterAnyRestart(t *testing.T, h *fsmtest.Harness) {
	t.Helper()
	want := statesOfReplay(t, h, 0)
	for restart := 1; restart < len(h.Log); restart++ {
		for i, got := range statesOfReplay(t, h, restart) {
			if diff := cmp.Diff(want[i], got); diff != "" {
				t.Errorf("a restart after entry %d changes the state after entry %d:\n%s", restart, i+1, diff)
			}
		}
	}
}

func statesOfReplay(t *testing.T, h *fsmtest.Harness, restart int) (states []string) {
	t.Helper()
	m := h.Open(vfs.NewMem(), "replay")
	defer m.Close()
	m.Opts.CheckInvariants = false
	m.Opts.Logger = slog.New(slog.DiscardHandler)
	m.Opts.OnIncident = func(txn.Incident) {} // without a handler, a repair would fail the test
	for i := range h.Log {
		if i == restart {
			if err := m.DropCaches(); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := m.Apply(h.Log[i : i+1]); err != nil {
			t.Fatal(err)
		}
		hash, err := m.Hash()
		if err != nil {
			t.Fatal(err)
		}
		states = append(states, m.Dump()+hash)
	}
	if diff := cmp.Diff(h.M.Dump(), m.Dump()); diff != "" {
		t.Errorf("the replay ends in another state than the original:\n%s", diff)
	}
	return states
}
