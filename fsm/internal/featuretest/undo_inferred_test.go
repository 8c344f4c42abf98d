package featuretest

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
)

// chargeLedger is a worker whose task does what its input says. It knows the effects that remain.
type chargeLedger struct {
	*fsmtest.Harness
	t       *testing.T
	charged map[string]bool // by idempotency key
	hanging []txn.Grant
}

func newChargeLedger(t *testing.T, version uint32) *chargeLedger {
	l := &chargeLedger{Harness: fsmtest.NewHarness(t), t: t, charged: map[string]bool{}}
	l.Apply(kernel.FinishUpgrade(version), fsmtest.OpenWorker("w", 16, "t", "u"))
	return l
}

// run applies commands, and works until nothing has happened for a second.
func (l *chargeLedger) run(commands ...*fsmpb.Command) {
	for idle := 0; idle < 4; idle++ {
		l.Now += 300
		r := l.Apply(commands...)
		commands = nil
		for _, g := range r.Grants {
			if report := l.work(g); report != nil {
				commands = append(commands, report)
			}
		}
		for _, g := range l.hanging {
			if slices.ContainsFunc(r.Revokes, func(r txn.Revoke) bool { return r.Fence == g.Fence }) {
				commands = append(commands, fsmtest.Release(g))
			}
		}
		if len(commands) > 0 {
			idle = 0
		}
	}
}

func (l *chargeLedger) work(g txn.Grant) *fsmpb.Command {
	if g.Kind == "u" {
		var undo struct{ Key string }
		if err := json.Unmarshal([]byte(l.Input(g)), &undo); err != nil {
			l.t.Fatal(err)
		}
		delete(l.charged, undo.Key)
		return fsmtest.Complete(g, "null")
	}
	fate := strings.Trim(l.Input(g), `"`)
	if fate != "rejected" && fate != "discarded" {
		l.charged[job.IdempotencyKey(g.Task, g.Step, g.Undone)] = true
	}
	report := fsmtest.Failure(g, fate, fate == "rejected")
	failure := report.GetFailTask()
	switch fate {
	case "ok":
		return fsmtest.Complete(g, "1")
	case "running":
		l.hanging = append(l.hanging, g)
		return nil
	case "exhausted":
		failure.RetryAfterMs = 1
	case "backoff", "snooze":
		failure.RetryAfterMs = 3_600_000
		failure.Snooze = fate == "snooze"
	case "discarded":
		failure.Discard = true
	}
	return report
}

// wantRemainingListed checks that job a lists exactly the effects that remain.
func (l *chargeLedger) wantRemainingListed() {
	l.t.Helper()
	v := l.M.View()
	defer v.Close()
	tasks, err := v.NotCompensated(jobA)
	if err != nil {
		l.t.Fatal(err)
	}
	var listed []string
	for _, task := range tasks {
		listed = append(listed, task.Key)
	}
	slices.Sort(listed)
	if diff := cmp.Diff(slices.Sorted(maps.Keys(l.charged)), listed); diff != "" {
		l.t.Errorf("keys (-remaining +listed):\n%s", diff)
	}
}

// chargesGraph charges a list of inputs in the given shape, and then waits for a missing worker.
func chargesGraph(t *testing.T, shape string, attempts uint32) *dag.Graph {
	charge := dag.Step{Task: "t", Input: dag.Input(), Undo: &dag.Undo{Task: "u"}}
	charge.Options.Retry.MaxAttempts = attempts
	charge.Options.Settled = strings.HasPrefix(shape, "settled")
	return fsmtest.Build(t, "charges", func(b *dag.Builder) {
		switch strings.TrimPrefix(shape, "settled ") {
		case "task":
			charge.Input = dag.Pick(dag.Input(), "/0")
			b.Task("charge", charge)
		case "map":
			b.Map("charge", charge)
		case "children":
			b.Jobs("charge", chargeGraph(t, charge.Options), dag.Step{Input: dag.Input()})
		}
		b.Output(b.Task("ship", dag.Step{Task: "missing", Input: dag.Input(), After: []string{"charge"}}))
	})
}

func TestUncertain_ListsTheEffectsThatRemainAcrossTheUpgrade(t *testing.T) {
	for _, shape := range []string{"task", "settled task", "map", "settled map", "children"} {
		for _, fate := range []string{"backoff", "snooze", "exhausted", "rejected", "discarded", "running"} {
			for _, version := range []uint32{meta.Version8, meta.Version9} {
				t.Run(fmt.Sprint(shape, "/", fate, "/", version), func(t *testing.T) {
					l := newChargeLedger(t, version)
					input := fmt.Sprintf(`[%q,"ok","running"]`, fate)
					l.run(fsmtest.Submit("a", chargesGraph(t, shape, 2), input))
					l.run(fsmtest.Cancel(jobA))
					l.wantRemainingListed()
					l.run(kernel.FinishUpgrade(meta.Version9))
					l.wantRemainingListed()
				})
			}
		}
	}
}

func TestUncertain_ListsAnOnlyAttemptBeforeTheUpgrade(t *testing.T) {
	l := newChargeLedger(t, meta.Version8)
	l.run(fsmtest.Submit("a", chargesGraph(t, "task", 1), `["exhausted"]`))
	l.wantRemainingListed()
}

func TestUncertain_ListsNoRepeatedRejection(t *testing.T) {
	l := newChargeLedger(t, meta.Version9)
	l.run(fsmtest.Submit("a", chargesGraph(t, "task", 1), `["rejected"]`))
	l.run(fsmtest.Retry(jobA))
	l.wantRemainingListed()
}

func TestUncertain_SaysThatItHasNotExaminedAllChildren(t *testing.T) {
	l := newChargeLedger(t, meta.Version8)
	l.run(fsmtest.Submit("a", chargesGraph(t, "children", 2), `["ok"]`))
	l.run(fsmtest.Cancel(jobA))
	v := l.M.View()
	defer v.Close()
	parent := job.ReadJob(v.Disk, jobA)
	inference := uncertaineffect.NewInference(v.Disk, v.StoredGraph, meta.Version8)
	for range 5000 { // the calls share the limit, so one child stands for many
		if tasks := inference.OfFamily(parent); len(tasks) > 0 {
			t.Fatalf("within the limit, the list is %v", tasks)
		}
	}
	if tasks := inference.OfFamily(parent); len(tasks) != 1 || !tasks[0].More {
		t.Errorf("beyond the limit, the list is %v, want a mark that it is cut", tasks)
	}
}

func TestUncertain_PreviewSaysWhetherAnEffectWouldRemain(t *testing.T) {
	for _, shape := range []string{"task", "map"} {
		for _, fate := range []string{"backoff", "snooze", "running", "ok"} {
			for _, version := range []uint32{meta.Version8, meta.Version9} {
				l := newChargeLedger(t, version)
				l.run(fsmtest.Submit("a", chargesGraph(t, shape, 2), fmt.Sprintf(`[%q,"ok"]`, fate)))
				v := l.M.View()
				warned, err := v.Summarizer().Test(jobA, fsm.Candidate.WouldKeepEffect)
				v.Close()
				l.run(fsmtest.Cancel(jobA))
				if err != nil || warned != (len(l.charged) > 0) {
					t.Errorf("%s, %s, version %d: warned %v, %v, and %v remain",
						shape, fate, version, warned, err, l.charged)
				}
			}
		}
	}
}
