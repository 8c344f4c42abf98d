package metrichistory

import (
	"bytes"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmtest"
)

type node struct {
	*fsmtest.Harness
	Recorder
}

func newNode(t *testing.T) *node {
	n := &node{Harness: fsmtest.NewHarness(t), Store: New()}
	n.M.Opts.CheckInvariants = false
	n.Follow(n.M, 0)
	n.Apply(fsm.FinishUpgrade(fsm.Version))
	return n
}

func (n *node) record() { n.Record(Moment{WallMS: n.Wall(), Cluster: "c", Leader: "n1", Term: 1}) }

func (n *node) submit(job, task string) []fsm.Grant {
	g := fsmtest.Build(n.T, task, func(b *dag.Builder) { b.Output(b.Task("s", dag.Step{Task: task, Input: dag.Input()})) })
	return n.Apply(fsmtest.Submit(job, g, "1")).Grants
}

// sum adds up the counts of a range, and takes the highest of the rest.
func sum(r Range) (t Point) {
	for _, p := range r.Points {
		t.Started, t.Succeeded, t.Failed, t.Backlog = t.Started+p.Started, t.Succeeded+p.Succeeded, t.Failed+p.Failed, max(t.Backlog, p.Backlog)
		t.RunP50, t.RunP99, t.WaitP99 = max(t.RunP50, p.RunP50), max(t.RunP99, p.RunP99), max(t.WaitP99, p.WaitP99)
	}
	return t
}

func task(name string) Key { return Key{Namespace: "default", Task: name} }

func TestHistory_CountsAndPercentiles(t *testing.T) {
	n := newNode(t)
	for i := range 100 {
		n.submit(fmt.Sprint(i), "t")
	}
	n.submit("other", "u")
	n.record()
	n.Now += 3000
	grants := n.Apply(fsmtest.OpenWorker("w", 100, "t")).Grants
	for i, g := range grants { // the run times are 1 to 100 seconds
		if n.Now += 1000; i%10 == 0 {
			n.Apply(fsmtest.Failure(g, "no", true))
		} else {
			n.Apply(fsmtest.Complete(g, "1"))
		}
	}
	n.record()
	for _, span := range []time.Duration{time.Minute, time.Hour, 24 * time.Hour, 30 * 24 * time.Hour} {
		for k, backlog := range map[Key]uint64{{}: 101, {Namespace: "default"}: 101, {Namespace: "default", Queue: "default"}: 101, task("t"): 100} {
			r := n.Store.Get(k, span, n.Wall())
			if got := sum(r); got.Started != 100 || got.Succeeded != 90 || got.Failed != 10 || got.Backlog != backlog ||
				time.Duration(r.StepMS)*time.Millisecond*time.Duration(len(r.Points)) < span {
				t.Errorf("%v over %v: %+v", k, span, got)
			}
		}
	}
	got := sum(n.Store.Get(task("t"), 30*24*time.Hour, n.Wall()))
	for what, pair := range map[string][2]uint32{"median": {got.RunP50, 50_000}, "p99": {got.RunP99, 99_000}, "wait": {got.WaitP99, 3000}} {
		if math.Abs(float64(pair[0])/float64(pair[1])-1) > .13 {
			t.Errorf("%s is %d ms, want about %d", what, pair[0], pair[1])
		}
	}
	n.Now += 2 * time.Hour.Milliseconds()
	n.Apply()
	n.record()
	if hour, day := sum(n.Store.Get(task("t"), time.Hour, n.Wall())),
		sum(n.Store.Get(task("t"), 24*time.Hour, n.Wall())); hour.Succeeded != 0 || day.Succeeded != 90 {
		t.Errorf("two hours later: %+v in the hour, %+v in the day", hour, day)
	}
}

// A node that restarts applies its log again, beyond what its file has. It must end up with the
// history of a node that never stopped.
func TestHistory_RestartCountsEachAttemptOnce(t *testing.T) {
	n := newNode(t)
	n.Apply(fsmtest.OpenWorker("w", 1, "t"))
	var file []byte
	for i := range 20 {
		g := n.submit(fmt.Sprint(i), "t")[0]
		n.Now += 1700
		n.Apply(fsmtest.Complete(g, "1"))
		if n.record(); i == 11 {
			file, _ = n.Store.Encode()
		}
	}
	store, err := Decode(bytes.NewReader(file), "c")
	if err != nil {
		t.Fatal(err)
	}
	again, m := Recorder{Store: store}, n.Open(vfs.NewMem(), "again")
	defer m.Close()
	again.Follow(m, store.Index())
	if _, err := m.Apply(n.Log); err != nil {
		t.Fatal(err)
	}
	again.Record(Moment{WallMS: n.Wall(), Leader: "n2", Term: 2})
	want, got := n.Store.Get(task("t"), 0, n.Wall()), store.Get(task("t"), 0, n.Wall())
	want.Marks = []Mark{{n.Wall(), Leader, "n2"}}
	if diff := cmp.Diff(want, got); diff != "" || sum(got).Succeeded != 20 {
		t.Errorf("%d attempts (-want +got):\n%s", sum(got).Succeeded, diff)
	}
	if _, err := Decode(bytes.NewReader(file), "another"); err == nil {
		t.Error("the history of another cluster was accepted")
	}
	file[len(file)/2] ^= 1
	if _, err := Decode(bytes.NewReader(file), "c"); err == nil {
		t.Error("a damaged file was accepted")
	}
}

func TestHistory_BacklogByTaskAfterARestart(t *testing.T) {
	n := newNode(t)
	n.submit("one", "u")
	items := fsmtest.Build(t, "map", func(b *dag.Builder) {
		b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{MaxParallel: 2}}))
	})
	n.Apply(fsmtest.Submit("map", items, "[1,2,3,4,5,6,7]"), fsmtest.OpenWorker("w", 5, "t"))
	n.Reopen()
	n.Follow(n.M, 0)
	n.submit("two", "u")
	n.record()
	if ofT, ofU := sum(n.Store.Get(task("t"), 0, n.Wall())).Backlog, sum(n.Store.Get(task("u"), 0, n.Wall())).Backlog; ofT != 5 || ofU != 2 {
		t.Errorf("the backlogs are %d and %d, want 5 and 2", ofT, ofU)
	}
}

func TestHistory_MarksEachNewVersionOnce(t *testing.T) {
	n := newNode(t)
	for i, version := range []string{"v1", "v1", "v2", "v1", "v2"} {
		c := fsmtest.OpenWorker(fmt.Sprint(i), 1, "t")
		c.GetOpenSession().Version = version
		n.Now += 1000
		n.Apply(c)
		n.record()
	}
	if marks := n.Store.Get(task("t"), 0, n.Wall()).Marks; len(marks) != 2 || marks[0].Name != "v1" || marks[1].Name != "v2" {
		t.Errorf("marks: %v", marks)
	}
	if marks := n.Store.Get(task("u"), 0, n.Wall()).Marks; marks != nil {
		t.Errorf("a task that those workers do not run has the marks %v", marks)
	}
}

func TestHistory_IsBounded(t *testing.T) {
	s, now := New(), int64(1e12)
	add := func(names ...string) {
		r := new(fsm.Reading)
		for _, name := range names {
			r.Samples = append(r.Samples, &fsm.Sample{Namespace: "default", Queue: "q", Task: name, WallMS: now, Succeeded: 1})
		}
		s.add(Moment{WallMS: now}, r, nil)
	}
	var names []string
	for i := range 2 * maxSeries {
		names = append(names, fmt.Sprint(i))
	}
	add(names...)
	if all := sum(s.Get(Key{}, 0, now)).Succeeded; len(s.data.Series) != maxSeries || all != 2*maxSeries || !s.Get(task("1999"), 0, now).Untracked {
		t.Fatalf("%d series, %d attempts in the cluster", len(s.data.Series), all)
	}
	for range 200 {
		now += 7 * time.Hour.Milliseconds()
		add("1999")
	}
	if len(s.data.Series) != 4 {
		t.Errorf("%d series after 58 days with one task", len(s.data.Series))
	}
	for i, track := range s.data.Series[task("1999")].Tracks {
		if n := int64(len(track.Points)); n == 0 || n > tiers[i].points {
			t.Errorf("tier %d has %d points", i, n)
		}
	}
}

func TestHistory_OneNamespaceLeavesRoomForTheOthers(t *testing.T) {
	s, now := New(), int64(1e12)
	run := func(namespace, prefix string, tasks int) {
		r := new(fsm.Reading)
		for i := range tasks {
			route := fsm.Route{Namespace: namespace, Queue: "q", Task: fmt.Sprint(prefix, i)}
			r.Samples = append(r.Samples, &fsm.Sample{Route: route, WallMS: now, Succeeded: 1})
		}
		s.add(Moment{WallMS: now}, r, nil)
	}
	check := func(when string, span time.Duration) {
		t.Helper()
		for k, want := range map[Key]uint64{{Namespace: "us"}: 20, {Namespace: "us", Queue: "q"}: 20, {Namespace: "us", Task: "t19"}: 1} {
			if r := s.Get(k, span, now); r.Untracked || sum(r).Succeeded != want {
				t.Errorf("%s: %v has %d attempts, want %d", when, k, sum(r).Succeeded, want)
			}
		}
		if len(s.data.Series) > maxSeries {
			t.Errorf("%s: %d series", when, len(s.data.Series))
		}
	}
	run("eu", "a", 1100)
	if s.Get(Key{Namespace: "us"}, 0, now).Untracked {
		t.Error("a namespace that would get a series is reported as untracked")
	}
	run("us", "t", 20)
	check("after a flood", 0)
	now += 2 * evictAfter.Milliseconds()
	run("eu", "b", 1100)
	check("idle during a flood", 24*time.Hour)
	if sum(s.Get(Key{Namespace: "eu", Task: "b0"}, 0, now)).Succeeded != 1 {
		t.Error("a namespace cannot replace its own idle series")
	}
}
