package jobtree

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/cluster/internal/jobdetail"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	created = 1000
	now     = 100_000
)

// cluster holds jobs by ID, and counts the reads.
type cluster struct {
	jobs    map[string]*jobdetail.Trace
	journal []*apiv1.JournalEntry // of every function
	reads   int
}

type job struct{ *jobdetail.Trace }

func (c *cluster) job(id, state string, createdMS, finishedMS int64) job {
	if c.jobs == nil {
		c.jobs = map[string]*jobdetail.Trace{}
	}
	c.jobs[id] = &jobdetail.Trace{Job: &apiv1.JobStatus{Id: id, Workflow: id, State: state, CreatedMs: createdMS, FinishedMs: finishedMS}}
	return job{c.jobs[id]}
}

// step adds a step. A task that has begun gets one attempt.
func (j job) step(name, kind, state string, began, ended int64, after ...string) *jobdetail.Step {
	j.Job.Steps = append(j.Job.Steps, &apiv1.StepStatus{Name: name, Kind: kind, Task: name, State: state, After: after})
	j.Steps = append(j.Steps, jobdetail.Step{BeganMS: began, EndedMS: ended})
	s := &j.Steps[len(j.Steps)-1]
	if kind == "task" && began != 0 {
		s.Attempts = []*apiv1.Attempt{{Number: 1, State: strings.NewReplacer("DEAD", "ERROR", "UNDONE", "SUCCESS").Replace(state), BeganMs: began, EndedMs: ended}}
	}
	return s
}

// adopt makes child a job of j's last step.
func (j job) adopt(child job, item uint64) {
	s := &j.Steps[len(j.Steps)-1]
	s.Children, s.ChildCount = append(s.Children, child.Job.GetId()), s.ChildCount+1
	child.Job.PartOf, child.Job.PartStep, child.Job.PartItem = j.Job.GetId(), j.Job.GetSteps()[len(j.Steps)-1].GetName(), item
}

// open loads the tree of a page's address.
func (c *cluster) open(t *testing.T, address string) *Tree {
	t.Helper()
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	at := ParseLocation(u.Query())
	return Load(c.jobs[at.Job], at, c, now)
}

func (c *cluster) Job(id string) (*jobdetail.Trace, error) {
	if c.reads++; c.jobs[id] == nil {
		return nil, errors.New("purged")
	}
	return c.jobs[id], nil
}

// saga is an order whose payment is a child job with a child of its own. Shipping fails, and the
// order is compensated.
func saga() *cluster {
	c := new(cluster)
	order, payment := c.job("order", "FAILURE", created, 5000), c.job("payment", "SUCCESS", created, 3000)
	bank, undo := c.job("bank", "SUCCESS", created, 3000), c.job("undo", "SUCCESS", 5000, 6001)
	bank.step("charge", "task", "SUCCESS", 1001, 3000)
	payment.step("call", "job", "SUCCESS", created, 3000)
	payment.adopt(bank, 0)
	order.step("reserve", "task", "UNDONE", created, 1500)
	order.step("pay", "job", "SUCCESS", created, 3000)
	order.adopt(payment, 0)
	order.step("ship", "task", "DEAD", 4000, 5000, "reserve", "pay")
	order.step("mail", "task", "SKIPPED", 0, 0, "ship")
	order.Job.Error, order.Job.Undo = &apiv1.TaskError{Step: "ship"}, &apiv1.UndoStatus{Id: "undo", State: "UNDONE"}
	undo.step("reserve", "task", "SUCCESS", 5000, 6001)
	undo.Job.UndoOf = "order"
	return c
}

func paths(nodes []*Node) string {
	var all []string
	for _, n := range nodes {
		all = append(all, strings.ReplaceAll(n.Path(), " › ", "/"))
	}
	return strings.Join(all, " ")
}

func (t *Tree) find(path string) (found *Node) {
	t.Root.each(func(n *Node) {
		if paths([]*Node{n}) == path {
			found = n
		}
	})
	return found
}

func TestTree_ExpandsInPlace(t *testing.T) {
	c := saga()
	tree := c.open(t, "job?id=order")
	for _, step := range []struct{ toggle, want string }{
		{"pay", "reserve pay pay/call ship mail Compensation"},
		{"Compensation", "reserve pay pay/call ship mail Compensation Compensation/reserve"},
		{"pay/call", "reserve pay pay/call pay/call/charge ship mail Compensation Compensation/reserve"},
		{"pay", "reserve pay ship mail Compensation Compensation/reserve"},
	} {
		tree = c.open(t, tree.find(step.toggle).ToggleHref())
		if got := paths(tree.Visible()); got != step.want {
			t.Fatalf("after toggling %s: %s", step.toggle, got)
		}
	}
}

func TestTree_TheSelectionIsVisibleInEveryView(t *testing.T) {
	c := saga()
	for _, n := range c.open(t, "job?id=order&open=all").Visible() {
		at, _, _ := strings.Cut(n.Href(), "&open")
		for _, view := range []string{"", "timeline", "steps", "events"} {
			tree := c.open(t, c.open(t, at).At.In(view).String())
			if tree.Selected == nil || tree.Selected.Path() != n.Path() || !slices.Contains(tree.Visible(), tree.Selected) {
				t.Errorf("%s in view %q does not show %s", at, view, n.Path())
			}
		}
	}
	tree := c.open(t, "job?id=order&of=bank&step=charge")
	if got := paths(c.open(t, tree.find("ship").Href()).Visible()); !strings.Contains(got, "charge") {
		t.Errorf("selecting another step has collapsed the graph: %s", got)
	}
	if tree = c.open(t, tree.find("pay").ToggleHref()); tree.AnyOpen() || tree.Selected != nil {
		t.Errorf("the selection keeps its ancestor from collapsing: %s", tree.At)
	}
}

func TestTree_FindsASelectedChildThatTheTraceLeavesOut(t *testing.T) {
	c := new(cluster)
	parent := c.job("parent", "RUNNING", created, 0)
	parent.step("each", "jobs", "WAITING", created, 0)
	child := c.job("child", "RUNNING", created, 0)
	child.step("work", "task", "PENDING", 0, 0)
	parent.adopt(child, 501)
	parent.Steps[0].Children = []string{"purged"}
	if tree := c.open(t, "job?id=parent&of=child"); tree.Selected == nil || tree.Selected.Path() != "each › item 500" {
		t.Errorf("%s", paths(tree.Visible()))
	}
	c.job("stranger", "RUNNING", created, 0).step("work", "task", "PENDING", 0, 0)
	if tree := c.open(t, "job?id=parent&of=stranger&step=work"); tree.Selected != nil {
		t.Errorf("a step of an unrelated job is selected")
	}
}

func TestTree_LimitsItsReadsAndPrefersWhatIsExpanded(t *testing.T) {
	c := new(cluster)
	parent := c.job("parent", "RUNNING", created, 0)
	for i := range 2 * maxJobs {
		parent.step(fmt.Sprint("s", i), "job", "WAITING", created, 0)
		child := c.job(fmt.Sprint("c", i), "RUNNING", created, 0)
		child.step("work", "task", "PENDING", 0, 0)
		parent.adopt(child, 0)
	}
	last := c.open(t, "job?id=parent").find(fmt.Sprint("s", 2*maxJobs-1))
	c.reads = 0
	if tree := c.open(t, last.ToggleHref()); tree.find(last.Name()+"/work") == nil || tree.Cut || c.reads != maxJobs {
		t.Errorf("%d reads, cut %t", c.reads, tree.Cut)
	}
	if !c.open(t, "job?id=parent&open=all").Cut {
		t.Error("the page does not say that jobs are missing")
	}
}

func TestTree_HasEachJobOnce(t *testing.T) {
	c := saga()
	c.jobs["undo"].Job.Undo = &apiv1.UndoStatus{Id: "order"}
	if got := paths(c.open(t, "job?id=order&open=all").Visible()); !strings.HasSuffix(got, "Compensation/reserve Compensation/Compensation") {
		t.Error(got)
	}
}

func TestEvents_IncludeChildrenAndCompensationWithCausesFirst(t *testing.T) {
	events, _ := saga().open(t, "job?id=order&view=events").Events([]Event{{AtMS: 4500, What: "PauseJob"}})
	var got []string
	for _, e := range events {
		where := ""
		if e.Node != nil {
			where = paths([]*Node{e.Node})
		}
		got = append(got, fmt.Sprint(e.AtMS, " ", where, ": ", e.What))
	}
	if diff := cmp.Diff([]string{
		"1000 : job created", "1000 reserve: attempt 1 started", "1000 pay: child job created", "1000 pay/call: child job created",
		"1001 pay/call/charge: attempt 1 started", "1500 reserve: attempt 1 succeeded",
		"3000 pay/call/charge: attempt 1 succeeded", "3000 pay/call: child job succeeded", "3000 pay: child job succeeded",
		"4000 ship: attempt 1 started", "4500 : PauseJob", "5000 ship: attempt 1 failed", "5000 : job failed",
		"5000 Compensation: compensation created", "5000 Compensation/reserve: attempt 1 started",
		"6001 Compensation/reserve: attempt 1 succeeded", "6001 Compensation: compensation succeeded",
	}, got); diff != "" {
		t.Error(diff)
	}
}

// With enough workers, a job takes as long as its longest path, which is found here by trying all.
func TestCriticalPath_IsTheLongestPath(t *testing.T) {
	for seed := range uint64(200) {
		r, c := rand.New(rand.NewPCG(seed, 0)), new(cluster)
		j := c.job("j", "SUCCESS", created, 0)
		took, after := map[string]int64{}, map[string][]string{}
		var longestTo func(string) int64
		longestTo = func(name string) (before int64) {
			for _, other := range after[name] {
				before = max(before, longestTo(other))
			}
			return before + took[name]
		}
		for i := range 2 + r.IntN(12) {
			name := fmt.Sprint(i)
			for _, before := range r.Perm(i)[:min(i, r.IntN(4))] {
				after[name] = append(after[name], fmt.Sprint(before))
			}
			if r.IntN(5) == 0 && i > 0 {
				j.step(name, "task", "SKIPPED", 0, 0, after[name]...)
				continue
			}
			took[name] = int64(r.IntN(20)) * 100
			end := created + longestTo(name)
			j.step(name, "task", "SUCCESS", end-took[name], end, after[name]...)
			j.Job.FinishedMs = max(j.Job.FinishedMs, end)
		}
		sum, last := int64(0), (*Node)(nil)
		for _, n := range c.open(t, "job?id=j").Visible() {
			if !n.Critical {
				continue
			}
			if last != nil && !slices.Contains(n.After, last) {
				t.Fatalf("seed %d: %s does not follow %s", seed, n.Name(), last.Name())
			}
			sum, last = sum+took[n.Name()], n
		}
		if want := j.Job.GetFinishedMs() - created; sum != want {
			t.Fatalf("seed %d: the path takes %d ms, and the job %d ms", seed, sum, want)
		}
	}
}

func TestCriticalPath_SpecialSteps(t *testing.T) {
	for want, build := range map[string]func(j job){
		"plan 1 s, each ≈ 4 s after 3 s, sum 2 s": func(j job) { // the map is too large to read
			j.step("plan", "task", "SUCCESS", 1000, 2000)
			j.step("quick", "task", "SUCCESS", 2000, 3000, "plan")
			j.step("each", "map", "SUCCESS", 5000, 0, "plan").Sampled = true
			j.step("sum", "task", "SUCCESS", 9000, 11_000, "quick", "each")
		},
		"fast 1 s, race 0 ms, next 5 s": func(j job) {
			j.step("fast", "task", "SUCCESS", 1000, 2000)
			j.step("canceled", "task", "SKIPPED", 1000, 2000)
			j.step("left", "task", "SUCCESS", 1000, 3000)
			j.step("race", "some", "SUCCESS", 0, 2000, "fast", "canceled", "left")
			j.step("next", "task", "SUCCESS", 2000, 7000, "race")
		},
		"stuck 1 min 39 s": func(j job) {
			j.step("stuck", "task", "STARTED", 1000, 0)
			j.step("done", "task", "SUCCESS", 1000, 90_000)
			j.step("recent", "task", "STARTED", 90_000, 0, "done")
		},
		"ask 1 s, answer 6.5 s": func(j job) { // the start of a finished wait is not stored
			j.step("ask", "task", "SUCCESS", 1000, 2000)
			j.step("answer", "signal", "SUCCESS", 0, 8500, "ask")
		},
		"new 1 s": func(j job) { // a fork has the results of an older job
			j.step("reused", "task", "SUCCESS", 100, 900)
			j.step("new", "task", "SUCCESS", 1000, 2000, "reused")
		},
	} {
		c := new(cluster)
		build(c.job("j", "RUNNING", created, 0))
		var got []string
		for _, n := range c.open(t, "job?id=j").CriticalPath().Steps {
			got = append(got, strings.TrimSuffix(n.Name()+" "+n.Took()+" after "+n.Waited(), " after "))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%q, want %s", got, want)
		}
	}
}

func TestTimeline_ShowsTheWaitAndTheOutcomeOfAnAttempt(t *testing.T) {
	tree := saga().open(t, "job?id=order")
	line := tree.Timeline()
	if diff := cmp.Diff([]string{"0", "2 s", "4 s", "6 s", "8 s"}, line.Ticks); diff != "" { // the compensation ends after 5.001 s
		t.Error(diff)
	}
	if diff := cmp.Diff([]Span{{"20.00%", "20.00%", ""}, {"30.00%", "10.00%", Failed}}, line.Spans(tree.find("ship"))); diff != "" {
		t.Error(diff)
	}
	if spans := line.Spans(tree.find("mail")); spans != nil {
		t.Errorf("a skipped step has %v", spans)
	}
}
