package kernel_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// A job that reuses a purged job's ID must not see cached data of the old job, such as its list.
func TestSubmitJob_IdOfAPurgedJobIsANewJob(t *testing.T) {
	for _, reopen := range []bool{false, true} {
		h := fsmtest.NewHarness(t)
		g := fsmtest.MapFold(t, 2, dag.Options{MaxParallel: 1})
		h.Apply(fsmtest.OpenWorker("w", 2, "t", "sum"))
		h.Apply(fsmtest.Submit("a", g, `[1,2,3]`))
		h.Apply(fsmtest.Cancel(fsmtest.JobID("a")), fsmtest.CloseWorker(1, false), fsmtest.Purge(fsmtest.JobID("a")))
		if reopen {
			h.Reopen()
		}
		h.Apply(fsmtest.Submit("a", g, `["x","yy","zzz"]`))
		r := h.Apply(fsmtest.OpenWorker("w2", 2, "t", "sum"))
		if got := h.Input(r.Grants[0]); got != `"x"` {
			t.Errorf("the item is %s", got)
		}
		h.Replay(100)
	}
}

func TestSubmitJob_AnotherBlobUnderTheSameIdIsAConflict(t *testing.T) {
	h := fsmtest.NewHarness(t)
	doc := append([]byte("["), largeNumber()...)
	up, v := fsmtest.Upload("one", append(doc, ']'))
	c := fsmtest.Submit("a", fsmtest.Chain(t, 1), "")
	c.GetSubmitJob().Input = v
	h.Apply(append(up, c)...)
	if a := h.Apply(c).Answers[0]; !a.Existing {
		t.Errorf("the same again: %+v", a)
	}
	_, other := fsmtest.Upload("two", []byte(`[1]`)) // not uploaded
	d := fsmtest.Submit("a", fsmtest.Chain(t, 1), "")
	d.GetSubmitJob().Input = other
	if a := h.Apply(d).Answers[0]; a.Refusal == nil || a.Refusal.Code != refusal.CodeConflict {
		t.Errorf("another blob: %+v", a)
	}
}

func TestNames_AreBounded(t *testing.T) {
	defer func(n int) { dispatch.MaxNames = n }(dispatch.MaxNames)
	dispatch.MaxNames = 3
	h := &fsmtest.Harness{T: t, Fs: vfs.NewMem(), Now: 1_000_000, Hash: make(map[uint64]string)}
	h.M = h.Open(h.Fs, "state")
	defer h.M.Close()
	if a := h.Apply(fsmtest.OpenWorker("w", 1, "t", "u", "v", "w")).Answers[0]; a.Refusal == nil ||
		a.Refusal.Code != refusal.CodeTooLarge {
		t.Errorf("%+v", a)
	}
	if a := h.Apply(fsmtest.OpenWorker("w", 1, "t")).Answers[0]; a.Refusal != nil {
		t.Errorf("%+v", a)
	}
	if a := h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`)).Answers[0]; a.Refusal != nil {
		t.Errorf("%+v", a)
	}
}

// A cached job must not refer to the bytes of the log entry that submitted it.
func TestSubmitJob_NothingOfTheEntryStays(t *testing.T) {
	h := fsmtest.NewHarness(t) // its Apply zeroes each entry afterwards
	c := fsmtest.Submit("a", fsmtest.Chain(t, 1), "1")
	s := c.GetSubmitJob()
	s.Namespace, s.Key = "space", "key"
	s.Options, _ = proto.Marshal(&fsmpb.JobOptions{Partition: "part"})
	h.Apply(c)
	namespaces, kinds, key, options, o := h.M.Strings(fsmtest.JobID("a"))
	if key != "key" || !bytes.Equal(options, s.Options) || o.Partition != "part" {
		t.Errorf("the job has become %q, %x, %v", key, options, o)
	}
	for _, n := range namespaces {
		if n != "space" {
			t.Errorf("a namespace has become %q", n)
		}
	}
	if fmt.Sprint(kinds) != "[t]" {
		t.Errorf("the names of tasks have become %q", kinds)
	}
}

// These timers can outlive their job. They must neither start nor purge a new job with its ID.
func TestReusedID_IsLeftAloneByOlderTimers(t *testing.T) {
	for _, kind := range []record.TimerKind{record.TimerDeferredSteps, record.TimerPurgeJob} {
		id := fsmtest.JobID("x")
		b := newBuggy(t, func(m *kernel.Machine, op string, _ record.JobID) {
			if op == "LogTask" {
				m.Tx.SetTimer(m.Tx.Now+1, kind, record.TaskRef{Job: id})
			}
		})
		later := fsmtest.Submit("x", fsmtest.Chain(t, 1), `1`)
		later.GetSubmitJob().NotBeforeMs = b.Now + 60_000
		b.M.Opts.CheckInvariants = false
		b.Apply(damageNow, later)
		b.M.Opts.CheckInvariants = true
		b.Now += 2
		b.Apply()
		if got := b.Job(id).Steps[0].State; got != record.TaskScheduled {
			t.Errorf("after timer %d the step is %s", kind, got)
		}
		b.finish()
	}
}

func TestGraphError_KeepsItsTextBelowVersion5(t *testing.T) {
	large := []byte(`"` + strings.Repeat("x", dag.MaxEncoded) + `"`)
	_, decoding := dag.Decode(large)
	b := dag.NewBuilder("large")
	b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Const(large)}))
	_, building := b.Build()

	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false // checking them would close the transaction
	const advice = " bytes, the limit is 1048576: pass large constants as the job's input"
	h.Apply(kernel.FinishUpgrade(meta.Version4))
	if _, err := h.M.Tx.Graph(job.GraphHashOf(large), large); err.Error() != "dag: the encoded graph has 1048578"+advice {
		t.Errorf("decoding at version 4: %v", err)
	}
	if got := h.M.Tx.GraphError(building).Error(); !strings.HasPrefix(got, "dag: the graph takes 1048") ||
		!strings.HasSuffix(got, advice) {
		t.Errorf("building at version 4: %s", got)
	}
	h.Apply(kernel.FinishUpgrade(meta.Version5))
	for _, err := range []error{decoding, building} {
		if got := h.M.Tx.GraphError(err).Error(); !strings.Contains(got, "(1 MiB): replace long runs of steps") {
			t.Errorf("at version 5: %s", got)
		}
	}
}

func TestSubmitJob_IsIdempotent(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 2), `1`))
	if a := h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 2), `1`)).Answers[0]; !a.Existing || a.Job != fsmtest.JobID("a") {
		t.Fatalf("%+v", a)
	}
	for _, c := range []*fsmpb.Command{fsmtest.Submit("a", fsmtest.Chain(t, 2), `2`), fsmtest.Submit("a", fsmtest.Chain(t, 3), `1`)} {
		if a := h.Apply(c).Answers[0]; a.Refusal == nil || a.Refusal.Code != refusal.CodeConflict {
			t.Fatalf("%+v", a)
		}
	}
	if h.M.State.JobsSubmitted != 1 {
		t.Fatal(h.M.State.JobsSubmitted)
	}
}

func TestTypes_MismatchIsRefusedAtVersion1(t *testing.T) {
	h := fsmtest.NewHarness(t)
	g := fsmtest.Build(t, "w", func(b *dag.Builder) {
		b.Output(b.Task("s", dag.Step{Task: "t", Types: "int->int", Input: dag.Input()}))
	})
	h.Apply(fsmtest.Submit("a", g, `1`))
	o := fsmtest.OpenWorker("w", 1, "t")
	o.GetOpenSession().Kinds[0].Types = "string->int"
	r := h.Apply(o)
	if a := r.Answers[0]; a.Refusal == nil || a.Refusal.Code != refusal.CodeTypeMismatch {
		t.Fatalf("%+v", a)
	}
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a")))
	if a := h.Apply(o).Answers[0]; a.Refusal != nil {
		t.Fatalf("nobody uses the task any more: %v", a.Refusal)
	}
}

// From cluster version 2 on, differing type fingerprints are accepted, because a fingerprint cannot
// distinguish an extended type from an incompatible one.
func TestTypes_AreNoRefusalFromVersion2(t *testing.T) {
	h := fsmtest.NewHarness(t)
	typed := func(types string) *dag.Graph {
		return fsmtest.Build(t, "w", func(b *dag.Builder) {
			b.Output(b.Task("s", dag.Step{Task: "t", Types: types, Input: dag.Input()}))
		})
	}
	h.Apply(fsmtest.Submit("old", typed("old"), `1`), fsmtest.Cancel(fsmtest.JobID("old")))
	h.Apply(kernel.FinishUpgrade(meta.Version2), fsmtest.Submit("a", typed("a"), `1`))
	o := fsmtest.OpenWorker("w", 3, "t")
	o.GetOpenSession().Kinds[0].Types = "b"
	for i, c := range []*fsmpb.Command{o, fsmtest.Submit("c", typed("c"), `1`), fsmtest.Retry(fsmtest.JobID("old"))} {
		r := h.Apply(c)
		if a := r.Answers[0]; a.Refusal != nil || len(r.Grants) != 1 {
			t.Errorf("%d: %v, %d tasks begin", i, a.Refusal, len(r.Grants))
		}
	}
	h.Replay(2)
}

func TestSubmitJob_RepeatSurvivesADeploy(t *testing.T) {
	before, after := oneTask(t, "t", dag.Options{TimeoutMS: 10_000}), oneTask(t, "t", dag.Options{TimeoutMS: 20_000})
	keyed := func(job string, g *dag.Graph, input string) *fsmpb.Command {
		c := fsmtest.Submit(job, g, input)
		c.GetSubmitJob().Key = "k"
		return c
	}
	for _, storedAt := range []uint32{meta.Version4, meta.Version} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(storedAt))
		h.Apply(keyed("a", before, `1`))
		h.Apply(kernel.FinishUpgrade(meta.Version))
		check := func(what string, c *fsmpb.Command, same bool) {
			t.Helper()
			a := h.Apply(c).Answers[0]
			if (same && (!a.Existing || a.Job != fsmtest.JobID("a"))) ||
				(!same && (a.Refusal == nil || a.Refusal.Code != refusal.CodeConflict)) {
				t.Errorf("stored at version %d, %s: %+v", storedAt, what, a)
			}
		}
		check("ID", fsmtest.Submit("a", after, `1`), true)
		check("key", keyed("b", after, `1`), true)
		check("ID, other input", fsmtest.Submit("a", after, `2`), false)
		check("key, other input", keyed("b", after, `2`), false)
		check("ID, other workflow", fsmtest.Submit("a", oneTask(t, "u", dag.Options{}), `1`), false)
		check("key, other workflow", keyed("b", oneTask(t, "u", dag.Options{}), `1`), false)
		h.Apply(fsmtest.Cancel(fsmtest.JobID("a")), fsmtest.Purge(fsmtest.JobID("a")))
		check("key of a purged job", keyed("b", before, `1`), true)
		check("key of a purged job, after the deploy", keyed("b", after, `1`), storedAt == meta.Version)
	}
}

func TestSubmitJob_RepeatSurvivesContinueAsNew(t *testing.T) {
	g, err := dag.Decode([]byte(`{"v":1,"name":"loop","steps":[{"name":"t","kind":"task","task":"t","input":{"op":"input"}}],` +
		`"output":{"op":"step","step":"t"},"again":{"input":{"op":"step","step":"t"}}}`))
	if err != nil {
		t.Fatal(err)
	}
	h := atLatestVersion(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	r := h.Apply(fsmtest.Submit("a", g, `1`))
	for _, next := range []string{`2`, `3`} {
		h.Apply(fsmtest.Complete(r.Grants[0], next))
		h.Now += 1000
		r = h.Apply()
	}
	h.Reopen()
	a := h.Apply(fsmtest.Submit("a", g, `1`), fsmtest.Submit("a", g, `3`)).Answers
	if !a[0].Existing || a[1].Refusal == nil {
		t.Errorf("the first input: %+v; the current one: %+v", a[0], a[1])
	}
}
