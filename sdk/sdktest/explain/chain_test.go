//go:build full

// Package explain_test checks explanations against the truth. It blocks a job in a known way, hides
// that job behind a random stack of waits, and expects one call of Explain to find it.
package explain_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var (
	firstSeed = flag.Int("seed", 0, "the first seed")
	rounds    = flag.Int("rounds", 0, "number of seeds (default: two for each cause, or ten with FANFOLD_TEST_NIGHTLY)")
)

type (
	flow = sdk.Workflow[int, int]
	ref  = sdk.Ref[int]
)

// truth is what the test has done to the blocked job.
type truth struct {
	step, code string
	text       []string // parts of the reason's text
	worker     string
	item       *uint64
	since      bool                // the reason says when the wait began, which is when the job started
	after      func(job string)    // blocks the job once it has started
	holder     func(string) string // finds the blocked job from the one that ran the leaf workflow
}

// world is one cluster with the tasks of one seed.
type world struct {
	*testing.T
	*rand.Rand
	cluster *sdktest.Cluster
	client  *sdk.Client
	names   int
	tasks   []sdk.Registrable // of the worker that never causes a wait
	last    *sdk.Task[int, int]
	over    chan struct{}
	story   []string

	mu      sync.Mutex
	leaf    string
	started time.Time
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) name(prefix string) string {
	w.names++
	return fmt.Sprint(prefix, w.names)
}

func (w *world) flow(prefix string, build func(ref) ref) *flow {
	return sdk.NewWorkflow(w.name(prefix), build)
}

// task declares a task of the worker that never causes a wait.
func task[In, Out any](w *world, prefix string, f sdk.Func[In, Out], opts ...sdk.TaskOption) *sdk.Task[In, Out] {
	t := sdk.NewTask(w.name(prefix), f, opts...)
	w.tasks = append(w.tasks, t)
	return t
}

func (w *world) pass() *sdk.Task[int, int] {
	return task(w, "pass", func(_ context.Context, n int) (int, error) { return n, nil })
}

func (w *world) fail() *sdk.Task[int, int] {
	return task(w, "fail", func(context.Context, int) (int, error) { return 0, sdk.Permanent(errors.New("no")) })
}

func hang(ctx context.Context, _ int) (int, error) { <-ctx.Done(); return 0, context.Cause(ctx) }

func TestExplain_ReachesTheCause(t *testing.T) {
	n := *rounds
	if n == 0 {
		n = 2 * len(causes)
		if testrun.Nightly() {
			n *= 5
		}
	}
	for seed := *firstSeed; seed < *firstSeed+n; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newWorld(t, seed).run(causes[seed%len(causes)]) })
		})
	}
}

func newWorld(t *testing.T, seed int) *world {
	c := sdktest.NewCluster(t, 1)
	w := &world{T: t, Rand: rand.New(rand.NewPCG(uint64(seed), 0)), cluster: c, client: c.Client(), over: make(chan struct{})}
	w.last = w.pass()
	t.Cleanup(func() { close(w.over) })
	return w
}

func (w *world) run(c cause) {
	block, want := c.build(w)
	mark := task(w, "mark", func(ctx context.Context, n int) (int, error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.leaf, w.started = sdk.Info(ctx).Job, time.Now()
		return n, nil
	})
	top := w.flow("leaf", func(in ref) ref { return block(sdk.Then(in, mark)) })
	w.story = []string{c.name}
	for range w.IntN(7) {
		l := layers[w.IntN(len(layers))]
		top, w.story = l.wrap(w, top), append(w.story, l.name)
	}
	var opts []sdk.ExplainOption
	if w.IntN(3) == 0 && w.story[len(w.story)-1] != "a finally step" { // no step waits for that
		inner, first, last := top, w.pass(), w.pass()
		top = w.flow("asked", func(in ref) ref { return sdk.Then(sdk.Then(sdk.Then(in, inner), first), last, sdk.StepName("asked")) })
		opts, w.story = append(opts, sdk.OfStep("asked")), append(w.story, "a later step")
		if len(w.story) == 2 { // the leaf is inlined, and its steps are renamed
			want.step = ""
		}
	}
	w.cluster.StartWorker(sdk.WorkerConfig{Name: "helper", Queues: map[string]int{"default": 64}}, w.tasks...)
	job, err := top.Submit(w.Context(), w.client, 1)
	w.must(err)
	time.Sleep(20 * time.Second)
	w.mu.Lock()
	leaf, started := w.leaf, w.started
	w.mu.Unlock()
	if leaf == "" {
		w.Fatalf("%q: the innermost job has not started", w.story)
	}
	if want.after != nil {
		want.after(leaf)
		time.Sleep(2 * time.Second)
	}
	if want.holder != nil {
		leaf = want.holder(leaf)
	}
	e, err := w.client.Explain(w.Context(), job.ID(), opts...)
	w.must(err)
	w.check(e, leaf, started, want)
}

func (w *world) check(e *sdk.Explanation, job string, started time.Time, want truth) {
	chain := append([]*apiv1.Blocker{{Id: e.Id, Step: e.Step, Reasons: e.Reasons}}, e.Chain...)
	var report strings.Builder
	for _, b := range chain {
		for _, r := range b.Reasons {
			fmt.Fprintf(&report, "\n%s %s %s: %s %s", b.Id, b.Workflow, b.Step, r.Code, r.Text)
			if r.Code == "UNKNOWN" || r.Code == "DEADLOCK" || strings.HasPrefix(r.Text, "about to") {
				w.Errorf("a false reason: %v", r)
			}
		}
	}
	last := chain[len(chain)-1]
	r := last.Reasons[0]
	since := time.UnixMilli(r.SinceMs).Sub(started)
	switch {
	case last.Id != job || (want.step != "" && last.Step != want.step):
		w.Errorf("the chain does not end at step %s of job %s", want.step, job)
	case r.Code != want.code || slices.ContainsFunc(want.text, func(part string) bool { return !strings.Contains(r.Text, part) }):
		w.Errorf("the cause is not %s with %q", want.code, want.text)
	case r.Worker != want.worker:
		w.Errorf("the worker is %q, want %q", r.Worker, want.worker)
	case (r.Shard == nil) != (want.item == nil) || (want.item != nil && *r.Shard != *want.item):
		w.Errorf("the item is %v", r.Shard)
	case want.since && since.Abs() > 3*time.Second:
		w.Errorf("the wait is said to have begun %v after the job", since)
	}
	if w.Failed() || testing.Verbose() {
		w.Logf("from the inside: %q%s", w.story, &report)
	}
}

// A handler awaits a job that needs the key of the handler's own job.
func TestExplain_FindsJobsThatWaitForEachOther(t *testing.T) {
	for code, key := range map[string]sdk.SubmitOption{
		"KEEP_LATEST": sdk.KeepLatest("k"), "KEY_HELD": sdk.Unique(sdk.UniqueConfig{Key: "k", OnConflict: sdk.Wait}),
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 0)
			var again *sdk.Task[int, int]
			again = task(w, "again", func(ctx context.Context, n int) (int, error) {
				next, err := again.Submit(ctx, sdk.ClientOf(ctx), n+1, key)
				if err != nil {
					return 0, err
				}
				return next.Await(ctx)
			})
			w.cluster.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 4}}, w.tasks...)
			job, err := again.Submit(t.Context(), w.client, 0, key)
			w.must(err)
			time.Sleep(10 * time.Second)
			e, err := w.client.Explain(t.Context(), job.ID())
			w.must(err)
			if e.Reasons[0].Code != "DEADLOCK" || len(e.Chain) != 1 || e.Chain[0].Reasons[1].Code != code || e.Chain[0].Reasons[1].Job != job.ID() {
				t.Errorf("%v", e)
			}
		})
	}
}
