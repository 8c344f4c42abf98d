package featuretest

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// cancelOnly starts a bulk cancellation and advances it over one job, which is in the given state.
func (d *driver) cancelOnly(id record.JobID, state record.JobState) {
	d.T.Helper()
	d.do(startBulk(fsmpb.Bulk_CANCEL))
	command, _ := d.nextBatch(state)
	c := command.GetAdvanceBulk()
	c.Jobs = slices.DeleteFunc(c.Jobs, func(j *fsmpb.BulkJob) bool { return !bytes.Equal(j.Job, id[:]) })
	if len(c.Jobs) != 1 {
		d.T.Fatalf("%d jobs are selected, want 1", len(c.Jobs))
	}
	c.Scanned = id[:]
	d.do(command)
}

// The children of two parents need the same key. The cancellation has yet to examine the second
// parent, whose child is next in line.
func TestCancel_KeepsTheKeyOfAChildOnlyIfItHasHitTheFamily(t *testing.T) {
	parentID := func(n byte) record.JobID { return record.JobID(bytes.Repeat([]byte{n}, 16)) }
	for _, c := range []struct {
		name    string
		release func(d *driver) // makes the first parent's child give up the key
		want    string
	}{
		{name: "it cancels the parent", release: func(d *driver) { d.cancelOnly(parentID(1), record.JobRunning) }},
		{
			name: "it has only selected a child that had finished",
			release: func(d *driver) {
				d.cancelOnly(d.jobOf["do1"], record.JobSuccess)
				d.fail("do0")
			},
			want: "do0",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDriver(t, meta.Version)
			g := fsmtest.Build(t, "parent", func(b *dag.Builder) {
				b.Job("first", plainGraph(t), dag.Step{Input: in})
				b.Output(b.Job("locked", plainGraph(t), dag.Step{Input: zero, Options: inLockScope}))
			})
			for n := byte(1); n <= 2; n++ {
				id := parentID(n)
				submit := fsmtest.Submit("j", g, fmt.Sprint(n))
				submit.GetSubmitJob().Job = id[:]
				d.do(submit)
			}
			d.finish("do1", "do2")
			d.wantRunning("do0")
			c.release(d)
			d.wait(2000)
			d.wantRunning(c.want)
		})
	}
}
