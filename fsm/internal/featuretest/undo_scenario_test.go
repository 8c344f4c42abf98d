package featuretest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// undoScenario runs jobs on one worker and records what its tasks were given.
//
// A task is traced as step(input), with an apostrophe for each change of its idempotency key, and
// its compensation as -step(output). A task returns its step's name and how often the step has run.
type undoScenario struct {
	*fsmtest.Harness
	t       *testing.T
	trace   []string
	runs    map[string]int
	dies    map[string]bool     // steps, or task traces, that fail permanently
	hangs   map[string]bool     // steps, or task traces, that run until they are revoked
	returns map[string][]string // results by step and run, overriding the default
	running []txn.Grant
	hanging []txn.Grant

	forkFrom record.JobID
}

func newUndoScenario(t *testing.T, version uint32) *undoScenario {
	s := &undoScenario{Harness: fsmtest.NewHarness(t), t: t, runs: map[string]int{}, returns: map[string][]string{}, forkFrom: jobA}
	s.Apply(kernel.FinishUpgrade(version), fsmtest.OpenWorker("w", 8, "t", "u"))
	t.Cleanup(func() {
		if !t.Failed() {
			s.Replay(7)
		}
	})
	return s
}

func nameSet(names ...string) map[string]bool {
	all := make(map[string]bool)
	for _, name := range names {
		all[name] = true
	}
	return all
}

// apply applies a command that must be accepted.
func (s *undoScenario) apply(commands ...*fsmpb.Command) {
	s.t.Helper()
	r := s.Apply(commands...)
	for _, a := range r.Answers {
		if a.Refusal != nil && a.Refusal.Code != refusal.CodeCanceled {
			s.t.Fatalf("rejected: %v", a.Refusal)
		}
	}
	for _, g := range r.Grants {
		s.trace = append(s.trace, s.describe(g))
		if (s.hangs[g.Step] && g.Kind != "u") || s.hangs[s.describe(g)] {
			s.hanging = append(s.hanging, g)
		} else {
			s.running = append(s.running, g)
		}
	}
	for _, revoke := range r.Revokes {
		if i := slices.IndexFunc(s.hanging, func(g txn.Grant) bool { return g.Fence == revoke.Fence }); i >= 0 {
			s.running = append(s.running, s.hanging[i])
			s.hanging = slices.Delete(s.hanging, i, i+1)
		}
	}
}

func (s *undoScenario) describe(g txn.Grant) string {
	in := s.Input(g)
	if g.Kind != "u" {
		return g.Step + strings.Repeat("'", int(g.Undone)) + "(" + strings.ReplaceAll(in, `"`, "") + ")"
	}
	var undo struct{ Out json.RawMessage }
	if err := json.Unmarshal([]byte(in), &undo); err != nil {
		s.t.Fatal(err)
	}
	return "-" + g.Step + "(" + strings.ReplaceAll(string(undo.Out), `"`, "") + ")"
}

// do applies the commands, runs the worker until nothing happens for a second, and compares the
// trace with want.
func (s *undoScenario) do(want string, commands ...*fsmpb.Command) {
	s.t.Helper()
	s.trace = nil
	labels := make(map[record.Fence]string)
	s.apply(commands...)
	for idle := 0; idle < 8 || len(s.running) > 0; {
		for _, g := range s.running {
			if _, ok := labels[g.Fence]; !ok && !s.revoked(g) {
				labels[g.Fence] = s.describe(g)
			}
		}
		if len(s.running) == 0 {
			s.Now += 125
			idle++
			s.apply()
			continue
		}
		g := s.running[0]
		s.running, idle = s.running[1:], 0
		s.apply(s.report(g, labels[g.Fence]))
	}
	if diff := cmp.Diff(want, strings.Join(s.trace, " ")); diff != "" {
		s.t.Fatalf("what ran (-want +got):\n%s\ngot: %s", diff, strings.Join(s.trace, " "))
	}
}

func (s *undoScenario) revoked(g txn.Grant) bool { return s.hangs[g.Step] && g.Kind != "u" }

func (s *undoScenario) report(g txn.Grant, label string) *fsmpb.Command {
	if s.dies[label] || (s.dies[g.Step] && g.Kind != "u") {
		return fsmtest.Rejection(g, "no")
	}
	if g.Kind == "u" {
		return fsmtest.Complete(g, "null")
	}
	s.runs[g.Step]++
	if values := s.returns[g.Step]; len(values) > 0 {
		return fsmtest.Complete(g, values[min(s.runs[g.Step], len(values))-1])
	}
	return fsmtest.Complete(g, fmt.Sprintf(`"%s%d"`, g.Step, s.runs[g.Step]))
}

// is checks a job's state, followed by the state of its compensation or by its result.
func (s *undoScenario) is(id record.JobID, want string) {
	s.t.Helper()
	j := s.Job(id)
	got := j.State.String()
	if j.Undo != nil {
		got += " " + j.Undo.State.String()
	} else if j.State == record.JobSuccess {
		got += " " + strings.ReplaceAll(s.Result(id), `"`, "")
	}
	if got != want {
		s.t.Fatalf("the job is %s, want %s (%+v)", got, want, j.Error)
	}
}

func (s *undoScenario) rejects(c *fsmpb.Command, want string) {
	s.t.Helper()
	if r := s.Apply(c).Answers[0].Refusal; r == nil || !strings.Contains(r.Message, want) {
		s.t.Fatalf("the answer is %v, want a refusal with %q", r, want)
	}
}

// childOf returns the child job of a step.
func (s *undoScenario) childOf(parent record.JobID, step uint32) record.JobID {
	return record.JobID(s.M.Disk.Get(record.KeyChild(record.TaskRef{Job: parent, Step: step}))[:16])
}

// fork returns the submission of a fork of the job forkFrom, named name.
func (s *undoScenario) fork(name, from, input string, results map[string][]byte) *fsmpb.Command {
	s.t.Helper()
	v := s.M.View()
	defer v.Close()
	var doc []byte
	if input != "" {
		doc = []byte(input)
	}
	f, err := v.Fork(s.forkFrom, from, doc, results)
	if err != nil {
		s.t.Fatal(err)
	}
	options, err := proto.Marshal(f.Options)
	if err != nil {
		s.t.Fatal(err)
	}
	id := fsmtest.JobID(name)
	return &fsmpb.Command{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{
		Job: id[:], Namespace: "default", Graph: f.Graph, Input: &fsmpb.Value{Inline: f.Input}, Options: options,
	}}}
}

func (s *undoScenario) submit(input string, build func(*dag.Builder)) *fsmpb.Command {
	return fsmtest.Submit("a", fsmtest.Build(s.t, "w", build), input)
}

// plainStep returns a step without compensation, and sagaStep one with it.
func plainStep(input dag.Expr, after ...string) dag.Step {
	return dag.Step{Task: "t", Input: input, After: after}
}

func sagaStep(input dag.Expr, after ...string) dag.Step {
	s := plainStep(input, after...)
	s.Undo = &dag.Undo{Task: "u"}
	return s
}

// oneByOne makes a map run its items in order.
func oneByOne(s dag.Step) dag.Step {
	s.Options.MaxParallel = 1
	return s
}

func when(s dag.Step, value dag.Expr, is bool) dag.Step {
	s.When = []dag.Condition{{Of: value, Is: []dag.Raw{dag.Raw("true")}, Not: !is}}
	return s
}

func delayed(s dag.Step, ms int64) dag.Step {
	s.Options.DelayMS = ms
	return s
}

func finally(s dag.Step) dag.Step {
	s.Finally = true
	return s
}

var (
	in    = dag.Input()
	retry = fsmtest.Retry(jobA)
	zero  = dag.Const([]byte("0"))
)

func raceOf(b *dag.Builder, name string, values ...dag.Expr) dag.Expr {
	return dag.Pick(b.Some(name, values, dag.Options{}), "/values/0")
}
