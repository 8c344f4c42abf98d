package kernel_test

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// race returns a graph in which three chains of two steps race. o.Need says how many must finish.
func race(t *testing.T, o dag.Options) *dag.Graph {
	once := dag.Options{Retry: dag.Retry{MaxAttempts: 1}}
	return fsmtest.Build(t, "race", func(b *dag.Builder) {
		var all []dag.Expr
		for _, name := range []string{"a", "b", "c"} {
			first := b.Task(name+"1", dag.Step{Task: "t", Input: dag.Input(), Options: once})
			all = append(all, b.Task(name+"2", dag.Step{Task: "t", Input: first, Options: once}))
		}
		b.Output(b.Some("some", all, o))
	})
}

// In each case, reports lists the steps in the order in which they are reported. A minus marks a
// failure.
func TestRace_GoesOnWithEnough(t *testing.T) {
	for _, c := range []struct {
		name, reports string
		o             dag.Options
		states        string // of the job, and of each step except the race
		result        string
	}{
		{"the first", "b1 b2", dag.Options{}, "SUCCESS SKIPPED SKIPPED SUCCESS SUCCESS SKIPPED SKIPPED", `{"values":["b2"],"of":[1]}`},
		{
			"two of three", "c1 a1 c2 a2", dag.Options{Need: 2},
			"SUCCESS SUCCESS SUCCESS SKIPPED SKIPPED SUCCESS SUCCESS", `{"values":["a2","c2"],"of":[0,2]}`,
		},
		{
			"one may fail", "-a1 b1 b2", dag.Options{}, "SUCCESS SKIPPED SKIPPED SUCCESS SUCCESS SKIPPED SKIPPED",
			`{"values":["b2"],"of":[1]}`,
		},
		{"too many fail", "-a1 b1 -b2", dag.Options{Need: 2}, "FAILURE SKIPPED SKIPPED SUCCESS DEAD CANCELED SKIPPED", ""},
		{
			"the rest goes on", "b1 b2 a1 -a2 -c1", dag.Options{LetRun: true},
			"SUCCESS SUCCESS SKIPPED SUCCESS SUCCESS SKIPPED SKIPPED", `{"values":["b2"],"of":[1]}`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := fsmtest.NewHarness(t)
			h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t"))
			r := h.Apply(fsmtest.Submit("a", race(t, c.o), `1`))
			grants := map[string]txn.Grant{}
			for name := range strings.FieldsSeq(c.reports) {
				for _, g := range r.Grants {
					grants[g.Step] = g
				}
				if of, fails := strings.CutPrefix(name, "-"); fails {
					r = h.Apply(fsmtest.Failure(grants[of], "no", true))
				} else {
					r = h.Apply(fsmtest.Complete(grants[name], `"`+name+`"`))
				}
			}
			j := h.Job(fsmtest.JobID("a"))
			got := j.State.String()
			byName := map[string]string{}
			for _, s := range j.Steps {
				byName[s.Name] = s.State.String()
			}
			for name := range strings.FieldsSeq("a1 a2 b1 b2 c1 c2") {
				got += " " + byName[name]
			}
			if got != c.states {
				t.Errorf("%s\nwant %s", got, c.states)
			}
			if c.result == "" {
				r = h.Apply(fsmtest.Retry(j.ID))
				if len(r.Grants) != 3 {
					t.Errorf("a retry grants %d tasks", len(r.Grants))
				}
			} else if out := h.Result(j.ID); out != c.result {
				t.Errorf("the result is %s", out)
			}
			h.Replay(100)
		})
	}
}

func TestRace_ACanceledTaskHearsWhy(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t"))
	r := h.Apply(fsmtest.Submit("a", race(t, dag.Options{}), `1`))
	r = h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	r = h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	if len(r.Revokes) != 2 || r.Revokes[0].Cause != "JOB_CANCELED" || r.Revokes[0].Reason != "other steps were enough" {
		t.Errorf("%+v", r.Revokes)
	}
	if s := h.Job(fsmtest.JobID("a")).State; s != record.JobSuccess {
		t.Error(s)
	}
}

// The branch x is skipped by the result of gx. The branch y1, y2 is skipped or taken by that of gy.
func TestRace_DoesNotDependOnTheOrderOfSkippedBranches(t *testing.T) {
	g := fsmtest.Build(t, "quorum", func(b *dag.Builder) {
		branch := func(name string) dag.Expr {
			gate := b.Task("g"+name[:1], dag.Step{Task: "t", Input: dag.Input()})
			return b.Task(name, dag.Step{Task: "never", Input: dag.Input(), When: []dag.Condition{{Of: gate, Is: []dag.Raw{dag.Raw("true")}}}})
		}
		some := b.Some("some", []dag.Expr{branch("x"), b.Task("y2", dag.Step{Task: "never", Input: branch("y1")})}, dag.Options{Need: 2})
		b.Output(some)
	})
	for taken, want := range map[string]record.JobState{"false": record.JobSuccess, "true": record.JobFailure} {
		for _, order := range [][]string{{"gx", "gy"}, {"gy", "gx"}} {
			h := fsmtest.NewHarness(t)
			h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 2, "t"))
			grants := map[string]txn.Grant{}
			for _, g := range h.Apply(fsmtest.Submit("a", g, `1`)).Grants {
				grants[g.Step] = g
			}
			for _, step := range order {
				h.Apply(fsmtest.Complete(grants[step], map[string]string{"gx": "false", "gy": taken}[step]))
			}
			h.Now++
			h.Apply()
			if j := h.Job(fsmtest.JobID("a")); j.State != want || (want == record.JobFailure && j.Error.Err.Type != "fanfold.TooFew") {
				t.Errorf("y taken: %s, order %v: the job is %s with %+v, want %s", taken, order, j.State, j.Error, want)
			}
		}
	}
}
