package kernel_test

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

func queueLimit(kind fsmpb.LimitKind, n uint64, period int64, per bool) *fsmpb.Limit {
	return &fsmpb.Limit{
		Scope: fsmpb.LimitScope_LIMIT_SCOPE_QUEUE, Name: "default", Kind: kind, N: n, PeriodMs: period, PerPartition: per,
	}
}

const (
	rateLimit        = fsmpb.LimitKind_LIMIT_KIND_RATE
	windowLimit      = fsmpb.LimitKind_LIMIT_KIND_WINDOW
	concurrencyLimit = fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY
)

// TestLimits_AreNeverExceededInAnyWindow checks guarantee 10 against the start times of all
// attempts, across clock jumps, lost workers, restarts and restores.
func TestLimits_AreNeverExceededInAnyWindow(t *testing.T) {
	testrun.CheckN(t, testrun.Sized(5, 20), func(rt *rapid.T) {
		s := fsmtest.NewScript(t, rt)
		defer func() { s.H.M.Close() }()
		l := fsmtest.DrawLimit(rt)
		s.Apply(fsmtest.SetLimitOf(l), fsmtest.OpenWorker("w", 50, "t", "u"))
		parts := make(map[record.JobID]string)
		starts := make(map[string][]int64) // start times of the limited tasks, by fairness key
		note := func(r *txn.Result) {
			for _, g := range r.Grants {
				if l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_TASK && g.Kind != l.Name {
					continue
				}
				p := ""
				if l.PerPartition {
					p = parts[g.Task.Job]
				}
				starts[p] = append(starts[p], s.H.Now)
			}
			if l.Kind != concurrencyLimit {
				return
			}
			held := make(map[string]uint64)
			for _, g := range s.Held {
				if l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_QUEUE || g.Kind == l.Name {
					p := ""
					if l.PerPartition {
						p = parts[g.Task.Job]
					}
					held[p]++
					if held[p] > l.N {
						rt.Fatalf("%d leases in %q, the limit is %d", held[p], p, l.N)
					}
				}
			}
		}
		rt.Repeat(map[string]func(*rapid.T){
			"submit": func(t *rapid.T) {
				for range 5 {
					s.N++
					name := fmt.Sprint("job", s.N)
					part := rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "partition")
					parts[fsmtest.JobID(name)] = part
					note(s.Apply(fsmtest.Partitioned(s.H.T, name, part,
						dag.Options{Retry: dag.Retry{MaxAttempts: 100, CrashLimit: 100}})))
				}
			},
			"end": func(t *rapid.T) {
				if len(s.Held) == 0 {
					t.Skip()
				}
				g := s.Held[0]
				s.Held = s.Held[1:]
				c := fsmtest.Complete(g, `1`)
				switch rapid.IntRange(0, 3).Draw(t, "how") {
				case 0:
					c = fsmtest.Release(g)
				case 1:
					c = fsmtest.RateLimited(g, 30)
				}
				note(s.Apply(c))
			},
			"time": func(t *rapid.T) {
				s.H.Now += rapid.SampledFrom([]int64{1, 7, 49, 50, 333, 1000}).Draw(t, "ms")
				note(s.Apply())
			},
			"lost": func(t *rapid.T) {
				if rapid.IntRange(0, 3).Draw(t, "rarely") > 0 {
					t.Skip()
				}
				for _, id := range slices.Clone(s.H.Sessions()) {
					s.N++
					note(s.Apply(fsmtest.CloseWorker(id, true), fsmtest.OpenWorker(fmt.Sprint("w", s.N), 50, "t", "u")))
				}
			},
			"reopen":   func(*rapid.T) { s.H.Reopen() },
			"snapshot": s.Snapshot,
		})
		for part, times := range starts {
			checkWindows(rt, l, part, times)
		}
	})
}

// checkWindows checks a rate or window limit over every interval between two start times.
func checkWindows(t *rapid.T, l *fsmpb.Limit, part string, times []int64) {
	for i := range times {
		for k := i; k < len(times); k++ {
			n, span := uint64(k-i+1), times[k]-times[i]
			switch {
			case l.Kind == windowLimit && span < l.PeriodMs && n > l.N:
				t.Fatalf("%d attempts of %q in %d ms, the window allows %d in %d", n, part, span+1, l.N, l.PeriodMs)
			case l.Kind == rateLimit && (n-max(1, l.Burst))*uint64(l.PeriodMs) > uint64(span)*l.N && n > max(1, l.Burst):
				t.Fatalf("%d attempts of %q in %d ms, the rate allows %d in %d ms and a burst of %d",
					n, part, span, l.N, l.PeriodMs, l.Burst)
			}
		}
	}
}

func namesOf(gs []txn.Grant, names ...string) (out []string) {
	for _, g := range gs {
		for _, n := range names {
			if g.Task.Job == fsmtest.JobID(n) {
				out = append(out, n)
			}
		}
	}
	return out
}

// Tasks held back by a rate limit start as soon as it allows, oldest first, and NextDueMS tells the
// engine when that is.
func TestLimit_WakesInOrderAndSaysWhen(t *testing.T) {
	for _, part := range []string{"", "p"} {
		h := fsmtest.NewHarness(t)
		h.Apply(fsmtest.SetLimitOf(queueLimit(rateLimit, 2, 1000, part != "")))
		r := h.Apply(fsmtest.OpenWorker("w", 10, "t"), fsmtest.Partitioned(t, "a", part, dag.Options{}),
			fsmtest.Partitioned(t, "b", part, dag.Options{}), fsmtest.Partitioned(t, "c", part, dag.Options{}))
		if got := namesOf(r.Grants, "a", "b", "c"); !slices.Equal(got, []string{"a"}) || r.NextDueMS != h.Now+500 {
			t.Fatalf("granted %v, due in %d", got, r.NextDueMS-h.Now)
		}
		h.Now += 499
		if r := h.Apply(); len(r.Grants) > 0 {
			t.Fatalf("granted %v too early", r.Grants)
		}
		h.Reopen()
		h.Now++
		if r := h.Apply(); !slices.Equal(namesOf(r.Grants, "a", "b", "c"), []string{"b"}) {
			t.Fatalf("granted %v", r.Grants)
		}
		v := h.M.View()
		w, err := v.WhyNot(record.TaskRef{Job: fsmtest.JobID("c")})
		if err != nil || w.State != record.TaskPending || w.Partition != part || len(w.Limits) != 1 ||
			w.Limits[0].UntilMS != h.Now+500 || w.Ahead != 0 || w.Workers != 1 || w.Free != 8 {
			t.Fatalf("why not: %+v, %v", w, err)
		}
		v.Close()
		if r := h.Apply(fsmtest.DeleteLimitOf(queueLimit(rateLimit, 2, 1000,
			part != ""))); !slices.Equal(namesOf(r.Grants, "a", "b", "c"), []string{"c"}) {
			t.Fatalf("after the limit is gone: %v", r.Grants)
		}
	}
}

// A rate-limited task pauses its task type for its own fairness key only. It keeps its place in the
// queue, and the report does not count as an attempt.
func TestRateLimited_PausesTheKindInItsPartition(t *testing.T) {
	h := fsmtest.NewHarness(t)
	r := h.Apply(fsmtest.OpenWorker("w", 1, "t"), fsmtest.Partitioned(t, "a", "x", dag.Options{}))
	first := r.Grants[0]
	h.Apply(fsmtest.Partitioned(t, "b", "x", dag.Options{}), fsmtest.Partitioned(t, "c", "y", dag.Options{}))
	r = h.Apply(fsmtest.RateLimited(first, 1000))
	if got := namesOf(r.Grants, "a", "b", "c"); !slices.Equal(got, []string{"c"}) {
		t.Fatalf("granted %v: only partition y may go on", got)
	}
	r = h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	if len(r.Grants) > 0 || r.NextDueMS != h.Now+1000 {
		t.Fatalf("granted %v, due in %d", r.Grants, r.NextDueMS-h.Now)
	}
	h.Reopen()
	h.Now += 1000
	r = h.Apply()
	if got := namesOf(r.Grants, "a", "b"); !slices.Equal(got, []string{"a"}) || r.Grants[0].Attempt != 1 {
		t.Fatalf("granted %v: a has the older place, and was not charged", r.Grants)
	}
}

// When a rate is raised, tasks that already wait are released at the new rate.
func TestSetLimit_ARaisedRateHoldsAtOnce(t *testing.T) {
	for _, part := range []string{"", "p"} {
		h := fsmtest.NewHarness(t)
		h.Apply(fsmtest.SetLimitOf(queueLimit(rateLimit, 1, 3_600_000, part != "")))
		r := h.Apply(fsmtest.OpenWorker("w", 10, "t"), fsmtest.Partitioned(t, "a", part, dag.Options{}),
			fsmtest.Partitioned(t, "b", part, dag.Options{}))
		if got := namesOf(r.Grants, "a", "b"); !slices.Equal(got, []string{"a"}) || r.NextDueMS != h.Now+3_600_000 {
			t.Fatalf("granted %v, due in %d", got, r.NextDueMS-h.Now)
		}
		h.Now += 10
		r = h.Apply(fsmtest.SetLimitOf(queueLimit(rateLimit, 10, 1000, part != "")))
		if len(r.Grants) > 0 || r.NextDueMS != h.Now+100 {
			t.Fatalf("granted %v, due in %d, want 100", r.Grants, r.NextDueMS-h.Now)
		}
		h.Reopen()
		h.Now += 100
		if r := h.Apply(); !slices.Equal(namesOf(r.Grants, "a", "b"), []string{"b"}) {
			t.Fatalf("granted %v", r.Grants)
		}
		h.Replay(2)
	}
}

// When a lease ends, dispatch visits the other queues of its task type only if the type's limit was
// full, since only then can tasks be held back there. There may be very many such queues.
func TestLimit_OnlyAFullOneHoldsOtherQueuesBack(t *testing.T) {
	const queues = 1000
	h := fsmtest.NewHarness(t)
	in := func(queue string) *dag.Graph {
		return fsmtest.Build(t, "in-"+queue, func(b *dag.Builder) {
			b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Queue: queue}}))
		})
	}
	worker := func(queue string, slots uint32) *fsmpb.Command {
		c := fsmtest.OpenWorker("w-"+queue, slots, "t")
		c.GetOpenSession().Queues[0].Queue = queue
		return c
	}
	limit := func(n uint64) *fsmpb.Command {
		return fsmtest.SetLimitOf(&fsmpb.Limit{
			Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: "t", Kind: fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, N: n,
		})
	}
	h.M.Opts.CheckInvariants = false
	var cmds []*fsmpb.Command
	for i := range queues {
		cmds = append(cmds, fsmtest.Submit(fmt.Sprint("far", i), in(fmt.Sprint("far", i)), `1`))
	}
	h.Accepted(h.Apply(cmds...))
	h.Accepted(h.Apply(limit(3), worker("a", 3), worker("b", 3)))
	for i := range 3 {
		h.Accepted(h.Apply(fsmtest.Submit(fmt.Sprint("a", i), in("a"), `1`)))
	}
	held := h.M.Held()
	if r := h.Accepted(h.Apply(fsmtest.Submit("b", in("b"), `1`))); len(held) != 3 || len(r.Grants) != 0 {
		t.Fatalf("%d leases, and %d above the limit", len(held), len(r.Grants))
	}

	r := h.Accepted(h.Apply(fsmtest.Complete(held[0], `1`)))
	if len(r.Grants) != 1 || r.Grants[0].Queue != "b" {
		t.Fatalf("a place under a full limit has become free, and %+v was leased: it is for queue b", r.Grants)
	}
	if r.Work.Visits < queues {
		t.Errorf("%d visits: the test does not see the other queues", r.Work.Visits)
	}
	h.Accepted(h.Apply(limit(4)))
	if r := h.Accepted(h.Apply(fsmtest.Complete(held[1], `1`))); r.Work.Visits > queues/10 {
		t.Errorf("%d visits for a lease under a limit that had room", r.Work.Visits)
	}
	h.M.Opts.CheckInvariants = true
	h.Apply()
	h.Replay(5)
}
