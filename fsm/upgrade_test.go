package fsm_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// inFlight is a job that starts at cluster version 4 and has to finish correctly at the newest one.
// TestVersion_OldLogsLeadToTheSameState shows that version 4 produces the states of release 0.2.
//
// Tasks pass on the tokens of their input: "e:KEY" for an effect, "i:N" for an item of a list, and
// "s:N" for a signal. The result therefore names everything that it was built on.
type inFlight struct {
	graph   *dag.Graph
	fails   string // "step", "step[item]" or "step#nth run" fails once; the retry follows the upgrade
	effects int    // the number of effects that must remain uncompensated
	items   int    // the number of items that the result must have from the latest list
	signals int    // sent right after the submission; the result must have them in order
}

func inFlightJobs(t *testing.T) map[string]inFlight {
	in := dag.Input()
	effect := func(input dag.Expr, after ...string) dag.Step {
		return dag.Step{Task: "effect", Input: input, After: after, Undo: &dag.Undo{Task: "compensate"}}
	}
	pass := func(input dag.Expr, after ...string) dag.Step {
		return dag.Step{Task: "pass", Input: input, After: after}
	}
	list := func(input dag.Expr) dag.Step { return dag.Step{Task: "list", Input: input} }
	both := func(a, b dag.Expr) dag.Expr {
		return dag.Object(dag.Field{Name: "a", Of: a}, dag.Field{Name: "b", Of: b})
	}
	twoAtATime := func(s dag.Step) dag.Step { s.Options.MaxParallel = 2; return s }
	shipped := func(f func(b *dag.Builder) dag.Expr) *dag.Graph {
		return fsmtest.Build(t, "order", func(b *dag.Builder) { b.Output(b.Task("ship", pass(f(b)))) })
	}
	child := fsmtest.Build(t, "child", func(b *dag.Builder) { b.Output(b.Task("boot", pass(b.Task("create", effect(in))))) })

	saga := shipped(func(b *dag.Builder) dag.Expr {
		return b.Map("take", twoAtATime(effect(b.Task("items", list(b.Task("charge", effect(in)))))))
	})
	mapFirst := shipped(func(b *dag.Builder) dag.Expr {
		return b.Map("take", twoAtATime(effect(b.Task("items", list(in)))))
	})
	nested := shipped(func(b *dag.Builder) dag.Expr {
		return b.Job("vm", child, dag.Step{Input: b.Task("charge", effect(in))})
	})
	beside := shipped(func(b *dag.Builder) dag.Expr {
		return both(b.Job("vm", child, dag.Step{Input: in}), b.Task("charge", effect(in)))
	})
	eachJob := shipped(func(b *dag.Builder) dag.Expr {
		return b.Jobs("vms", child, twoAtATime(dag.Step{Input: b.Task("items", list(in))}))
	})
	paidEachJob := shipped(func(b *dag.Builder) dag.Expr {
		return b.Jobs("vms", child, twoAtATime(dag.Step{Input: b.Task("items", list(b.Task("charge", effect(in))))}))
	})
	race := shipped(func(b *dag.Builder) dag.Expr {
		return b.Some("first", []dag.Expr{b.Task("air", effect(in)), b.Task("sea", effect(in))}, dag.Options{})
	})
	approved := shipped(func(b *dag.Builder) dag.Expr {
		paid := b.Task("charge", effect(in))
		first := b.Task("note", pass(b.Signal("first", dag.Step{Task: "go", Input: in, After: []string{"charge"}})))
		return both(both(paid, first), b.Signal("second", dag.Step{Task: "go", Input: in, After: []string{"note"}}))
	})
	loop := fsmtest.Build(t, "loop", func(b *dag.Builder) {
		signal := b.Signal("next", dag.Step{Task: "go", Input: in})
		state := b.Task("apply", pass(both(in, signal)))
		b.Again(dag.Again{
			When:  []dag.Condition{{Of: dag.Pick(signal, "/value"), Is: []dag.Raw{dag.Raw(`"s:4"`)}, Not: true}},
			Input: state,
		})
		b.Output(state)
	})
	return map[string]inFlight{
		"saga":                          {graph: saga, effects: 4, items: 3},
		"saga, last step fails":         {graph: saga, fails: "ship", effects: 4, items: 3},
		"saga, item fails":              {graph: saga, fails: "take[1]", effects: 4, items: 3},
		"map, item fails":               {graph: mapFirst, fails: "take[1]", effects: 3, items: 3},
		"child":                         {graph: nested, effects: 2},
		"child fails":                   {graph: nested, fails: "boot", effects: 2},
		"child succeeds, parent fails":  {graph: nested, fails: "ship", effects: 2},
		"independent child":             {graph: beside, fails: "ship", effects: 2},
		"child per item":                {graph: eachJob, effects: 3, items: 3},
		"child per item, one fails":     {graph: eachJob, fails: "boot#2", effects: 3, items: 3},
		"child per item, parent fails":  {graph: eachJob, fails: "ship", effects: 3, items: 3},
		"paid children, one fails":      {graph: paidEachJob, fails: "boot#2", effects: 4, items: 3},
		"race, last step fails":         {graph: race, fails: "ship", effects: 1},
		"buffered signals":              {graph: approved, effects: 1, signals: 2},
		"consumed signals, then a fail": {graph: approved, fails: "ship", effects: 1, signals: 2},
		"continue-as-new":               {graph: loop, signals: 4},
	}
}

// TestUpgrade_JobsInFlightFinishCorrectly raises the version before each entry of a job's life in
// turn: mid-saga, mid-compensation, while it awaits its retry, with children running, and so on.
func TestUpgrade_JobsInFlightFinishCorrectly(t *testing.T) {
	stride := 2 // the default run upgrades before every second entry
	if testrun.Nightly() {
		stride = 1
	}
	for name, job := range inFlightJobs(t) {
		t.Run(name, func(t *testing.T) {
			for at, more := 0, true; more; at += stride {
				t.Run(fmt.Sprint("after entry ", at), func(t *testing.T) {
					more = false
					u := &upgradeRun{
						Harness: fsmtest.NewHarness(t), inFlight: job, before: at,
						standing: map[string]bool{}, compensated: map[string]bool{},
					}
					u.run()
					more = u.before <= 0
					u.checkResult()
				})
			}
		})
	}
}

type upgradeRun struct {
	*fsmtest.Harness
	inFlight
	before                int // entries that remain until the upgrade
	granted               []txn.Grant
	standing, compensated map[string]bool // keys of effects that are in force, and that were compensated
	lastList              []string
	listed, seen          int
}

var tokens = regexp.MustCompile(`"([eis]:[^"]+)"`)

func tokensIn(doc string) (all []string) {
	for _, m := range tokens.FindAllStringSubmatch(doc, -1) {
		if !slices.Contains(all, m[1]) {
			all = append(all, m[1])
		}
	}
	return all
}

func (u *upgradeRun) apply(cmds ...*fsmpb.Command) {
	r := u.Apply(cmds...)
	u.granted = append(u.granted, r.Grants...)
	for i, a := range r.Answers {
		if a.Refusal != nil && a.Refusal.Code != refusal.CodeCanceled {
			u.T.Fatalf("%v: %v", cmds[i], a.Refusal)
		}
	}
}

func (u *upgradeRun) upgrade() {
	if u.M.Version() < meta.Version {
		u.Reopen()
		u.apply(kernel.FinishUpgrade(meta.Version))
	}
}

func (u *upgradeRun) run() {
	id := fsmtest.JobID("a")
	u.apply(kernel.FinishUpgrade(meta.Version4), fsmtest.OpenWorker("w", 3, "effect", "compensate", "pass", "list"),
		fsmtest.Submit("a", u.graph, `[]`))
	for n := range u.signals {
		u.apply(fsmtest.Signal(id, "", "", fmt.Sprintf(`"s:%d"`, n+1)))
	}
	retries := u.fails != ""
	u.drain()
	u.upgrade()
	if retries {
		if state := u.Job(id).State; state != record.JobFailure {
			u.T.Fatalf("the job is %s before its retry", state)
		}
		u.drain()
		u.apply(fsmtest.Retry(id))
		u.drain()
	}
}

// drain runs tasks, and lets time pass, until nothing more is granted.
func (u *upgradeRun) drain() {
	pauses := []int64{1, 100, 1000, 1000}
	for idle := 0; idle < len(pauses); {
		if u.before == 0 {
			u.upgrade()
		}
		if u.M.Version() < meta.Version {
			u.before--
		}
		if len(u.granted) == 0 {
			u.Now += pauses[idle]
			idle++
			u.apply()
			continue
		}
		g := u.granted[0]
		idle, u.granted = 0, u.granted[1:]
		u.apply(u.work(g))
	}
}

func (u *upgradeRun) work(g txn.Grant) *fsmpb.Command {
	input := u.Input(g)
	if g.Kind == "compensate" {
		var undo struct{ Key string }
		if err := json.Unmarshal([]byte(input), &undo); err != nil {
			u.T.Fatal(err)
		}
		delete(u.standing, "e:"+undo.Key)
		u.compensated["e:"+undo.Key] = true
		return fsmtest.Complete(g, `true`)
	}
	if step, _, _ := strings.Cut(u.fails, "#"); g.Step == step {
		u.seen++
	}
	if slices.Contains([]string{g.Step, fmt.Sprintf("%s[%d]", g.Step, g.Task.Shard), fmt.Sprintf("%s#%d", g.Step, u.seen)}, u.fails) {
		u.fails = ""
		return fsmtest.Failure(g, "declined", true)
	}
	have := tokensIn(input)
	var result any = have
	switch g.Kind {
	case "effect":
		key := fmt.Sprintf("e:%s/%s/%d", g.Task.Job, g.Step, g.Task.Shard) // as sdk.Key
		if g.Undone > 0 {
			key += fmt.Sprint("/", g.Undone)
		}
		if !u.compensated[key] {
			u.standing[key] = true
		}
		result = append(have, key)
	case "list":
		var items [][]string
		u.lastList = nil
		for ; len(items) < 3; u.listed++ {
			u.lastList = append(u.lastList, fmt.Sprint("i:", u.listed))
			items = append(items, append(slices.Clone(have), u.lastList[len(items)]))
		}
		result = items
	}
	doc, err := json.Marshal(result)
	if err != nil {
		u.T.Fatal(err)
	}
	return fsmtest.Complete(g, string(doc))
}

func (u *upgradeRun) checkResult() {
	id := fsmtest.JobID("a")
	if state := u.Job(id).State; state != record.JobSuccess {
		u.T.Fatalf("the job is %s\n%s", state, u.M.Dump())
	}
	got := map[byte][]string{}
	for _, token := range tokensIn(u.Result(id)) {
		got[token[0]] = append(got[token[0]], token)
	}
	slices.Sort(got['e'])
	if standing := slices.Sorted(maps.Keys(u.standing)); len(standing) != u.effects || !slices.Equal(got['e'], standing) {
		u.T.Errorf("want %d effects; the result builds on %v, and %v stand", u.effects, got['e'], standing)
	}
	if len(got['i']) != u.items || !slices.Equal(got['i'], u.lastList) {
		u.T.Errorf("the result has the items %v, want %v", got['i'], u.lastList)
	}
	if want := []string{"s:1", "s:2", "s:3", "s:4"}[:u.signals]; !slices.Equal(got['s'], want) {
		u.T.Errorf("the result has the signals %v, want %v", got['s'], want)
	}
}
