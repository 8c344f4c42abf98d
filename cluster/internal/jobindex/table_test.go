package jobindex

import (
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
)

// world drives a machine, and keeps its own record of what each job must be doing.
type world struct {
	*fsmtest.Harness
	jobs []*job
	byID map[fsm.JobID]*job
}

type job struct {
	id               fsm.JobID
	queue, task, key string
	state            string
	grant            fsm.Grant
	createdMS        int64
	failed           bool
}

func newWorld(t *testing.T) *world {
	w := &world{Harness: fsmtest.NewHarness(t), byID: map[fsm.JobID]*job{}}
	w.M.Opts.CheckInvariants = false
	w.Apply(fsm.FinishUpgrade(fsm.Version))
	return w
}

func (w *world) apply(cmds ...*fsmpb.Command) {
	for _, g := range w.Apply(cmds...).Grants {
		w.byID[g.Task.Job].state, w.byID[g.Task.Job].grant = "STARTED", g
	}
}

func oneTask(t testing.TB, queue, task string) *dag.Graph {
	return fsmtest.Build(t, task, func(b *dag.Builder) {
		o := dag.Options{Queue: queue, Retry: dag.Retry{MaxAttempts: 1000, FirstMS: 3_600_000, CapMS: 3_600_000}}
		b.Output(b.Task("s", dag.Step{Task: task, Input: dag.Input(), Options: o}))
	})
}

func submit(id fsm.JobID, g *dag.Graph, key string) *fsmpb.Command {
	c := fsmtest.WithOptions(fsmtest.Submit("", g, "1"), &fsmpb.JobOptions{Partition: key})
	c.GetSubmitJob().Job = id[:]
	return c
}

func (w *world) step(t *testing.T, r *rand.Rand) {
	w.Now++
	if len(w.jobs) == 0 || r.IntN(2) == 0 {
		j := &job{queue: []string{"default", "idle"}[r.IntN(2)], task: []string{"a", "b"}[r.IntN(2)], key: []string{"", "x", "y"}[r.IntN(3)], state: "PENDING"}
		binary.BigEndian.PutUint64(j.id[:], r.Uint64()) // new jobs come anywhere in the order
		w.jobs, w.byID[j.id] = append(w.jobs, j), j
		w.apply(submit(j.id, oneTask(t, j.queue, j.task), j.key))
		j.createdMS = w.Wall()
		return
	}
	j := w.jobs[r.IntN(len(w.jobs))]
	for range 50 { // running jobs are few
		if other := w.jobs[r.IntN(len(w.jobs))]; other.state == "STARTED" {
			j = other
		}
	}
	switch heads := r.IntN(2) == 0; {
	case j.state == "STARTED" && heads:
		j.state = "SUCCESS"
		w.apply(fsmtest.Complete(j.grant, "1"))
	case j.state == "STARTED":
		j.state, j.failed = "RETRY", true
		w.apply(fsmtest.Failure(j.grant, "no", false))
	case j.state == "RETRY" && heads:
		j.state = "PENDING"
		w.apply(fsmtest.RetryNow(j.id))
	case j.state == "PENDING" || j.state == "RETRY":
		j.state = "CANCELED"
		w.apply(fsmtest.Cancel(j.id))
	default:
		w.jobs = slices.DeleteFunc(w.jobs, func(other *job) bool { return other == j })
		w.apply(fsmtest.Purge(j.id))
	}
}

// want lists the jobs of a filter by the test's own record. Task b may run once for each key.
func (w *world) want(f Filter, state string) (ids []fsm.JobID) {
	full := map[string]bool{}
	for _, j := range w.jobs {
		full[j.key] = full[j.key] || (j.task == "b" && j.state == "STARTED")
	}
	for _, j := range w.jobs {
		is := j.state
		if is == "PENDING" && j.task == "b" && full[j.key] {
			is = "THROTTLED"
		}
		switch {
		case state != "" && state != is && (state != "RUNNING" || is == "SUCCESS" || is == "CANCELED"):
		case f.Queue != "" && f.Queue != j.queue, f.Task != "" && f.Task != j.task, f.Partition != "" && f.Partition != j.key:
		case j.createdMS < f.SinceMS, f.Errors && !j.failed:
		default:
			ids = append(ids, j.id)
		}
	}
	slices.SortFunc(ids, func(a, b fsm.JobID) int { return compare(b, a) })
	return ids
}

func withState(f Filter, state string) Filter {
	var known bool
	if f.State, known = fsm.ParseJobState(state); !known {
		f.Activity, _ = fsm.ParseActivity(state)
	}
	return f
}

func (w *world) list(t *testing.T, x *Index, f Filter, limit int) (all []fsm.JobID) {
	v := w.M.View()
	defer v.Close()
	for after := (fsm.JobID{}); ; {
		p := NewPage(after, limit, false)
		if err := x.List(t.Context(), v, f, p); err != nil {
			t.Fatal(err)
		}
		if all, after = append(all, p.IDs...), p.Next; after.IsZero() {
			return all
		}
	}
}

func TestIndex_AgreesWithTheHistoryOfTheJobs(t *testing.T) {
	w, r := newWorld(t), rand.New(rand.NewPCG(1, 2))
	w.Apply(fsmtest.OpenWorker("w", 8, "a", "b"), fsmtest.SetLimitOf(&fsmpb.Limit{
		Namespace: "default", Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: "b", PerPartition: true, Kind: fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, N: 1,
	}))
	machine := func() *fsm.Machine { return w.M }
	whole, small := New(machine), New(machine)
	whole.scanFirst, small.scanFirst, small.room = 3, 3, 8000
	seen := map[string]int{}
	for round := range 40 {
		for range 25 {
			w.step(t, r)
		}
		if round%3 == 1 {
			w.indexRareKeys(t)
		}
		// A machine has one feed, so each switch between the indexes also ends that of the other.
		x := []*Index{whole, small}[round/8%2]
		if round == 20 {
			w.Reopen()
			w.M.Opts.CheckInvariants = false
		}
		for _, f := range []Filter{{}, {Queue: "idle"}, {Task: "b", Partition: "x"}, {Errors: true}, {SinceMS: w.Wall() - 60}} {
			f.Namespace = "default"
			counts, err := x.Count(t.Context(), f, ByPartition, UnsuccessfulFirst)
			if err != nil || (counts.Partial && x == whole) {
				t.Fatalf("round %d: %+v, %v", round, counts, err)
			}
			for _, state := range []string{"", "RUNNING", "PENDING", "THROTTLED", "STARTED", "RETRY", "SUCCESS", "CANCELED"} {
				f, want := withState(f, state), w.want(f, state)
				seen[state] += len(want)
				if diff := cmp.Diff(want, w.list(t, x, f, 1+r.IntN(40))); diff != "" {
					t.Fatalf("round %d, %+v (-want +got):\n%s", round, f, diff)
				}
				count := func(c *Count) int {
					switch {
					case f.State != 0:
						return int(c.States[f.State])
					case f.Activity != 0:
						return int(c.Activities[f.Activity])
					}
					return int(c.Jobs)
				}
				inGroups := 0
				for _, g := range counts.Groups {
					inGroups += count(g)
				}
				exact := !counts.Partial || (counts.OnlySuccessPartial && f.states() != nil)
				if got := count(&counts.Total); exact && (got != len(want) || inGroups != got) {
					t.Fatalf("round %d, %+v: counted %d, and %d in groups, want %d", round, f, got, inGroups, len(want))
				}
			}
			if counts.Partial {
				seen["partial"]++
			}
		}
	}
	if len(seen) != 9 || slices.Contains(slices.Collect(maps.Values(seen)), 0) {
		t.Errorf("some case never occurred: %v", seen)
	}
}

func TestFilter_Time(t *testing.T) {
	for _, c := range []struct {
		created, finished int64
		want              [3]bool // Created, Finished, Active
	}{
		{5, 9, [3]bool{}}, {5, 10, [3]bool{false, true, true}}, {5, 25, [3]bool{false, false, true}}, {5, 0, [3]bool{false, false, true}},
		{10, 19, [3]bool{true, true, true}}, {19, 0, [3]bool{true, false, true}}, {20, 0, [3]bool{}},
	} {
		for of, want := range c.want {
			if f := (Filter{SinceMS: 10, UntilMS: 20, Time: Time(of)}); f.inTime(c.created, c.finished) != want {
				t.Errorf("%+v, time %d: want %v", c, of, want)
			}
		}
	}
}

var manyJobs = flag.Int("jobs", 0, "how many jobs TestIndex_Speed submits")

// TestIndex_Speed prints the figures of docs/reference/monitoring.md.
func TestIndex_Speed(t *testing.T) {
	if *manyJobs == 0 {
		t.Skip("run with -jobs 1000000 -v")
	}
	w := newWorld(t)
	rare, bulk := submit(fsm.JobID{}, oneTask(t, "rare", "a"), "").GetSubmitJob(), submit(fsm.JobID{}, oneTask(t, "bulk", "a"), "").GetSubmitJob()
	var cmds []*fsmpb.Command
	for i := range *manyJobs {
		like := bulk
		if i < 10 { // the oldest, so that every query looks at all jobs
			like = rare
		}
		id := binary.BigEndian.AppendUint64(make([]byte, 8), uint64(i+1))
		cmds = append(cmds, &fsmpb.Command{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{
			Job: id, Namespace: like.Namespace, Graph: like.Graph, Input: like.Input,
		}}})
		if len(cmds) == 1000 || i == *manyJobs-1 {
			w.Apply(cmds...)
			w.Log, cmds = nil, nil
		}
	}
	x := New(func() *fsm.Machine { return w.M })
	measure := func(what string, want int, do func() int) {
		var times []time.Duration
		for range 6 {
			began := time.Now()
			if got := do(); got != want {
				t.Fatalf("%s: %d jobs, want %d", what, got, want)
			}
			times = append(times, time.Since(began).Round(100*time.Microsecond))
		}
		fmt.Println(what, times)
	}
	measure("queue", 10, func() int { return len(w.list(t, x, Filter{Namespace: "default", Queue: "rare"}, 50)) })
	measure("state", 0, func() int { return len(w.list(t, x, Filter{Namespace: "default", Activity: fsm.ActivityRetry}, 50)) })
	measure("count", *manyJobs, func() int {
		counts, err := x.Count(t.Context(), Filter{Namespace: "default"}, ByQueue, Newest)
		if err != nil {
			t.Fatal(err)
		}
		return int(counts.Total.Activities[fsm.ActivityPending])
	})
}
