package featuretest

import (
	"os"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/unique"
)

// inheritance reads the manual's table: for each field, whether a child, a detached child, a
// compensation job and a fork inherit it.
func inheritance(t *testing.T) map[protoreflect.Name][4]bool {
	page, err := os.ReadFile("../../../docs/reference/workflows.md")
	if err != nil {
		t.Fatal(err)
	}
	table := map[protoreflect.Name][4]bool{}
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(line, "|")
		if len(cells) != 9 || !strings.Contains(cells[2], "`") {
			continue
		}
		var inherits [4]bool
		for n := range inherits {
			inherits[n] = strings.TrimSpace(cells[3+n]) == "yes"
		}
		for field := range strings.SplitSeq(cells[2], ",") {
			table[protoreflect.Name(strings.Trim(field, " `"))] = inherits
		}
	}
	return table
}

// carried is everything that a job is submitted with.
type carried [2]proto.Message

func (d *driver) carriedBy(id record.JobID) carried {
	v := d.M.View()
	defer v.Close()
	j := job.ReadJob(v.Disk, id)
	return carried{
		&fsmpb.SubmitJob{Job: id[:], Namespace: j.Namespace, NotBeforeMs: j.NotBefore, RetainMs: j.RetainMS, Key: j.Key},
		j.Opts,
	}
}

func TestDerivedJobs_InheritWhatTheManualSays(t *testing.T) {
	table := inheritance(t)
	d := newDriver(t, meta.Version)
	graph := fsmtest.Build(t, "all", func(b *dag.Builder) {
		b.Job("detached", plainGraph(t), dag.Step{Input: dag.Input(), Options: dag.Options{Detached: true}})
		b.Task("finally", dag.Step{Task: "last", Input: dag.Input(), Finally: true})
		b.Output(b.Job("child", plainGraph(t), dag.Step{Input: dag.Input()}))
	})
	other, batch := fsmtest.JobID("other"), fsmtest.NewBatch(t, "batch")
	submit := fsmtest.With(fsmtest.Submit("a", graph, `1`), &fsmpb.JobOptions{
		Partition: "p", Priority: 2, StartWithinMs: day, TimeoutMs: day, NoDefaults: []string{"timeout_ms"}, StartInMs: 1,
		Unique: &fsmpb.Unique{Key: "k", OnConflict: fsmpb.Unique_WAIT},
		Batch:  batch.Batch, Schedule: "s", TickMs: 8, TickZone: "+00:00[UTC]", ScheduleId: other[:],
		Headers: map[string]string{"h": "1"},
		Parent:  other[:], ParentStep: 7, ParentItem: 7, Depth: 7, WaitingSender: other[:],
		Version: "v", Attributes: map[string]string{"a": "1"}, ForkOf: other[:], ForkStep: "x", CallScope: []string{"default"},
	})
	submit.GetSubmitJob().RetainMs, submit.GetSubmitJob().Key = day, "key"
	d.do(fsmtest.CreateBatchCmd(batch), submit)
	d.do(fsmtest.Cancel(jobA))

	v := d.M.View()
	defer v.Close()
	child := func(name string) carried {
		step, _ := graph.Lookup(name)
		return d.carriedBy(record.JobID(v.Disk.Get(record.KeyChild(record.TaskRef{Job: jobA, Step: uint32(step)}))))
	}
	fork, err := v.Fork(jobA, "", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	origin := d.carriedBy(jobA)
	options := origin[1].(*fsmpb.JobOptions)
	key := unique.UniqueHash("default", "all", options.Unique)
	options.TopKey, options.TopSchedule = key[:], other[:]
	derived := []carried{
		child("child"), child("detached"), d.carriedBy(d.Job(jobA).Undo.By),
		{&fsmpb.SubmitJob{Namespace: "default"}, fork.Options}, // the API adds nothing else
	}
	// The job above cannot have these, or they are content that the cluster computes for each job.
	const unset = " graph input options start_by_ms other_batches undo_of fork_takes fork_from " +
		"fork_replaces forks replaced_by replaced_descendant "
	for part, message := range origin {
		from := message.ProtoReflect()
		for i := range from.Descriptor().Fields().Len() {
			f := from.Descriptor().Fields().Get(i)
			inherits, listed := table[f.Name()]
			delete(table, f.Name())
			switch {
			case !listed:
				t.Errorf("decide whether derived jobs inherit %s, and add it to the table in docs/reference/workflows.md", f.Name())
			case !from.Has(f) && !strings.Contains(unset, " "+string(f.Name())+" "):
				t.Errorf("give the job of this test a value for %s", f.Name())
			case from.Has(f):
				for n, kind := range []string{"child", "detached child", "compensation", "fork"} {
					if got := derived[n][part].ProtoReflect().Get(f).Equal(from.Get(f)); got != inherits[n] {
						t.Errorf("a %s inherits %s: %v, and the manual says %v", kind, f.Name(), got, inherits[n])
					}
				}
			}
		}
	}
	for name := range table {
		t.Errorf("the manual lists %s, which is no field", name)
	}
}

func TestDerivedJobs_TheirTasksSeeTheScheduledTime(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Every(t, "s", hour, func(c *fsmpb.SetSchedule) {
		c.Graph = dag.Encode(parent(t, dag.StepJob, sagaGraph(t), dag.Options{}, true))
	}))
	d.wait(hour)
	at := d.Schedule("s").LastTickMS
	sees := func(task string) {
		t.Helper()
		if g := d.running[task]; g.Schedule != "s" || g.TickMS != at {
			t.Errorf("%s sees schedule %q at %d, want s at %d", task, g.Schedule, g.TickMS, at)
		}
	}
	sees("do1")
	d.finish("do1", "ship1")
	d.fail("last0")
	sees("undo")
	if n := d.Schedule("s").Running; n != 1 {
		t.Errorf("the schedule counts %d jobs, want only the top-level job", n)
	}
}
