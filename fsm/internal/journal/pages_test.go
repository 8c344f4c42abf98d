package journal_test

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

func TestWrite_AnUpgradeLiftsTheLimitOnCompensations(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version10), fsmtest.OpenWorker("w", 1, "f"))
	a := &attempt{Grant: h.Apply(fsmtest.Submit("a", single(t, "f", true), "1")).Grants[0]}
	register := func() *refusal.Refusal {
		c := new(fsmpb.WriteJournal)
		for n := range uint64(job.MaxWriteRecords) {
			c.Records = append(c.Records, &fsmpb.JournalRecord{
				Kind: uint32(job.EntryCompensation), Name: "refund", Occurrence: a.count + n + 1,
				Value: fsmtest.Inline("1"), Graph: dag.Encode(single(t, "t", false)),
			})
		}
		r := h.Apply(a.write(c)).Answers[0].Refusal
		if r == nil {
			a.count += job.MaxWriteRecords
			a.sequence++
		}
		return r
	}
	for a.count <= job.MaxUndoable && register() == nil {
	}
	if a.count != job.MaxUndoable {
		t.Fatalf("version 10 has accepted %d compensations, want %d", a.count, job.MaxUndoable)
	}
	h.Apply(kernel.FinishUpgrade(meta.Version))
	if r := register(); r != nil {
		t.Errorf("after the upgrade, the same write gets %v, want no refusal", r)
	}
}
