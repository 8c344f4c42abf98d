package dag

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// rerunGraph builds a graph from lines of the form "name kind dependency...". A dependency with
// the prefix "after:" is an After; the others make the input. Steps that nothing needs are output.
func rerunGraph(t *testing.T, lines ...string) *Graph {
	t.Helper()
	inner := NewBuilder("inner")
	inner.Output(inner.Task("t", Step{Task: "t", Input: Input()}))
	child, err := inner.Build()
	if err != nil {
		t.Fatal(err)
	}
	b := NewBuilder("w")
	for _, line := range lines {
		words := strings.Fields(line)
		name, s := words[0], Step{Task: "t", Input: Input()}
		var values []Expr
		for _, d := range words[2:] {
			if after, ok := strings.CutPrefix(d, "after:"); ok {
				s.After = append(s.After, after)
			} else {
				values = append(values, Result(d))
			}
		}
		if len(values) == 1 {
			s.Input = values[0]
		} else if len(values) > 1 {
			s.Input = First(values...)
		}
		switch words[1] {
		case "task":
			b.Task(name, s)
		case "finally":
			s.Finally = true
			b.Task(name, s)
		case "map":
			b.Map(name, s)
		case "fold":
			b.Fold(name, s)
		case "child":
			b.Job(name, child, s)
		case "race", "letrun":
			b.Some(name, values, Options{LetRun: words[1] == "letrun"})
		}
	}
	b.Output(Const([]byte("null")))
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// rerunHistory reads one word for each step: "-" for a step that never began, or letters for
// began, succeeded, compensated, not taken and forced, and the digit of a race's winner.
func rerunHistory(text string) (all []StepHistory) {
	for word := range strings.FieldsSeq(text) {
		has := func(letter string) bool { return strings.Contains(word, letter) }
		h := StepHistory{Began: has("b") || has("s"), Succeeded: has("s"), Compensated: has("c"), NotTaken: has("n"), Forced: has("f")}
		if i := strings.IndexAny(word, "0123456789"); i >= 0 {
			h.Winners = []int{int(word[i] - '0')}
		}
		all = append(all, h)
	}
	return all
}

func TestRerun(t *testing.T) {
	chain := []string{"a task", "b task a", "c task b"}
	race := []string{"a task", "b task", "r race a b", "z task r"}
	branch := []string{"x task", "yes task x", "no task x", "z task yes no"}
	fallback := []string{"a task", "b map after:a", "r race a b"}
	for _, c := range []struct {
		name          string
		steps         []string
		history, want string
	}{
		{"what succeeded is kept", chain, "s b -", "keep resume resume"},
		{"compensation resets all that follows", chain, "sc s b", "repeat reset reset"},
		{"After counts", []string{"a task", "b task after:a", "c task"}, "sc s s", "repeat reset keep"},
		{"an unknown outcome that was compensated resets nothing", chain, "s bc -", "keep repeat resume"},
		{"a fork resets its step and what follows", chain, "s sf s", "keep reset reset"},
		{"a failed map resumes with its fold", []string{"m map", "f fold m"}, "b b", "resume resume"},
		{"a compensated map takes its fold along", []string{"m map", "f fold m"}, "bc b", "repeat reset"},
		{"a failed child resumes", []string{"a task", "k child a"}, "s b", "keep resume"},
		{"a compensated child runs again in place", []string{"k child", "z task k"}, "sc b", "resume reset"},
		{"a child after a compensated step is replaced", []string{"a task", "k child a"}, "sc b", "repeat reset"},
		{"a decided branch stays decided", branch, "s s n b", "keep keep omit resume"},
		{"what follows a branch that was not taken is omitted", []string{"a task", "b task a", "z task"}, "n - b", "omit omit resume"},
		{"a branch is decided again when its condition runs again", branch, "sc s n b", "repeat reset reset reset"},
		{"staleness passes through a skipped step", []string{"a task", "b task a", "c task after:b"}, "sc n s", "repeat reset reset"},
		{"the compensation of a loser does not reopen its race", race, "s sc s0 b", "keep omit keep resume"},
		{"the compensation of the winner does", race, "sc bc s0 b", "repeat repeat reset reset"},
		{"a reopened race resumes a loser that had no effect", race, "sc b s0 b", "repeat resume reset reset"},
		{"a failed race runs all branches again", race, "b b - -", "resume resume resume resume"},
		{"a losing chain stays out", []string{"a task", "b task a", "w task", "r race b w", "z task r"}, "sc s s s1 b", "omit keep keep keep resume"},
		{"a losing chain is reset when its race reopens",
			[]string{"a task", "b task a", "w task", "r race b w", "z task r"}, "sc s sc s1 b", "repeat reset repeat reset reset"},
		{"a shared ancestor of a loser reopens the race",
			[]string{"x task", "a task", "b task x", "r race a b", "z task r after:x"}, "sc s b s0 b", "repeat keep reset reset reset"},
		{"a race inside a loser stays out",
			[]string{"a task", "b task", "i race a b", "w task", "r race i w", "z task r"}, "sc b s0 s s1 b", "omit omit keep keep keep resume"},
		{"an unfinished LetRun branch resumes", []string{"a task", "b task", "r letrun a b", "z task r"}, "s b s0 b", "keep resume keep resume"},
		{"a step stays failed when a fallback keeps its work", fallback, "b b -", "omit resume resume"},
		{"a fallback without work lets the first choice run again", []string{"a task", "b task after:a", "r race a b"}, "b b -", "resume resume resume"},
		{"finally runs again with any other step", []string{"a task", "f finally"}, "b c", "resume repeat"},
		{"finally is kept when only another one failed", []string{"a task", "f finally", "g finally"}, "s s b", "keep keep resume"},
		{"finally follows a compensated step", []string{"a task", "f finally", "g finally"}, "sc s b", "repeat repeat resume"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got []string
			for _, action := range rerunGraph(t, c.steps...).Rerun(rerunHistory(c.history)) {
				got = append(got, action.String())
			}
			if diff := cmp.Diff(strings.Fields(c.want), got); diff != "" {
				t.Errorf("steps %q after %q (-want +got):\n%s", c.steps, c.history, diff)
			}
		})
	}
}

func TestLosers(t *testing.T) {
	for _, c := range []struct {
		name          string
		steps         []string
		history, want string
	}{
		{"a shared prefix is needed", []string{"x task", "a task x", "b task x", "r race a b"}, "s s b s0", "b"},
		{"a step that others need is outside the race", []string{"a task", "b task", "c task b", "r race a b"}, "s s s s0", ""},
		{"the branch before a fallback loses", []string{"a task", "b task a", "c task after:b", "r race b c"}, "s b s s1", "b a"},
		{"a skipped step on the winning branch passes the need on",
			[]string{"a task", "b task a", "c task after:b", "d task", "r race c d"}, "s n s b s0", "d b"},
		{"nothing loses with LetRun", []string{"a task", "b task", "r letrun a b"}, "s b s0", ""},
		{"everything loses when the race is skipped", []string{"a task", "b task", "r letrun a b"}, "s b n", "b a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := rerunGraph(t, c.steps...)
			race, _ := g.Lookup("r")
			var got []string
			for _, id := range g.Losers(race, rerunHistory(c.history)) {
				got = append(got, g.Step(id).Name)
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("the losers are %q, want %q", got, c.want)
			}
		})
	}
}

func TestFinally_IsValidated(t *testing.T) {
	task := Step{Task: "t", Input: Input()}
	finally := Step{Task: "t", Input: Input(), Finally: true}
	for want, build := range map[string]func(*Builder){
		"depends on the finally step": func(b *Builder) { b.Output(b.Task("a", Step{Task: "t", Input: b.Task("f", finally)})) },
		"reads the finally step":      func(b *Builder) { b.Task("a", task); b.Output(b.Task("f", finally)) },
		"only finally steps":          func(b *Builder) { b.Task("f", finally); b.Output(Input()) },
		"must be a single task":       func(b *Builder) { b.Map("f", finally); b.Output(b.Task("a", task)) },
	} {
		b := NewBuilder("w")
		build(b)
		_, err := b.Build()
		wantProblem(t, err, want)
	}
}
