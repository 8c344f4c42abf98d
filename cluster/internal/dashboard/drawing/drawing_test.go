package drawing

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/jobtree"
	"github.com/fanfold/fanfold/cluster/internal/jobdetail"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// shape returns the task and the dependencies of step i.
type shape func(i int) (task string, after []int)

func treeOf(steps int, of shape, state string) *jobtree.Tree {
	trace := &jobdetail.Trace{Job: &apiv1.JobStatus{Id: "j", CreatedMs: 1}, Steps: make([]jobdetail.Step, steps)}
	for i := range steps {
		task, after := of(i)
		s := &apiv1.StepStatus{Name: fmt.Sprint("s", i), Kind: "task", Task: task, State: state}
		for _, before := range slices.Compact(slices.Sorted(slices.Values(after))) {
			if before >= 0 {
				s.After = append(s.After, fmt.Sprint("s", before))
			}
		}
		if state == "SUCCESS" {
			trace.Steps[i] = jobdetail.Step{BeganMS: int64(1 + i*70_000), EndedMS: int64(1 + (i+1)*70_000)}
		}
		trace.Job.Steps = append(trace.Job.Steps, s)
	}
	return jobtree.Load(trace, jobtree.Location{}, nil, 1)
}

func TestDraw_FiveHundredStepsFitOnAFewCards(t *testing.T) {
	for name, of := range map[string]shape{
		"chain":          func(i int) (string, []int) { return fmt.Sprint("t", i), []int{i - 1} },
		"fan-out":        func(i int) (string, []int) { return fmt.Sprint("t", i), []int{min(i, 1) - 1} },
		"five stages":    func(i int) (string, []int) { return fmt.Sprint("t", i/100), []int{i - 100} },
		"two long lines": func(i int) (string, []int) { return "t", []int{i - 2} },
	} {
		d := Draw(treeOf(500, of, "BLOCKED"))
		seen := map[string]int{}
		for _, c := range d.Cards {
			if c.Node != nil {
				seen[c.Node.Name()]++
			}
			for _, cell := range c.Cells {
				if seen[cell.Name()]++; cell.X+cellSize > c.W || cell.Y+cellSize > c.H {
					t.Errorf("%s: %s is outside its card", name, cell.Name())
				}
			}
		}
		if len(seen) != 500 || len(d.Cards) > 5 || d.W > 1500 || d.H > 700 {
			t.Errorf("%s: %d steps on %d cards, in %d x %d", name, len(seen), len(d.Cards), d.W, d.H)
		}
	}
}

func randomShape(seed uint64) shape {
	return func(i int) (string, []int) {
		r := rand.New(rand.NewPCG(seed, uint64(i)))
		if i/20%3 == 0 {
			return "link", []int{i - 1}
		}
		return fmt.Sprint("t", r.IntN(3)), []int{i - 1 - r.IntN(40), i - 1 - r.IntN(1+int(seed))}
	}
}

// Grouping steps and dropping implied arrows loses no dependency, and invents none.
func TestLinks_FollowTheDependencies(t *testing.T) {
	for seed := range uint64(40) {
		nodes := treeOf(150, randomShape(seed), "SUCCESS").Root.Inner
		groups := groupsOf(nodes)
		links, index := linksOf(nodes, groups), map[*jobtree.Node]int{}
		for i, g := range groups {
			for _, n := range g.nodes {
				index[n] = i
			}
		}
		reachable := func(from, to int) bool {
			for seen, at := []int{from}, 0; at < len(seen); at++ {
				for _, l := range links {
					if l.from == seen[at] && l.to == to {
						return true
					} else if l.from == seen[at] && !slices.Contains(seen, l.to) {
						seen = append(seen, l.to)
					}
				}
			}
			return false
		}
		depends := map[[2]int]bool{}
		for n, to := range index {
			for _, before := range n.After {
				from := index[before]
				if depends[[2]int{from, to}] = true; (from != to && !reachable(from, to)) || (from == to && !groups[to].sequence) {
					t.Fatalf("seed %d: nothing shows that %s follows %s", seed, n.Name(), before.Name())
				}
			}
		}
		for _, l := range links {
			if !depends[[2]int{l.from, l.to}] || reachable(l.to, l.from) {
				t.Fatalf("seed %d: %+v is no dependency, or part of a cycle", seed, l)
			}
		}
	}
}

func TestDraw_CardsStayInPlaceWhileTheJobRuns(t *testing.T) {
	for _, steps := range []int{10, 200} {
		before, after := Draw(treeOf(steps, randomShape(7), "BLOCKED")), Draw(treeOf(steps, randomShape(7), "SUCCESS"))
		if !slices.EqualFunc(before.Cards, after.Cards, func(a, b *Card) bool { return a.X == b.X && a.Y == b.Y && a.W == b.W && a.H == b.H }) {
			t.Errorf("the cards of %d steps have moved", steps)
		}
	}
}

func TestDraw_GivesUpOnThousandsOfCards(t *testing.T) {
	ladder := func(i int) (string, []int) { return "t", []int{i - i%2 - 1, i - i%2 - 2} }
	if Draw(treeOf(maxCards, ladder, "BLOCKED")) == nil || Draw(treeOf(maxCards+1, ladder, "BLOCKED")) != nil {
		t.Error("the limit is not maxCards")
	}
}

func TestCard_OneFailureInAMillionIsVisible(t *testing.T) {
	c := &Card{W: minWidth}
	c.setProgress(&jobtree.Progress{Done: 999_999, Total: 1_000_000, Parts: []jobtree.Count{{Look: jobtree.Succeeded, N: 999_999}, {Look: jobtree.Failed, N: 1}}})
	if red := c.Bar[1]; red.W < 3 || red.X+red.W != c.Right() || c.Trouble != "1 failed" || c.Progress != "99%" {
		t.Errorf("%+v", c)
	}
}

func TestCard_ALongDurationLeavesRoomForTheTitle(t *testing.T) {
	for took, want := range map[string]string{"1 min 3 s": "1 min 3 s", "38 min 38 s": "38 min", "≈ 13 h 20 min": "≈ 13 h", "≈ 999 ms": "≈ 999 ms"} {
		c := &Card{Title: "step-200", Took: took}
		c.W = c.naturalWidth(0)
		if c.fitTexts(0); c.Took != want || c.Title != "step-200" {
			t.Errorf("%s: %+v", took, c)
		}
	}
}

func TestShorten_KeepsBothEnds(t *testing.T) {
	if got := shorten("align-"+strings.Repeat("x", 240)+"-0017", titleFont, 150); !strings.HasPrefix(got, "align") || !strings.HasSuffix(got, "0017") ||
		textWidth(got, titleFont) > 150 {
		t.Error(got)
	}
}
