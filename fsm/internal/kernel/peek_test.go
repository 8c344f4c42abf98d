package kernel_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// The harness commits after each entry. A second machine applies the same entries, and commits only
// now and then.
func TestPeek_AgreesWithAViewAndCommitsNothing(t *testing.T) {
	h := fsmtest.NewHarness(t)
	m, err := fsm.Open(vfs.NewMem(), "state", txn.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	ids := make([]record.JobID, 6)
	for i := range ids {
		ids[i] = fsmtest.JobID(fmt.Sprint(i))
	}
	r := rand.New(rand.NewPCG(1, 2))
	held := h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 100, "t")).Grants
	results := 0
	for round := range 400 {
		switch i := r.IntN(len(ids)); r.IntN(8) {
		case 0, 1:
			h.Apply(fsmtest.Submit(fmt.Sprint(i), fsmtest.Chain(t, 1+i%2), `1`))
		case 2:
			h.Apply(fsmtest.Purge(ids[i]))
		case 3:
			h.Apply(fsmtest.Cancel(ids[i]))
		default:
			if len(held) == 0 {
				continue
			}
			h.Apply(fsmtest.Complete(held[0], sized(10+round+r.IntN(2)*2000)))
			held = held[1:]
		}
		held = append(held, h.Last.Grants...)
		if _, err := m.Apply(h.Log); err != nil {
			t.Fatal(err)
		}
		if r.IntN(10) == 0 {
			m.Settle()
		} else if r.IntN(20) == 0 {
			_ = m.DropCaches()
		}
		committed := m.CommittedBytes()
		all, err := m.Peek(ids, 1<<20)
		if err != nil || m.CommittedBytes() != committed {
			t.Fatalf("round %d: %v, and %d bytes were committed", round, err, m.CommittedBytes()-committed)
		}
		for i, got := range all {
			namespace, state, _ := h.M.JobHead(ids[i])
			if got.Job != ids[i] || got.Namespace != namespace || got.State != state {
				t.Fatalf("round %d: job %d is %s in %q, want %s in %q", round, i, got.State, got.Namespace, state, namespace)
			}
			if doc, ok := got.Result(); ok {
				if results++; string(doc) != h.Result(ids[i]) {
					t.Fatalf("round %d: job %d has a result of %d bytes, want %d", round, i, len(doc), len(h.Result(ids[i])))
				}
			}
		}
		few, _ := m.Peek(ids, 1)
		included := 0
		for _, f := range few {
			if _, ok := f.Result(); ok {
				included++
			}
		}
		if included > 1 {
			t.Fatalf("round %d: %d results for a limit of one byte", round, included)
		}
	}
	if results < 100 {
		t.Errorf("only %d results were compared", results)
	}
}
