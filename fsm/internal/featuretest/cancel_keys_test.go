package featuretest

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// inLine returns the submission of the job whose input, and place in the order of IDs, is n.
func inLine(t *testing.T, n int, options *fsmpb.JobOptions) *fsmpb.Command {
	c := fsmtest.With(fsmtest.Submit("j", plainGraph(t), fmt.Sprint(n)), options)
	c.GetSubmitJob().Job = bytes.Repeat([]byte{byte(n)}, 16)
	return c
}

// Keys that a holder can lose before its end.
var (
	untilStartKey = &fsmpb.Unique{Key: "k", Scope: fsmpb.Unique_UNTIL_START}
	periodKey     = &fsmpb.Unique{Key: "k", OnConflict: fsmpb.Unique_WAIT, PeriodMs: 500}
)

func TestCancel_KeepsAKeyThatIsReleasedEarly(t *testing.T) {
	testrun.Slow(t)
	batchID := fsmtest.CancelBatchCmd("b").GetCancelBatch().Batch
	for name, c := range map[string]struct {
		holder *fsmpb.Unique
		spares bool // the second job is not selected, and its period ends during the cancellation
	}{
		"until start":          {holder: untilStartKey},
		"the holder's period":  {holder: periodKey},
		"another job's period": {holder: untilStartKey, spares: true},
	} {
		for _, by := range []string{"bulk", "batch"} {
			t.Run(name+" "+by, func(t *testing.T) {
				d := newDriver(t, meta.VersionCancelKeys)
				d.do(fsmtest.CreateBatchCmd(&fsmpb.CreateBatch{Batch: batchID, Namespace: "default"}))
				line := []*fsmpb.Command{
					inLine(t, 1, &fsmpb.JobOptions{Batch: batchID, Unique: c.holder, StartInMs: hour}),
				}
				if c.spares {
					line = append(line, inLine(t, 2, &fsmpb.JobOptions{Unique: periodKey}))
				}
				for n := 250; n > 2; n-- { // the first in line is canceled last
					line = append(line, inLine(t, n, &fsmpb.JobOptions{Batch: batchID, Unique: periodKey}))
				}
				d.do(line...)
				if by == "batch" {
					d.entry(fsmtest.CancelBatchCmd("b"))
					d.wait(600)
				} else {
					d.cancelInTwoSteps()
				}
				d.do(inLine(t, 251, &fsmpb.JobOptions{Unique: periodKey}))
				d.wait(5000)
				want := map[bool]string{false: "do251", true: "do2 do251"}[c.spares]
				if d.names() != want || len(d.jobOf) != len(d.running) {
					t.Errorf("%v have started, want %s", d.jobOf, want)
				}
				d.CheckColdReplica()
			})
		}
	}
}

// cancelInTwoSteps cancels job 1 of inLine, and seconds later all after job 2.
func (d *driver) cancelInTwoSteps() {
	d.do(startBulk(fsmpb.Bulk_CANCEL))
	first, _ := d.nextBatch(record.JobRunning)
	c := first.GetAdvanceBulk()
	c.Jobs = c.Jobs[:1]
	c.Scanned = bytes.Repeat([]byte{2}, 16)
	d.do(first)
	d.wait(1000)
	d.Reopen()
	d.wait(1000)
	rest, _ := d.nextBatch(record.JobRunning)
	d.do(rest)
}

// A job that waits for a key is in no queue, so a purge spares it even once it has the key.
func TestPurgeQueue_SparesTheJobThatGetsAKey(t *testing.T) {
	testrun.Slow(t)
	for _, holder := range []*fsmpb.Unique{untilStartKey, periodKey} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(meta.VersionCancelKeys))
		h.Apply(inLine(t, 1, &fsmpb.JobOptions{Unique: holder}), inLine(t, 2, &fsmpb.JobOptions{Unique: periodKey}))
		var backlog []*fsmpb.Command // makes the purge take several entries
		for n := range 600 {
			backlog = append(backlog, fsmtest.Submit(fmt.Sprint("j", n), plainGraph(t), `0`))
		}
		h.Apply(backlog...)
		h.Apply(fsmtest.PurgeQ("default"))
		for range 5 {
			h.Now++
			h.Apply()
		}
		if grants := h.Apply(fsmtest.OpenWorker("w", 10, "do")).Grants; len(grants) != 1 || h.Input(grants[0]) != "2" {
			t.Errorf("%v: want only job 2 to start, got %v", holder, grants)
		}
	}
}
