package jobindex

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
)

// textWorld is a machine with jobs to search.
type textWorld struct {
	*fsmtest.Harness
	t    *testing.T
	jobs []fsm.JobID
}

func newTextWorld(t *testing.T) *textWorld {
	s := &textWorld{Harness: fsmtest.NewHarness(t), t: t}
	s.M.Opts.CheckInvariants = false
	s.Apply(fsmtest.OpenWorker("w", 1000, "t"))
	return s
}

// idOf makes ids that grow, and look like none of the other texts.
func idOf(i int) (id fsm.JobID) {
	copy(id[:], fmt.Sprintf("%04d", i))
	sum := fsmtest.JobID(fmt.Sprint(i))
	copy(id[4:], sum[:])
	return id
}

// add submits a job of a workflow, and returns what was granted.
func (s *textWorld) add(workflow, key, input string) []fsm.Grant {
	s.t.Helper()
	name, id := fmt.Sprint(len(s.jobs)), idOf(len(s.jobs))
	g := fsmtest.Build(s.t, workflow, func(b *dag.Builder) { b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Input()})) })
	c := fsmtest.WithOptions(fsmtest.Submit(name, g, input), &fsmpb.JobOptions{Headers: map[string]string{"tenant": "Tenant " + name}})
	c.GetSubmitJob().Key, c.GetSubmitJob().Job = key, id[:]
	s.jobs = append(s.jobs, id)
	return s.Apply(c).Grants
}

// search finds all jobs page by page, and returns their positions in jobs.
func (s *textWorld) search(f *TextIndex, text string, limit int) (found []int) {
	s.t.Helper()
	v := s.M.View()
	defer v.Close()
	var last fsm.JobID
	for after := (fsm.JobID{}); ; {
		page, err := f.Find(v, TextQuery{Namespace: "default", Text: text, After: after, Limit: limit})
		if err != nil {
			s.t.Fatal(err)
		}
		for _, j := range page.Jobs {
			if !last.IsZero() && compare(j.ID, last) >= 0 {
				s.t.Fatalf("%q: job %s comes after %s", text, j.ID, last)
			}
			last = j.ID
			found = append(found, slices.Index(s.jobs, j.ID))
		}
		if after = page.Next; after.IsZero() {
			slices.Sort(found)
			return found
		}
	}
}

// A search finds the same whether the index has all jobs, some or none, and however long its pages
// are.
func TestFind_IsTheSameWithAndWithoutAnIndex(t *testing.T) {
	s := newTextWorld(t)
	const n = 300
	var later []fsm.Grant
	add := func(i int) {
		grants := s.add([]string{"Mails", "reports"}[i%2], fmt.Sprintf("key-%d", i), fmt.Sprintf(`{"Order":"A-%03d"}`, i))
		if i%5 == 0 {
			s.Apply(fsmtest.Failure(grants[0], fmt.Sprintf("Card %d was refused", i), true))
		} else if i%7 == 0 {
			s.Apply(fsmtest.Complete(grants[0], "1"))
		} else if i%11 == 0 && i < n {
			later = append(later, grants[0])
		}
	}
	for i := range n {
		add(i)
	}
	indexed := func(room int, whole bool) *textTable {
		t.Helper()
		v := s.M.View()
		defer v.Close()
		x, err := buildTextTable(v, room, func() bool { return true })
		if err != nil || x.whole != whole || (x.jobs == n) != whole || x.jobs == 0 {
			t.Fatalf("with room for %d bytes the index has %d of %d jobs, %v", room, x.jobs, n, err)
		}
		return x
	}
	half, whole := indexed(10_000, false), indexed(1<<20, true)
	half.takenMS, whole.takenMS = 0, 0 // the machine has its own clock
	for _, grant := range later {
		s.Apply(fsmtest.Failure(grant, "Too late", true))
	}
	for i := n; i < n+50; i++ { // what no index has
		add(i)
	}
	for text, want := range map[string]func(i int) bool{
		"a-01":                  func(i int) bool { return i/10 == 1 },
		"KEY-33":                func(i int) bool { return i == 33 || i/10 == 33 },
		"card 1":                func(i int) bool { return i%5 == 0 && fmt.Sprint(i)[0] == '1' },
		"too late":              func(i int) bool { return i < n && i%11 == 0 && i%5 != 0 && i%7 != 0 },
		"refused":               func(i int) bool { return i%5 == 0 },
		"mail":                  func(i int) bool { return i%2 == 0 },
		"tenant 7":              func(i int) bool { return fmt.Sprint(i)[0] == '7' },
		"nowhere":               func(int) bool { return false },
		idOf(42).String()[8:22]: func(i int) bool { return i == 42 },
	} {
		var all []int
		for i := range n + 50 {
			if want(i) {
				all = append(all, i)
			}
		}
		for name, x := range map[string]*textTable{"half": half, "whole": whole} {
			for _, limit := range []int{1000, 7} {
				f := &TextIndex{open: s.M.View}
				f.current = x
				if diff := cmp.Diff(all, s.search(f, text, limit)); diff != "" {
					t.Errorf("%q with the %s index, %d on a page (-want +got):\n%s", text, name, limit, diff)
				}
			}
		}
		if diff := cmp.Diff(all, s.search(NewText(s.M.View), text, 10)); diff != "" {
			t.Errorf("%q with an index that is made meanwhile (-want +got):\n%s", text, diff)
		}
	}
}

// IDs come from the submitters' clocks, and IDs of the same millisecond have no order.
func TestFind_ANewJobMayHaveAnOlderID(t *testing.T) {
	s := newTextWorld(t)
	s.add("mails", "first", `1`)
	f := NewText(s.M.View)
	for len(s.search(f, "first", 9)) != 1 || f.table() == nil {
	}
	late := before(s.jobs[0], 300*time.Millisecond)
	g := fsmtest.Build(t, "late", func(b *dag.Builder) { b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Input()})) })
	c := fsmtest.Submit("late", g, `1`)
	c.GetSubmitJob().Job, s.jobs = late[:], append(s.jobs, late)
	s.Apply(c)
	for _, limit := range []int{1, 9} {
		if diff := cmp.Diff([]int{0, 1}, s.search(f, "t", limit)); diff != "" {
			t.Errorf("pages of %d: %s", limit, diff)
		}
	}
}
