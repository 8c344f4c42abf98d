package items

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// node is a fake API with one map: ordered records of some items, and attempts of the finished
// ones.
type node struct {
	tasks    []*apiv1.TaskStatus
	attempts []*apiv1.Attempt
	asked    string // the last token for tasks
}

func page[T any](all []T, token string) ([]T, string) {
	from, _ := strconv.Atoi(token)
	to := min(from+statusview.TaskPageSize, len(all))
	if to == len(all) {
		return all[from:], ""
	}
	return all[from:to], strconv.Itoa(to)
}

func (n *node) ListTasks(_ context.Context, q *apiv1.ListTasksRequest) (*apiv1.ListTasksResponse, error) {
	n.asked = q.GetPageToken()
	all, next := page(n.tasks, n.asked)
	return &apiv1.ListTasksResponse{Tasks: all, NextPageToken: next}, nil
}

func (n *node) ListAttempts(_ context.Context, q *apiv1.ListAttemptsRequest) (*apiv1.ListAttemptsResponse, error) {
	all, next := page(n.attempts, q.GetPageToken())
	return &apiv1.ListAttemptsResponse{Attempts: all, NextPageToken: next}, nil
}

// states are those of each item, as the page's script has them after some changes.
func states(total uint64, changes ...[]uint64) string {
	all := make([]byte, total)
	for i := range all {
		all[i] = '0'
	}
	for _, c := range changes {
		at := uint64(0)
		for i := 0; i < len(c); i += 3 {
			at += c[i]
			for range c[i+1] {
				all[at] = '0' + byte(c[i+2])
				at++
			}
		}
	}
	return string(all)
}

func TestPicture_ItemsWithoutRecordsAreDoneUpToOneAndWaitFromThere(t *testing.T) {
	task := func(shard uint64, state string) *apiv1.TaskStatus {
		return &apiv1.TaskStatus{Shard: shard, State: state}
	}
	for name, c := range map[string]struct {
		done  uint64
		tasks []*apiv1.TaskStatus
		want  string
	}{
		"nothing has begun":      {0, nil, "00000000"},
		"all is done":            {8, nil, "11111111"},
		"some run, some failed":  {3, []*apiv1.TaskStatus{task(0, "DEAD"), task(2, "RETRY"), task(5, "STARTED")}, "51411300"},
		"one was handed back":    {2, []*apiv1.TaskStatus{task(1, "PENDING"), task(3, "STARTED")}, "10130000"},
		"it has grown meanwhile": {8, []*apiv1.TaskStatus{task(8, "STARTED")}, "11111111"},
		"discarded":              {7, []*apiv1.TaskStatus{task(7, "CANCELED")}, "11111112"},
	} {
		p, err := Look(t.Context(), &node{tasks: c.tasks}, "", "", 0, &apiv1.StepStatus{Total: 8, Succeeded: c.done}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := states(8, p.Changes(nil)); got != c.want {
			t.Errorf("%s: %s, not %s", name, got, c.want)
		}
	}
}

// Applying the changes to the old picture gives the new one.
func TestPicture_ChangesLeadFromOneToTheNext(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	const total = 60
	draw := func() *Picture {
		p := &Picture{Total: total}
		for from := uint64(0); from < total; from += 1 + random.Uint64N(9) {
			p.add(from, 1, State(random.IntN(6)))
		}
		return p
	}
	before := draw()
	first := before.Changes(nil)
	for range 2000 {
		now := draw()
		changes := now.Changes(before)
		if got, want := states(total, first, changes), states(total, now.Changes(nil)); got != want {
			t.Fatalf("%v and %v:\n%s, not\n%s", before.Runs, now.Runs, got, want)
		}
		for i := 3; i < len(changes); i += 3 {
			if changes[i] == 0 && changes[i+2] == changes[i-1] {
				t.Fatalf("two runs of one state: %v", changes)
			}
		}
		before, first = now, now.Changes(nil)
	}
	if c := before.Changes(before); len(c) > 0 {
		t.Errorf("nothing has changed, and it says %v", c)
	}
}

func TestGroups_ErrorsThatDifferInNumbersAreOne(t *testing.T) {
	var tasks []*apiv1.TaskStatus
	for i := range uint64(9) {
		message, state := fmt.Sprintf("order %d: no stock", i), "DEAD"
		if i%3 == 0 {
			message, state = "timeout", "RETRY"
		}
		tasks = append(tasks, &apiv1.TaskStatus{Shard: i, State: state, Error: &apiv1.TaskError{Message: message}})
	}
	g := Groups(tasks)
	if len(g) != 2 || g[0].Tasks != 6 || g[0].Dead != 6 || g[0].First.GetShard() != 1 || g[1].Tasks != 3 || g[1].Dead != 0 {
		t.Errorf("%v", g)
	}
}

func TestClock_KnowsAllOnceItHasBeenThrough(t *testing.T) {
	n := new(node)
	for i := range uint64(5 * statusview.TaskPageSize) {
		n.attempts = append(n.attempts, &apiv1.Attempt{Shard: i, State: "SUCCESS", BeganMs: 10, EndedMs: 10 + int64(i%7)})
	}
	n.attempts[4321].EndedMs = 70_000
	n.attempts[17].State = "ERROR"
	c := new(Clock)
	var got Times
	for range 1000 {
		c.last = c.last.AddDate(-1, 0, 0) // it is time for the next look
		var err error
		if got, err = c.Look(t.Context(), n, "", "", "", true); err != nil {
			t.Fatal(err)
		}
		if c.final {
			break
		}
	}
	sum := uint64(0)
	for _, b := range got.Bars {
		sum += b.Items
	}
	if got.Items != 5*statusview.TaskPageSize-1 || sum != got.Items || got.Slowest[0].GetShard() != 4321 ||
		len(got.Slowest) != statusview.MaxSlowest || got.Bars[len(got.Bars)-1].From != 60_000 {
		t.Errorf("%+v", got)
	}
	if !slices.IsSortedFunc(got.Slowest, func(a, b *apiv1.Attempt) int { return int(runTime(b) - runTime(a)) }) {
		t.Errorf("the slowest: %v", got.Slowest)
	}
}

// The quantiles match those of a sorted list, within the resolution of the buckets.
func TestSums_QuantilesAreNear(t *testing.T) {
	var s sums
	var all []int64
	for i := range int64(5000) {
		took := i * i * i % 100_003
		all = append(all, took)
		s.add(&apiv1.Attempt{BeganMs: 7, EndedMs: 7 + took})
	}
	slices.Sort(all)
	for _, percent := range []uint64{1, 50, 95, 100} {
		exact := all[(uint64(len(all))*percent+99)/100-1]
		if got := s.quantile(percent); got < exact || got > exact+exact/finePerDouble+1 {
			t.Errorf("%d %%: %d ms, and exactly %d", percent, got, exact)
		}
	}
	if got := new(sums).quantile(50); got != 0 {
		t.Errorf("of nothing: %d", got)
	}
}

// fast is a map that starts a page of items while one is read.
type fast struct {
	node
	pages int
}

func (f *fast) ListTasks(context.Context, *apiv1.ListTasksRequest) (*apiv1.ListTasksResponse, error) {
	time.Sleep(10 * time.Millisecond)
	var all []*apiv1.TaskStatus
	for i := range statusview.TaskPageSize {
		all = append(all, &apiv1.TaskStatus{Shard: uint64(f.pages*statusview.TaskPageSize + i), State: "STARTED"})
	}
	f.pages++
	return &apiv1.ListTasksResponse{Tasks: all, NextPageToken: "more"}, nil
}

func TestPicture_DoesNotRunAfterAFastMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := new(fast)
		p, err := Look(t.Context(), f, "", "", 0, &apiv1.StepStatus{Total: 1_000_000, Started: 2 * statusview.TaskPageSize}, nil)
		if err != nil || p.Cut || f.pages < 3 || f.pages > 10 {
			t.Errorf("%d pages were read, %v", f.pages, err)
		}
	})
}

func TestPicture_LooksOnFromTheFirstRecord(t *testing.T) {
	n := &node{tasks: []*apiv1.TaskStatus{{Shard: 5, State: "STARTED"}, {Shard: 6, State: "DEAD"}}}
	var before *Picture
	for _, from := range []string{"", "2.4", "2.4"} {
		p, err := Look(t.Context(), n, "", "", 2, &apiv1.StepStatus{Total: 8, Succeeded: 5}, before)
		if err != nil || n.asked != from || states(8, p.Changes(nil)) != "11111350" {
			t.Errorf("asked from %q, want %q: %s, %v", n.asked, from, states(8, p.Changes(nil)), err)
		}
		before = p
	}
}
