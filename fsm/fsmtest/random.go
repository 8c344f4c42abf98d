package fsmtest

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Script tracks a random history on a Harness. Its methods that take a *rapid.T are actions for
// rapid's T.Repeat: each draws and applies commands, or skips if it has nothing to act on.
type Script struct {
	H           *Harness
	jobs        []record.JobID
	sessions    []uint64                // open sessions
	Held        []kernel.Grant          // leases that workers hold
	endedLeases []kernel.Grant          // leases that have ended
	fences      map[string]record.Fence // the newest fence of each task
	ended       map[record.JobID]record.JobState
	timedOut    []kernel.Grant // leases revoked by a timeout, which still occupy a slot
	purged      []string       // names of purged jobs, which Submit may reuse
	names       map[record.JobID]string
	N           int

	Shapes []*dag.Graph // graphs that Submit draws from; nil means all
	Copies int          // speculative leases granted so far
	Joined int          // items reported together with an earlier item

	retains   bool // a retention policy may purge finished jobs
	schedules []string
}

// NewScript returns a script on an empty machine. The caller must close the machine, H.M.
func NewScript(t *testing.T, rt *rapid.T) *Script {
	h := &Harness{T: t, Fs: vfs.NewMem(), Now: 1_000_000, Hash: make(map[uint64]string)}
	h.M = h.Open(h.Fs, "state")
	return &Script{H: h, fences: make(map[string]record.Fence), ended: make(map[record.JobID]record.JobState), names: make(map[record.JobID]string)}
}

// Graphs returns the graphs of random jobs that every cluster version supports.
func Graphs(t testing.TB) []*dag.Graph {
	quick := dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}
	diamond := Build(t, "diamond", func(b *dag.Builder) {
		a := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Retry: quick}})
		l := b.Task("l", dag.Step{Task: "u", Input: a, Options: dag.Options{Priority: 2}})
		r := b.Task("r", dag.Step{Task: "t", Input: a, Options: dag.Options{Retry: quick}})
		b.Output(b.Task("j", dag.Step{Task: "t", Input: dag.Object(dag.Field{Name: "l", Of: l}, dag.Field{Name: "r", Of: r})}))
	})
	two := Build(t, "two", func(b *dag.Builder) {
		m := b.Map("m", dag.Step{Task: "t", Input: dag.Chunk(dag.Input(), 2), Options: dag.Options{Retry: quick, Tolerate: 2, MaxParallel: 3}})
		m2 := b.Map("m2", dag.Step{Task: "u", Input: dag.Flatten(m), Options: dag.Options{Settled: true, Retry: quick}})
		f := b.Fold("f", dag.Step{Task: "t", Input: m2, Options: dag.Options{FanIn: 2}})
		b.Output(b.Task("end", dag.Step{Task: "u", Input: f}))
	})
	limited := Build(t, "limited", func(b *dag.Builder) {
		late := dag.Retry{MaxAttempts: 3, FirstMS: 100, DeadlineMS: 500, DiscardOn: []string{"Unwanted"}, PermanentOn: []string{"Hopeless"}}
		a := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{TimeoutMS: 100, HeartbeatMS: 50, QueueWaitMS: 300, Retry: late}})
		m := b.Map("m", dag.Step{Task: "u", Input: dag.Const([]byte("[1,2,3]")), After: []string{"a"}, Options: dag.Options{HardTimeoutMS: 200, HeartbeatMS: 50, Retry: late, Tolerate: 1}})
		b.Output(dag.Object(dag.Field{Name: "a", Of: a}, dag.Field{Name: "m", Of: m}))
	})
	return []*dag.Graph{
		limited, Chain(t, 1), Chain(t, 3), diamond, two,
		MapFold(t, 2, dag.Options{MaxParallel: 4, Retry: quick, Tolerate: 1}),
		Build(t, "wide", func(b *dag.Builder) {
			var fs []dag.Field
			for i := range 40 {
				fs = append(fs, dag.Field{Name: fmt.Sprint("x", i), Of: b.Task(fmt.Sprint("x", i), dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Retry: quick}})})
			}
			b.Output(dag.Object(fs...))
		}),
	}
}

// Slow returns a MapFold whose slow items are executed speculatively.
func Slow(t testing.TB) *dag.Graph {
	return MapFold(t, 2, dag.Options{CopySlow: true, Retry: dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}, HardTimeoutMS: 5_000})
}

// Early returns a graph with two maps that finish early. The first needs two results and has a
// compensation, and the second needs half of its results.
func Early(t testing.TB) *dag.Graph {
	quick := dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}
	return Build(t, "early", func(b *dag.Builder) {
		m := b.Map("m", dag.Step{Task: "t", Input: dag.Input(), Undo: &dag.Undo{Task: "u"}, Options: dag.Options{Need: 2, MaxParallel: 3, Retry: quick}})
		half := b.Map("half", dag.Step{Task: "u", Input: m, Options: dag.Options{NeedMilli: 500, RunAll: true, Retry: quick}})
		f := b.Fold("f", dag.Step{Task: "sum", Input: dag.Flatten(half), Options: dag.Options{FanIn: 2, Retry: quick}})
		b.Output(b.Task("last", dag.Step{Task: "t", Input: f, Options: dag.Options{Retry: quick}}))
	})
}

// withSlow returns the graphs that Submit draws from: Shapes if that is set, and otherwise shapes
// plus Slow if the cluster version supports it.
func (s *Script) withSlow(shapes []*dag.Graph) []*dag.Graph {
	switch {
	case s.Shapes != nil:
		return s.Shapes
	case s.H.M.Version() >= kernel.Version3:
		return append(shapes, Slow(s.H.T))
	}
	return shapes
}

// ShortItems starts a history with a long map and a worker that prefetches, so that items are
// leased in ranges.
func (s *Script) ShortItems(rt *rapid.T) {
	s.Apply(kernel.FinishUpgrade(kernel.Version))
	worker := s.Apply(OpenWorker("short", 2, "t", "u", "sum")).Answers[0].Session
	s.sessions = append(s.sessions, worker)
	s.Apply(Prefetch(worker, "default", 9))
	s.Shapes = []*dag.Graph{MapFold(s.H.T, 3, dag.Options{Retry: dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}})}
	s.Shapes = append(s.Shapes, Build(s.H.T, "two-folds", func(b *dag.Builder) {
		m := b.Map("m", dag.Step{Task: "u", Input: dag.Input()})
		f := b.Fold("f", dag.Step{Task: "sum", Input: m, Options: dag.Options{FanIn: 3}})
		g := b.Fold("g", dag.Step{Task: "sum", Input: m, Options: dag.Options{FanIn: 2}})
		b.Output(dag.Object(dag.Field{Name: "f", Of: f}, dag.Field{Name: "g", Of: g}))
	}), Build(s.H.T, "undone", func(b *dag.Builder) {
		b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input(), Undo: &dag.Undo{Task: "u"}}))
	}))
	for _, o := range []dag.Options{{RunAll: true}, {Tolerate: 3, MaxParallel: 7}, {Settled: true}} {
		o.Retry = dag.Retry{MaxAttempts: 1}
		s.Shapes = append(s.Shapes, MapFold(s.H.T, 3, o))
	}
	s.jobs = append(s.jobs, JobID("short"))
	s.names[JobID("short")] = "short"
	s.Apply(Submit("short", s.Shapes[rapid.IntRange(0, len(s.Shapes)-1).Draw(rt, "shape")], `[1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24]`))
}

// SlowItems starts a history with a map of four items, of which two are done and two have
// speculative copies.
func (s *Script) SlowItems() {
	s.Apply(kernel.FinishUpgrade(kernel.Version))
	for _, name := range []string{"slow1", "slow2"} {
		s.sessions = append(s.sessions, s.Apply(OpenWorker(name, 4, "t", "sum")).Answers[0].Session)
	}
	s.Shapes = []*dag.Graph{Slow(s.H.T)}
	s.jobs = append(s.jobs, JobID("slow"))
	s.names[JobID("slow")] = "slow"
	for _, g := range s.Apply(Submit("slow", s.Shapes[0], `[1,2,3,4]`)).Grants[:2] {
		s.Held = slices.DeleteFunc(s.Held, func(h kernel.Grant) bool { return h.Fence == g.Fence })
		s.Apply(Complete(g, `1`))
	}
	s.H.Now += 1000
	s.Apply()
}

// Delayed returns a graph with a task, a map and a fold that each wait for a delay after their
// dependencies finish.
func Delayed(t testing.TB) *dag.Graph {
	quick := dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}
	return Build(t, "delayed", func(b *dag.Builder) {
		a := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{DelayMS: 300, Retry: quick}})
		m := b.Map("m", dag.Step{Task: "u", Input: dag.Const([]byte("[1,2,3]")), After: []string{"a"}, Options: dag.Options{DelayMS: 500, Retry: quick}})
		f := b.Fold("f", dag.Step{Task: "sum", Input: m, Options: dag.Options{DelayMS: 200, FanIn: 2, Retry: quick}})
		n := b.Task("n", dag.Step{Task: "t", Input: a})
		b.Output(dag.Object(dag.Field{Name: "f", Of: f}, dag.Field{Name: "n", Of: n}))
	})
}

// Choosing returns a graph that takes one branch if the first item of its input is 1, and another
// branch otherwise.
func Choosing(t testing.TB) *dag.Graph {
	quick := dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}
	first, one := dag.Pick(dag.Input(), "/0"), []dag.Raw{dag.Raw("1")}
	return Build(t, "choosing", func(b *dag.Builder) {
		a := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Retry: quick}})
		yes := b.Task("yes", dag.Step{Task: "u", Input: a, When: []dag.Condition{{Of: first, Is: one}}, Options: dag.Options{Retry: quick}})
		more := b.Map("more", dag.Step{Task: "u", Input: yes})
		no := b.Map("no", dag.Step{Task: "t", Input: dag.Const([]byte("[1,2]")), When: []dag.Condition{{Of: first, Is: one, Not: true}}, Options: dag.Options{DelayMS: 50}})
		sum := b.Fold("sum", dag.Step{Task: "sum", Input: no})
		last := b.Task("last", dag.Step{Task: "t", Input: dag.First(more, sum), After: []string{"yes"}, Options: dag.Options{Retry: quick, Settled: true}})
		b.Output(dag.Object(dag.Field{Name: "last", Of: last}, dag.Field{Name: "yes", Of: yes}))
	})
}

// Racing returns a graph with a race that needs two of three branches. One branch is itself a race,
// whose loser keeps running.
func Racing(t testing.TB) *dag.Graph {
	quick := dag.Options{Retry: dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}}
	return Build(t, "racing", func(b *dag.Builder) {
		a := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: quick})
		m := b.Map("m", dag.Step{Task: "u", Input: dag.Const([]byte("[1,2,3]")), Options: quick})
		f := b.Fold("f", dag.Step{Task: "sum", Input: m, Options: dag.Options{FanIn: 2, Retry: quick.Retry}})
		w := b.Signal("w", dag.Step{Task: "go", Input: dag.Input(), Options: dag.Options{WithinMS: 1000, LateFails: true}})
		x := b.Task("x", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{DelayMS: 100, Retry: quick.Retry}})
		inner := b.Some("inner", []dag.Expr{w, x}, dag.Options{LetRun: true})
		some := b.Some("some", []dag.Expr{b.Task("b", dag.Step{Task: "t", Input: a, Options: quick}), f, inner}, dag.Options{Need: 2})
		b.Output(b.Task("last", dag.Step{Task: "t", Input: some, Options: quick}))
	})
}

// Crowd returns a graph that starts a child job for each input item, two at a time, and one more
// from a graph that it expands at run time.
func Crowd(t testing.TB) *dag.Graph {
	once := dag.Options{Retry: dag.Retry{MaxAttempts: 1, CrashLimit: 1}}
	inner := Build(t, "one", func(b *dag.Builder) { b.Output(b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: once})) })
	return Build(t, "crowd", func(b *dag.Builder) {
		all := b.Jobs("all", inner, dag.Step{Input: dag.Input(), Options: dag.Options{MaxParallel: 2}})
		plan := dag.Const([]byte(`{"graph":` + string(dag.Encode(inner)) + `,"input":[1]}`))
		b.Output(b.Task("last", dag.Step{Task: "u", Input: all, After: []string{"more"}, Options: once}))
		b.Expand("more", dag.Step{Input: plan})
	})
}

// Restless returns a graph that continues as new if the first item of its input is 1.
func Restless(t testing.TB) *dag.Graph {
	quick := dag.Options{Retry: dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}}
	return Build(t, "restless", func(b *dag.Builder) {
		s := b.Signal("s", dag.Step{Task: "go", Input: dag.Input(), Options: dag.Options{WithinMS: 500, Subject: "/0"}})
		m := b.Map("m", dag.Step{Task: "t", Input: dag.Input(), After: []string{"s"}, Undo: &dag.Undo{Task: "u"}, Options: quick})
		b.Again(dag.Again{When: []dag.Condition{{Of: dag.Pick(dag.Input(), "/0"), Is: []dag.Raw{dag.Raw("1")}}}, Input: dag.Const([]byte("[2,3]"))})
		b.Output(b.Task("last", dag.Step{Task: "t", Input: dag.Object(dag.Field{Name: "m", Of: m}, dag.Field{Name: "s", Of: s}), Options: quick}))
	})
}

// Listening returns a graph that waits twice for the signal "go". The first wait takes the first
// input item as its subject.
func Listening(t testing.TB) *dag.Graph {
	return Build(t, "listening", func(b *dag.Builder) {
		a := b.Signal("a", dag.Step{Task: "go", Input: dag.Input(), Options: dag.Options{WithinMS: 2000, Subject: "/0"}})
		n := b.Task("n", dag.Step{Task: "t", Input: a})
		c := b.Signal("c", dag.Step{Task: "go", Input: dag.Input(), After: []string{"n"}, Options: dag.Options{WithinMS: 1000, LateFails: true, DelayMS: 10}})
		b.Output(dag.Object(dag.Field{Name: "a", Of: a}, dag.Field{Name: "c", Of: c}, dag.Field{Name: "n", Of: n}))
	})
}

// Saga returns a graph in which a task and a map have compensations, and the two steps after them
// do not.
func Saga(t testing.TB) *dag.Graph {
	once := dag.Retry{MaxAttempts: 1, CrashLimit: 1}
	return Build(t, "saga", func(b *dag.Builder) {
		a := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Undo: &dag.Undo{Task: "u"}, Options: dag.Options{Retry: once}})
		m := b.Map("m", dag.Step{Task: "t", Input: a, Undo: &dag.Undo{Task: "u", Options: dag.Options{Retry: once}}, Options: dag.Options{Retry: once}})
		f := b.Fold("f", dag.Step{Task: "sum", Input: m, Options: dag.Options{FanIn: 2, Retry: once}})
		b.Output(b.Task("last", dag.Step{Task: "t", Input: f, Options: dag.Options{Retry: once}}))
	})
}

// Family returns a graph with a child job that has a child job of its own.
func Family(t testing.TB) *dag.Graph {
	once := dag.Options{Retry: dag.Retry{MaxAttempts: 1, CrashLimit: 1}}
	graph := func(name string, inner *dag.Graph) *dag.Graph {
		return Build(t, name, func(b *dag.Builder) {
			a := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: once})
			if inner != nil {
				a = b.Job("job", inner, dag.Step{Input: a})
			}
			b.Output(b.Task("b", dag.Step{Task: "u", Input: a, Options: once}))
		})
	}
	return graph("outer", graph("middle", graph("inner", nil)))
}

// Signal returns the command that sends the signal "go" to a job, or to a subject if job is zero.
func Signal(job record.JobID, subject, key, value string) *fsmpb.Command {
	c := &fsmpb.SendSignal{Namespace: "default", Name: "go", Subject: subject, Key: key, Value: []byte(value)}
	if !job.IsZero() {
		c.Job = job[:]
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_SendSignal{SendSignal: c}}
}

// Signal sends a signal to a job or a subject. It may be a duplicate, or arrive before or after the
// wait for it.
func (s *Script) Signal(t *rapid.T) {
	if len(s.jobs) == 0 || s.H.M.Version() < kernel.Version3 {
		t.Skip()
	}
	key := rapid.SampledFrom([]string{"", "", "k1", "k2"}).Draw(t, "key")
	if rapid.Bool().Draw(t, "about") {
		s.Apply(Signal(record.JobID{}, rapid.SampledFrom([]string{"1", "2"}).Draw(t, "subject"), key, `1`))
		return
	}
	s.Apply(Signal(rapid.SampledFrom(s.jobs).Draw(t, "job"), "", key, `2`))
}

// Link returns the command that creates an approval link for a job's signal "go", valid until the
// wall time untilMS.
func Link(job record.JobID, secret string, untilMS int64) *fsmpb.Command {
	sum := sha256.Sum256([]byte(secret))
	return &fsmpb.Command{Kind: &fsmpb.Command_CreateLink{CreateLink: &fsmpb.CreateLink{Namespace: "default", Job: job[:], Name: "go", Sha256: sum[:], Person: "ann", UntilMs: untilMS,
		Answers: []*fsmpb.Choice{{Label: "Yes", Value: []byte(`1`)}, {Label: "No", Value: []byte(`2`)}}}}}
}

// UseLink returns the command that answers through an approval link.
func UseLink(job record.JobID, secret string, answer uint32) *fsmpb.Command {
	sum := sha256.Sum256([]byte(secret))
	return &fsmpb.Command{Kind: &fsmpb.Command_UseLink{UseLink: &fsmpb.UseLink{Job: job[:], Sha256: sum[:], Answer: answer}}}
}

// Link creates or uses an approval link.
func (s *Script) Link(t *rapid.T) {
	if len(s.jobs) == 0 || s.H.M.Version() < kernel.Version3 {
		t.Skip()
	}
	job, secret := rapid.SampledFrom(s.jobs).Draw(t, "job"), rapid.SampledFrom([]string{"a", "b"}).Draw(t, "secret")
	if rapid.Bool().Draw(t, "make") {
		s.Apply(Link(job, secret, s.H.Wall()+1000))
		return
	}
	s.Apply(UseLink(job, secret, rapid.Uint32Range(1, 2).Draw(t, "answer")))
}

// Apply applies cmds as one entry, checks the fences and inputs of its grants, and updates the
// script's record of jobs, sessions and leases.
func (s *Script) Apply(cmds ...*fsmpb.Command) *kernel.Result {
	r := s.H.Apply(cmds...)
	for i, g := range r.Grants {
		if g.Fence != (record.Fence{Index: r.Index, Pos: uint32(i)}) {
			s.H.T.Fatalf("grant %d of entry %d has fence %s", i, r.Index, g.Fence)
		}
		if old := s.fences[g.Task.String()]; g.Fence.Compare(old) <= 0 {
			s.H.T.Fatalf("task %s: fence %s after %s (guarantee 2)", g.Task, g.Fence, old)
		}
		s.fences[g.Task.String()] = g.Fence
		if b := s.H.M.Disk.Get(record.KeyTask(g.Task)); b != nil && kernel.DecodeTask(b).Fence != g.Fence {
			s.Copies++
		}
		s.H.Input(g)
		s.Held = append(s.Held, g)
	}
	for _, f := range r.Finished {
		s.ended[f.Job] = f.State
	}
	s.forgetTimedOut(r)
	s.syncJobs(r)
	for _, id := range r.ClosedSessions {
		s.sessions = slices.DeleteFunc(s.sessions, func(x uint64) bool { return x == id })
		s.Held = slices.DeleteFunc(s.Held, func(g kernel.Grant) bool {
			if g.Session == id {
				s.endedLeases = append(s.endedLeases, g)
			}
			return g.Session == id
		})
	}
	if s.retains {
		s.dropRetired()
	}
	return r
}

// Upgrade raises the cluster to the latest version, so that the upgrade can fall anywhere in a
// history.
func (s *Script) Upgrade(t *rapid.T) {
	if s.H.M.Version() == kernel.Version {
		t.Skip()
	}
	s.Apply(kernel.FinishUpgrade(kernel.Version))
}

// Submit submits a job with a random graph, input and options.
func (s *Script) Submit(t *rapid.T) {
	s.N++
	name := fmt.Sprint("job", s.N)
	if len(s.purged) > 0 && rapid.Bool().Draw(t, "again") {
		name, s.purged = s.purged[0], s.purged[1:]
	}
	s.names[JobID(name)] = name
	shapes := Graphs(s.H.T)
	if s.H.M.Version() >= kernel.Version2 {
		shapes = append(shapes, MapFold(s.H.T, 2, dag.Options{MaxParallel: 2, Retry: dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}, RunAll: true}))
	}
	if s.H.M.Version() >= kernel.Version3 {
		shapes = append(shapes, Delayed(s.H.T), Choosing(s.H.T), Listening(s.H.T), Saga(s.H.T), Family(s.H.T), Racing(s.H.T), Restless(s.H.T), Crowd(s.H.T), Early(s.H.T))
	}
	g := rapid.SampledFrom(s.withSlow(shapes)).Draw(t, "graph")
	in := rapid.SampledFrom([]string{`[]`, `[1]`, `[1,2,3,4,5]`, `[[1],[2,3],[],[4]]`, `{"no":"list"}`}).Draw(t, "input")
	c := Submit(name, g, in)
	if rapid.IntRange(0, 5).Draw(t, "later") == 0 {
		c.GetSubmitJob().NotBeforeMs = s.H.Wall() + 700
	}
	s.drawTimeouts(t, c.GetSubmitJob())
	s.drawPartition(t, c)
	if r := s.Apply(c); r.Answers[0].Refusal != nil {
		t.Fatal(r.Answers[0].Refusal)
	}
	s.jobs = append(s.jobs, JobID(name))
}

// Open opens a session, unless four are open.
func (s *Script) Open(t *rapid.T) {
	if len(s.sessions) > 3 {
		t.Skip()
	}
	s.N++
	kinds := rapid.SampledFrom([][]string{{"t", "u", "sum"}, {"t"}, {"u", "sum"}}).Draw(t, "kinds")
	c := OpenWorker(fmt.Sprint("w", s.N), uint32(rapid.IntRange(1, 5).Draw(t, "slots")), kinds...)
	if rapid.IntRange(0, 3).Draw(t, "shared") == 0 {
		c.GetOpenSession().Slots, c.GetOpenSession().Strict = 2, rapid.Bool().Draw(t, "strict")
	}
	if s.H.M.Version() >= kernel.Version3 {
		c.GetOpenSession().Version = rapid.SampledFrom([]string{"", "v1", "v2"}).Draw(t, "version")
	}
	r := s.Apply(c)
	s.sessions = append(s.sessions, r.Answers[0].Session)
}

// Close closes a session, either gracefully or as lost.
func (s *Script) Close(t *rapid.T) {
	if len(s.sessions) == 0 {
		t.Skip()
	}
	s.Apply(CloseWorker(rapid.SampledFrom(s.sessions).Draw(t, "session"), rapid.Bool().Draw(t, "lost")))
}

// Drain drains a session.
func (s *Script) Drain(t *rapid.T) {
	if len(s.sessions) == 0 {
		t.Skip()
	}
	id := rapid.SampledFrom(s.sessions).Draw(t, "session")
	s.Apply(&fsmpb.Command{Kind: &fsmpb.Command_DrainSession{DrainSession: &fsmpb.DrainSession{Session: id}}})
}

// Away marks a session as connected or disconnected.
func (s *Script) Away(t *rapid.T) {
	if len(s.sessions) == 0 || s.H.M.Version() < kernel.Version2 {
		t.Skip()
	}
	s.Apply(Connected(rapid.SampledFrom(s.sessions).Draw(t, "session"), rapid.Bool().Draw(t, "connected")))
}

// Prefetch changes how many tasks a session may prefetch.
func (s *Script) Prefetch(t *rapid.T) {
	if len(s.sessions) == 0 {
		t.Skip()
	}
	s.Apply(Prefetch(rapid.SampledFrom(s.sessions).Draw(t, "session"), rapid.SampledFrom([]string{"default", "q", "slow"}).Draw(t, "queue"), rapid.IntRange(0, 4).Draw(t, "tasks")))
}

// Report completes, fails or releases up to six leases in one entry.
func (s *Script) Report(t *rapid.T) {
	if len(s.Held) == 0 {
		t.Skip()
	}
	n := rapid.IntRange(1, min(6, len(s.Held))).Draw(t, "n")
	var cmds []*fsmpb.Command
	for range n {
		i := rapid.IntRange(0, len(s.Held)-1).Draw(t, "lease")
		g := s.Held[i]
		s.Held = slices.Delete(s.Held, i, i+1)
		s.endedLeases = append(s.endedLeases, g)
		switch rapid.IntRange(0, 11).Draw(t, "how") {
		case 10:
			cmds = append(cmds, failureOf(g, "Unwanted"))
		case 11:
			cmds = append(cmds, failureOf(g, "Hopeless"))
		case 0:
			cmds = append(cmds, Failure(g, "err", false))
		case 1:
			cmds = append(cmds, Failure(g, "err", rapid.Bool().Draw(t, "permanent")))
		case 2:
			cmds = append(cmds, Release(g))
		case 3:
			cmds = append(cmds, RateLimited(g, 100))
		default:
			cmds = append(cmds, Complete(g, `[1,2]`))
		}
	}
	r := s.Apply(cmds...)
	for i, a := range r.Answers {
		if a.Refusal != nil && a.Refusal.Code != kernel.CodeCanceled {
			t.Fatalf("%v: %v", cmds[i], a.Refusal)
		}
	}
}

// Together completes consecutive items of a map in one command: a whole lease range, or any run of
// consecutive leases.
func (s *Script) Together(t *rapid.T) {
	if len(s.Held) == 0 || s.H.M.Version() < kernel.VersionItems {
		t.Skip()
	}
	from := s.Held
	if rapid.Bool().Draw(t, "whole") {
		from = slices.DeleteFunc(slices.Clone(from), func(g kernel.Grant) bool { return s.H.Stretches[g.Fence] == 0 })
	}
	if len(from) == 0 {
		t.Skip()
	}
	first := rapid.SampledFrom(from).Draw(t, "lease")
	all := []kernel.Grant{first}
	for next := first; ; {
		next.Fence.Pos++
		next.Task.Shard++
		i := slices.IndexFunc(s.Held, func(g kernel.Grant) bool {
			return g.Session == next.Session && g.Fence == next.Fence && g.Task == next.Task
		})
		if i < 0 {
			break
		}
		all = append(all, s.Held[i])
	}
	if n := s.H.Stretches[first.Fence]; n > 0 && n <= len(all) && rapid.IntRange(0, 3).Draw(t, "part") > 0 {
		all = all[:n]
	} else {
		all = all[:rapid.IntRange(1, len(all)).Draw(t, "items")]
	}
	before := s.H.M.State.Completions
	r := s.Apply(Together(first, slices.Repeat([]string{`[1,2]`}, len(all))...))
	done := s.H.M.State.Completions - before
	if no := r.Answers[0].Refusal; no != nil {
		if no.Code != kernel.CodeConflict || done > 0 {
			t.Fatalf("%d items were done: %v", done, no)
		}
		return // one of the leases was revoked and only occupies its slot
	}
	if done != uint64(len(all)) {
		t.Fatalf("%d of %d items were done", done, len(all))
	}
	s.Joined += len(all) - 1
	s.Held = slices.DeleteFunc(s.Held, func(g kernel.Grant) bool {
		return slices.ContainsFunc(all, func(x kernel.Grant) bool { return x.Fence == g.Fence })
	})
	s.endedLeases = append(s.endedLeases, all...)
}

// Zombie reports a result under a lease that has ended, and checks that it is not accepted.
func (s *Script) Zombie(t *rapid.T) {
	if len(s.endedLeases) == 0 {
		t.Skip()
	}
	before := s.H.M.State.Completions
	s.Apply(Complete(rapid.SampledFrom(s.endedLeases).Draw(t, "lease"), `"zombie"`))
	if s.H.M.State.Completions != before {
		t.Fatal("a result was accepted under a lease that is over")
	}
}

// Time advances the clock and applies an empty entry.
func (s *Script) Time(t *rapid.T) {
	s.H.Now += rapid.SampledFrom([]int64{1, 99, 100, 250, 1000, 60_000}).Draw(t, "ms")
	s.Apply()
}

// Cancel cancels a job.
func (s *Script) Cancel(t *rapid.T) {
	if len(s.jobs) == 0 {
		t.Skip()
	}
	s.Apply(Cancel(rapid.SampledFrom(s.jobs).Draw(t, "job")))
}

// Start moves the start time of a job, or skips its retry backoffs.
func (s *Script) Start(t *rapid.T) {
	if len(s.jobs) == 0 || s.H.M.Version() < kernel.Version2 {
		t.Skip()
	}
	if s.H.M.Version() >= kernel.VersionRetryNow && rapid.Bool().Draw(t, "retries") {
		s.Apply(RetryNow(rapid.SampledFrom(s.jobs).Draw(t, "job")))
		return
	}
	at, in := int64(0), rapid.SampledFrom([]int64{0, 0, 200, 900}).Draw(t, "in")
	if in > 0 && rapid.Bool().Draw(t, "date") {
		at, in = s.H.Wall()+in, 0
	}
	s.Apply(Start(rapid.SampledFrom(s.jobs).Draw(t, "job"), at, in))
}

// Retry retries a job.
func (s *Script) Retry(t *rapid.T) {
	if len(s.jobs) == 0 {
		t.Skip()
	}
	id := rapid.SampledFrom(s.jobs).Draw(t, "job")
	s.Apply(Retry(id))
	v := s.H.M.View()
	defer v.Close()
	if _, now, err := v.JobHead(id); err == nil && !now.Ended() { // it may have finished again within this entry
		delete(s.ended, id)
	}
}

// Purge occasionally purges a job.
func (s *Script) Purge(t *rapid.T) {
	if len(s.jobs) == 0 || rapid.IntRange(0, 3).Draw(t, "rarely") > 0 {
		t.Skip()
	}
	id := rapid.SampledFrom(s.jobs).Draw(t, "job")
	if r := s.Apply(Purge(id)); r.Answers[0].Refusal == nil && slices.Contains(s.jobs, id) {
		delete(s.ended, id)
		s.purged = append(s.purged, s.names[id])
		s.jobs = slices.DeleteFunc(s.jobs, func(x record.JobID) bool { return x == id })
	}
}

// Snapshot replaces the machine by one restored from its snapshot.
func (s *Script) Snapshot(t *rapid.T) {
	var b bytes.Buffer
	want, _ := s.H.M.Hash()
	w, err := s.H.M.WriteSnapshot(&b)
	if err != nil {
		t.Fatal(err)
	}
	s.H.M.Close()
	s.H.Fs = vfs.NewMem()
	w2, err := fsm.RestoreSnapshot(s.H.Fs, "state", &b, kernel.Options{})
	if err != nil || w2.Index != w.Index {
		t.Fatalf("restored %+v of %+v: %v", w2, w, err)
	}
	s.H.M = s.H.Open(s.H.Fs, "state")
	if got, _ := s.H.M.Hash(); got != want {
		t.Fatalf("restored hash %s, want %s", got, want)
	}
}

// Check verifies that no job is lost (guarantee 1) and that no final state has changed (guarantee
// 3).
func (s *Script) Check(t *rapid.T) {
	v := s.H.M.View()
	defer v.Close()
	for _, id := range s.jobs {
		_, st, err := v.JobHead(id)
		if err != nil {
			t.Fatalf("job %s is lost: %v (guarantee 1)", id, err)
		}
		if want, ok := s.ended[id]; ok && st != want {
			t.Fatalf("job %s went from %s to %s (guarantee 3)", id, want, st)
		}
	}
}

// Settle removes schedules and limits, resumes paused jobs, and completes every task until all jobs
// have finished. It fails if some never do (guarantees 1 and 7).
func (s *Script) Settle(t *rapid.T) {
	// No wall-clock date that the history has used lies beyond this offset.
	s.H.Ahead = maxClockOffset
	for _, name := range s.schedules {
		s.Apply(Unschedule(name))
	}
	s.removeLimits()
	s.Apply(OpenWorker("last", 50, "t", "u", "sum"))
	if s.H.M.Version() >= kernel.Version3 {
		for _, version := range []string{"v1", "v2"} {
			c := OpenWorker("last "+version, 50, "t", "u", "sum")
			c.GetOpenSession().Version = version
			s.Apply(c)
		}
	}
	for n := 0; ; n++ {
		running := 0
		var cmds []*fsmpb.Command
		for _, id := range s.jobs {
			if _, ok := s.ended[id]; !ok {
				running++
			}
			if _, now, _ := s.H.M.Disk.JobHead(id); now == record.JobPaused {
				cmds = append(cmds, Resume(id))
			}
		}
		if running == 0 {
			return
		}
		if n > 3000 {
			t.Fatalf("%d jobs do not end\n%s", running, s.H.M.Dump())
		}
		for _, g := range s.Held {
			cmds = append(cmds, Complete(g, `[7]`))
		}
		s.Held = nil
		s.H.Now += 50
		s.Apply(cmds...)
	}
}
