package engine

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

func TestRequest_NoCommandIsProposedBeforeItsVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		stream := w.connect(1, "a")
		id := newJobID()
		items := &fsmpb.Command{Kind: &fsmpb.Command_CompleteItems{CompleteItems: &fsmpb.CompleteItems{}}}
		pause := &fsmpb.Command{Kind: &fsmpb.Command_PauseJob{PauseJob: &fsmpb.PauseJob{Job: id[:]}}}
		for _, c := range []struct {
			name    string
			gate    uint32
			propose func() error
		}{
			{name: "a call", gate: fsm.VersionManageJobs, propose: func() error {
				_, _, err := w.eng.JobCommand(w.ctx(), pause)
				return err
			}},
			{name: "a report", gate: fsm.RequiredVersion(items), propose: func() error {
				return stream.Report(w.ctx(), []*fsmpb.Command{items}, make([]fsm.Fence, 1))
			}},
			{name: "the disk pause", gate: fsm.VersionDiskPause, propose: func() error {
				return w.eng.SetDiskPause(w.ctx(), true)
			}},
		} {
			for _, version := range []uint32{c.gate - 1, c.gate} {
				if _, err := w.eng.executeUrgent(w.ctx(), fsm.FinishUpgrade(version)); err != nil {
					t.Fatal(err)
				}
				w.quiet()
				before, _ := w.m.Applied()
				err := c.propose()
				w.quiet()
				after, _ := w.m.Applied()
				refusal, ok := errors.AsType[*fsm.Refusal](err)
				rejected := ok && refusal.Code == fsm.CodeConflict
				if early := version < c.gate; rejected != early || (after == before) != early {
					t.Errorf("%s at version %d: %v, and %d entries", c.name, version, err, after-before)
				}
			}
		}
	})
}
