package featuretest

import (
	"bytes"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

func startBulk(action fsmpb.Bulk_Action) *fsmpb.Command {
	return redrive(&fsmpb.StartRedrive{Jobs: 10_000, PeriodMs: 1000, Bulk: &fsmpb.Bulk{Action: action}})
}

// nextBatch plays the leader. It selects the jobs in a state, each for its first step.
func (d *driver) nextBatch(state record.JobState) (*fsmpb.Command, fsm.BulkView) {
	d.T.Helper()
	v := d.M.View()
	defer v.Close()
	all, err := v.Bulks()
	if err != nil {
		d.T.Fatal(err)
	}
	op := all[0]
	c := &fsmpb.AdvanceBulk{Id: op.ID[:], Advances: op.Advances}
	err = v.Summarizer().Candidates(op.Cursor, func(j fsm.Candidate) bool {
		if j.Summary().State == state {
			c.Jobs = append(c.Jobs, j.Selected(&fsm.StepActivity{}))
		}
		return true
	})
	if err != nil {
		d.T.Fatal(err)
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_AdvanceBulk{AdvanceBulk: c}}, op
}

func TestBulk_SkipsAJobThatHasChangedSinceItWasSelected(t *testing.T) {
	d := newDriver(t, meta.Version)
	for _, name := range []string{"same", "paused", "started"} {
		d.do(fsmtest.With(fsmtest.Submit(name, plainGraph(t), `1`), &fsmpb.JobOptions{StartInMs: hour}))
	}
	d.do(startBulk(fsmpb.Bulk_CANCEL))
	d.do(fsmtest.Submit("later", plainGraph(t), `2`))
	batch, _ := d.nextBatch(record.JobRunning)
	batch.GetAdvanceBulk().Scanned = bytes.Repeat([]byte{0xff}, 16)
	d.do(fsmtest.Pause(fsmtest.JobID("paused"), ""), fsmtest.Start(fsmtest.JobID("started"), 0, 0))
	d.do(batch)
	for _, name := range []string{"same", "paused", "started", "later"} {
		if state := d.State(name); (state == record.JobCanceled) != (name == "same") {
			t.Errorf("job %s is %s", name, state)
		}
	}
	d.Refused(batch, fsm.CodeStale)
}

func TestBulk_RunsTheJobsOfAScheduleOneAtATimeAndLast(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Every(t, "s", hour, func(c *fsmpb.SetSchedule) { c.Graph = dag.Encode(plainGraph(t)) }))
	var failed []record.JobID
	for range 3 {
		d.wait(hour)
		d.fail("do1")
		failed = append(failed, d.jobOf["do1"])
	}
	last := fsmtest.Submit("a", plainGraph(t), `2`)
	last.GetSubmitJob().Job = slices.Repeat([]byte{0x7f}, 16)
	d.do(last)
	d.fail("do2")
	d.do(startBulk(fsmpb.Bulk_RETRY))
	for _, want := range failed {
		batch, _ := d.nextBatch(record.JobFailure)
		d.do(batch)
		d.wantRunning("do1 do2")
		if s := d.Schedule("s"); d.jobOf["do1"] != want || s.Running != 1 {
			t.Fatalf("job %s runs, one of %d; want only %s", d.jobOf["do1"], s.Running, want)
		}
		d.fail("do1")
		d.wait(1000)
	}
	if _, op := d.nextBatch(record.JobFailure); op.Running || op.Done != 4 || op.Refused != 0 {
		t.Errorf("%+v", op)
	}
}

func TestCancel_KeepsAKeyFromTheJobsThatItWillCancel(t *testing.T) {
	testrun.Slow(t)
	batchID := fsmtest.CancelBatchCmd("b").GetCancelBatch().Batch
	for name, cancel := range map[string]func(*driver){
		"batch": func(d *driver) { d.do(fsmtest.CancelBatchCmd("b")) },
		"bulk": func(d *driver) {
			d.do(startBulk(fsmpb.Bulk_CANCEL))
			first, _ := d.nextBatch(record.JobRunning)
			c := first.GetAdvanceBulk()
			c.Jobs = c.Jobs[:1]
			c.Scanned = c.Jobs[0].Job
			d.do(first)
			d.Reopen()
			d.wait(1000)
			rest, _ := d.nextBatch(record.JobRunning)
			d.do(rest)
		},
	} {
		for _, version := range []uint32{meta.Version8, meta.VersionCancelKeys} {
			d := newDriver(t, version)
			d.do(fsmtest.CreateBatchCmd(&fsmpb.CreateBatch{Batch: batchID, Namespace: "default"}))
			var line []*fsmpb.Command
			for i := range 250 {
				key := &fsmpb.Unique{Key: "k", OnConflict: fsmpb.Unique_WAIT}
				options := &fsmpb.JobOptions{Batch: batchID, Unique: key}
				if i == 0 {
					options.StartInMs = hour
				}
				c := fsmtest.With(fsmtest.Submit("j", plainGraph(t), `1`), options)
				c.GetSubmitJob().Job = bytes.Repeat([]byte{byte(i + 1)}, 16)
				line = append(line, c)
			}
			d.do(line...)
			cancel(d)
			d.wait(1000)
			if ran := len(d.jobOf) > 0; ran != (version == meta.Version8) {
				t.Errorf("%s at version %d: a job has run: %v", name, version, ran)
			}
			d.CheckColdReplica()
		}
	}
}

func TestReplayDelivery_EndsEveryBackoffInBatches(t *testing.T) {
	const deliveries = 250
	d := newDriver(t, meta.Version)
	d.entry(fsmtest.SetEndpoint("e"))
	event := fsmtest.ChangeHook(fsmtest.EndpointName("default", "e"), fsmpb.WebhookChange_WEBHOOK_CHANGE_TEST)
	d.entry(slices.Repeat([]*fsmpb.Command{event}, deliveries)...)
	var failures []*fsmpb.Command
	for _, each := range d.Deliveries("e") {
		failures = append(failures, fsmtest.ReportOf(each, 503, hour))
	}
	d.entry(failures...)
	c := &fsmpb.ReplayDelivery{Namespace: "default", Endpoint: "e", InBackoffAfter: new(uint64)}
	replay := &fsmpb.Command{Kind: &fsmpb.Command_ReplayDelivery{ReplayDelivery: c}}
	first := d.Answer(replay)
	*c.InBackoffAfter = first.Delivery.Seq
	second := d.Answer(replay)
	if first.Count+second.Count != deliveries || second.Count == 0 || second.Delivery.Seq != 0 {
		t.Errorf("%+v, then %+v", first, second)
	}
	notBefore := d.Endpoint("e").NotBeforeMS
	for _, each := range d.Deliveries("e") {
		if max(each.DueMS, notBefore) > d.Wall() {
			t.Fatalf("still in backoff: %+v", each)
		}
	}
}
