package featuretest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// workerOf serves one queue.
func workerOf(queue string, slots uint32, tasks ...string) *fsmpb.Command {
	worker := fsmtest.OpenWorker(queue, slots, tasks...)
	worker.GetOpenSession().Queues[0].Queue = queue
	return worker
}

// taskIn adds a step that runs the task of its name's first letter.
func taskIn(b *dag.Builder, queue, name string, after ...string) dag.Expr {
	return b.Task(name, dag.Step{Task: name[:1], Input: dag.Input(), After: after, Options: dag.Options{Queue: queue}})
}

func TestStartedFirst_AJobHasAPlaceInEachQueue(t *testing.T) {
	// Tasks a and b are in the default queue, where single tasks x wait. Tasks t are in other queues,
	// with free slots. While one of them runs, the default queue starts an x.
	for _, c := range []struct {
		name, want string
		version    uint32
		steps      func(b *dag.Builder) dag.Expr
	}{
		{name: "after a started-first queue", want: "a0 x1 b0 x2", steps: func(b *dag.Builder) dag.Expr {
			taskIn(b, "default", "a")
			taskIn(b, "ordered", "t", "a")
			return taskIn(b, "default", "b", "t")
		}},
		{name: "after a fifo queue", want: "a0 x1 b0 x2", steps: func(b *dag.Builder) dag.Expr {
			taskIn(b, "default", "a")
			taskIn(b, "fifo", "t", "a")
			return taskIn(b, "default", "b", "t")
		}},
		{name: "not in version 9", version: meta.Version9, want: "a0 x1 x2 x3 b0", steps: func(b *dag.Builder) dag.Expr {
			taskIn(b, "default", "a")
			taskIn(b, "ordered", "t", "a")
			return taskIn(b, "default", "b", "t")
		}},
		{name: "the first visit joins the back", want: "x1 x2 x3 a0 b0", steps: func(b *dag.Builder) dag.Expr {
			taskIn(b, "ordered", "t")
			taskIn(b, "default", "a", "t")
			return taskIn(b, "default", "b", "a")
		}},
		{name: "not after a delay elsewhere", want: "a0 x1 x2 x3 b0", steps: func(b *dag.Builder) dag.Expr {
			taskIn(b, "default", "a")
			delayed := dag.Options{Queue: "ordered", DelayMS: 1}
			b.Task("t", dag.Step{Task: "t", Input: dag.Input(), After: []string{"a"}, Options: delayed})
			return taskIn(b, "default", "b", "t")
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := &orderTest{Harness: fsmtest.NewHarness(t)}
			version := c.version
			if version == 0 {
				version = meta.Version
			}
			o.apply(kernel.FinishUpgrade(version), setOrder("default", true), setOrder("ordered", true))
			o.apply(setOrder("fifo", false))
			o.apply(fsmtest.Submit("j", fsmtest.Build(t, "w", func(b *dag.Builder) { b.Output(c.steps(b)) }), "0"))
			o.apply(backlogOf(chainOf(t, "x"), 3)...)
			o.apply(workerOf("ordered", 1, "t"), workerOf("fifo", 1, "t"), orderWorker())
			var ran []string
			for len(o.held) > 0 {
				// The other queues are faster.
				if i := slices.IndexFunc(o.held, func(g txn.Grant) bool { return g.Kind == "t" }); i > 0 {
					o.held[0], o.held[i] = o.held[i], o.held[0]
				}
				ran = append(ran, o.run(1)...)
			}
			got := strings.Join(slices.DeleteFunc(ran, func(task string) bool { return task == "t0" }), " ")
			if !strings.HasPrefix(got, c.want) {
				t.Errorf("ran %q, want %q first", got, c.want)
			}
			o.CheckColdReplica()
		})
	}
}

// The model is the rule itself: each queue serves, among the jobs that can run in it, the one that
// has reached it first. Some steps are child jobs, which must not matter.
func TestStartedFirst_SeveralQueuesAgreeWithTheNaiveModel(t *testing.T) {
	testrun.Slow(t)
	queues := []string{"q0", "q1", "q2", "fifo"}
	for seed := range uint64(3) {
		r := rand.New(rand.NewPCG(seed, 0))
		o := newOrderTest(t)
		o.apply(setOrder("fifo", false))
		const jobs = 25
		routes := make([][]string, jobs) // the queues of each job's remaining steps
		order := map[string][]int{}      // the jobs of each queue, first to last
		busy := make([]bool, jobs)
		arrive := func(job int) {
			if len(routes[job]) == 0 {
				return
			}
			queue := routes[job][0]
			if queue == "fifo" {
				order[queue] = slices.DeleteFunc(order[queue], func(other int) bool { return other == job })
			}
			if !slices.Contains(order[queue], job) {
				order[queue] = append(order[queue], job)
			}
		}
		for job := range jobs {
			for range 2 + r.IntN(6) {
				routes[job] = append(routes[job], queues[r.IntN(len(queues))])
			}
			routes[job][0] = queues[r.IntN(3)]
			o.apply(fsmtest.Submit(fmt.Sprint(job), graphOfRoute(t, r, routes[job]), fmt.Sprint(job)))
			arrive(job)
		}
		check := func(cmds ...*fsmpb.Command) {
			checked := len(o.held)
			o.apply(cmds...)
			for _, g := range o.held[checked:] {
				var job int
				fmt.Sscan(o.Input(g), &job)
				queue := routes[job][0]
				runnable := func(other int) bool {
					return !busy[other] && len(routes[other]) > 0 && routes[other][0] == queue
				}
				if want := order[queue][slices.IndexFunc(order[queue], runnable)]; job != want {
					t.Fatalf("seed %d: queue %s runs job %d, want %d", seed, queue, job, want)
				}
				busy[job] = true
			}
		}
		for _, queue := range queues {
			check(workerOf(queue, 2, "t"))
		}
		for len(o.held) > 0 {
			if r.IntN(20) == 0 {
				o.Reopen()
			}
			at := r.IntN(len(o.held))
			g := o.held[at]
			o.held = slices.Delete(o.held, at, at+1)
			var job int
			fmt.Sscan(o.Input(g), &job)
			busy[job] = false
			routes[job] = routes[job][1:]
			arrive(job)
			check(fsmtest.Complete(g, o.Input(g)))
		}
		for job := range jobs {
			if state := o.State(fmt.Sprint(job)); state != record.JobSuccess {
				t.Errorf("seed %d: job %d is %s", seed, job, state)
			}
		}
		o.CheckColdReplica()
	}
}

// graphOfRoute returns a chain with one task in each of the queues. After the first, it puts some
// pairs of tasks into a child job.
func graphOfRoute(t *testing.T, r *rand.Rand, queues []string) *dag.Graph {
	return fsmtest.Build(t, "route", func(b *dag.Builder) {
		v := dag.Input()
		for i := 0; i < len(queues); i++ {
			if i > 0 && i+2 <= len(queues) && r.IntN(3) == 0 {
				v = b.Job(fmt.Sprint("j", i), graphOfRoute(t, r, queues[i:i+2]), dag.Step{Input: v})
				i++
				continue
			}
			v = b.Task(fmt.Sprint("t", i), dag.Step{Task: "t", Input: v, Options: dag.Options{Queue: queues[i]}})
		}
		b.Output(v)
	})
}
