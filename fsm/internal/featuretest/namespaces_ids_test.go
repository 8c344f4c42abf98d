package featuretest

import (
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/logentry"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Up to version 4 these namespaces share an ID, and keep it after the upgrade.
func TestDelete_NamespacesCreatedByOneEntry(t *testing.T) {
	for _, versions := range [][2]uint32{{meta.Version4, meta.Version4}, {meta.Version4, meta.Version5}, {meta.Version5, meta.Version5}} {
		t.Run(fmt.Sprintf("created at %d, deleted at %d", versions[0], versions[1]), func(t *testing.T) {
			h := fsmtest.NewHarness(t)
			h.Apply(kernel.FinishUpgrade(versions[0]))
			var create, removeRest []*fsmpb.Command
			for i := range 8 {
				name := fmt.Sprint("ns", i)
				create = append(create, setNamespace(name, func(c *fsmpb.SetNamespace) { c.Jobs = number(1) }), submitIn(t, name, name, "q"))
				if i > 0 && i != 5 {
					removeRest = append(removeRest, remove(name))
				}
			}
			h.Accepted(h.Apply(create...))
			h.Apply(kernel.FinishUpgrade(versions[1]))
			for _, deletions := range [][]*fsmpb.Command{{remove("ns5")}, removeRest} {
				for r, n := h.Apply(deletions...), 0; r.NextDueMS != 0; r, n = h.Apply(), n+1 {
					h.Now++
					if n == 100 {
						t.Fatalf("the deletion does not end\n%s", h.M.Dump())
					}
				}
			}
			h.Refused(submitIn(t, "ns0", "over its quota", "q"), refusal.CodeOverBudget)
			for i := 1; i < 8; i++ { // the job, the quota and the deletion are gone
				name := fmt.Sprint("ns", i)
				h.Created(submitIn(t, name, name, "q"))
				h.Created(submitIn(t, name, name+" too", "q"))
			}
			h.Replay(3)
		})
	}
}

// Release 0.2 could leave a deletion without its timer.
func TestDelete_AStuckDeletionResumesWithTheUpgrade(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version4), submitIn(t, "old", "job", "q"))
	h.Apply(remove("old"))
	h.M.Opts.CheckInvariants = false
	timer := record.KeyTimer(h.Now+1, record.TimerDeleteNamespace, record.TaskRef{Shard: h.Index})
	data, err := logentry.EncodeEntry(h.Now, nil)
	if err == nil {
		data, err = logentry.WithoutTimer(data, hex.EncodeToString(timer))
	}
	h.Index++
	if err == nil {
		_, err = h.M.Apply([]txn.LogEntry{{Index: h.Index, Term: 1, Data: data}})
	}
	if err != nil {
		t.Fatal(err)
	}
	if r := h.Apply(); r.NextDueMS != 0 {
		t.Fatalf("the deletion is not stuck: a timer is due at %d", r.NextDueMS)
	}
	h.M.Opts.CheckInvariants = true
	for r := h.Apply(kernel.FinishUpgrade(meta.Version5)); r.NextDueMS != 0; r = h.Apply() {
		h.Now = r.NextDueMS
	}
	h.Created(submitIn(t, "old", "job", "q"))
}
