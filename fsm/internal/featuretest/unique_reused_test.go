package featuretest

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// A key that outlives its job must not return an unrelated job that has reused the ID.
func TestReusedID_IsNotTheJobOfAnOlderKey(t *testing.T) {
	for name, c := range map[string]struct {
		with func(*fsmpb.Command) *fsmpb.Command
		code refusal.Code
	}{
		"idempotency key": {func(c *fsmpb.Command) *fsmpb.Command { c.GetSubmitJob().Key = "k"; return c }, refusal.CodeConflict},
		"throttle": {func(c *fsmpb.Command) *fsmpb.Command {
			return fsmtest.Unique(c, &fsmpb.Unique{Mode: fsmpb.Unique_THROTTLE, Key: "k", PeriodMs: 60_000})
		}, refusal.CodeExists},
	} {
		t.Run(name, func(t *testing.T) {
			h := fsmtest.NewHarness(t)
			h.Apply(kernel.FinishUpgrade(meta.Version))
			submit := func(job string) *fsmpb.Command { return c.with(fsmtest.Submit(job, fsmtest.Chain(t, 1), `1`)) }
			h.Created(submit("x"))
			h.Existing(submit("while it runs"), "x")
			h.Accepted(h.Apply(fsmtest.Cancel(fsmtest.JobID("x")), fsmtest.Purge(fsmtest.JobID("x"))))
			h.Existing(submit("after the purge"), "x")
			h.Now++
			h.Created(fsmtest.Submit("x", fsmtest.Chain(t, 2), `2`))
			h.Refused(submit("after the reuse"), c.code)
		})
	}
}
