package kernel_test

import (
	"fmt"
	"math/big"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// lockstep applies the same commands to the machine and to the model.
type lockstep struct {
	s      *fsmtest.Script
	m      *naive
	n      int
	cmds   []*fsmpb.Command
	effect []func(a txn.Answer)
}

func (d *lockstep) add(c *fsmpb.Command, effect func(a txn.Answer)) {
	d.cmds, d.effect = append(d.cmds, c), append(d.effect, effect)
}

// flush applies the added commands as one entry, and compares the grants.
func (d *lockstep) flush(t *rapid.T) {
	h := d.s.H
	d.m.now = h.Now
	r := h.Apply(d.cmds...)
	d.m.fire()
	for i, f := range d.effect {
		if a := r.Answers[i]; a.Refusal == nil || a.Refusal.Code == refusal.CodeCanceled {
			f(a)
		} else {
			t.Fatalf("%v: %v", d.cmds[i], a.Refusal)
		}
	}
	d.cmds, d.effect = nil, nil
	want := d.m.match()
	var got []string
	for _, g := range r.Grants {
		got = append(got, fmt.Sprintf("%s to %d", g.Task.Job, g.Session))
		for _, s := range d.m.sessions {
			for _, l := range s.leases {
				if l.task.id == g.Task.Job && s.id == g.Session && l.g.Session == 0 {
					l.g = g
				}
			}
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("grants at %d:\n%q\nthe model says\n%q\n%s", h.Now, got, want, h.M.Dump())
	}
	d.m.forget()
}

func (d *lockstep) maybeFlush(t *rapid.T) {
	if rapid.IntRange(0, 2).Draw(t, "together") > 0 {
		d.flush(t)
	}
}

// TestMatch_DispatchAgreesWithTheNaiveModel checks that the dispatcher, with its indexes and
// caches, implements docs/internals/scheduling.md. It compares every grant, in order, across random
// commands, clock jumps, restarts and snapshot restores.
func TestMatch_DispatchAgreesWithTheNaiveModel(t *testing.T) {
	testrun.CheckN(t, testrun.Sized(5, 20), func(rt *rapid.T) {
		d := &lockstep{s: fsmtest.NewScript(t, rt), m: &naive{pauses: make(map[[2]string]int64)}}
		defer func() { d.s.H.M.Close() }()
		defer func(was int) { dispatch.IndexThreshold = was }(dispatch.IndexThreshold)
		dispatch.IndexThreshold = rapid.SampledFrom([]int{0, 3, dispatch.IndexThreshold}).Draw(rt, "classes without an index")
		for _, name := range []string{"a", "b"} {
			d.m.queues = append(d.m.queues, &naiveQueue{
				name: name, ageing: 1000, weights: make(map[string]uint64), tags: make(map[string]uint64),
			})
			d.add(&fsmpb.Command{Kind: &fsmpb.Command_SetQueue{
				SetQueue: &fsmpb.SetQueue{Namespace: "default", Queue: name, AgeingMs: proto.Int64(1000)},
			}}, func(txn.Answer) {})
		}
		d.flush(rt)
		rt.Repeat(map[string]func(*rapid.T){
			"submit": d.submit, "submit2": d.submit, "submit3": d.submit, "open": d.open, "close": d.close,
			"drain": d.drain, "prefetch": d.prefetch, "away": d.away,
			"report": d.report, "report2": d.report, "report3": d.report, "cancel": d.cancel,
			"queue": d.setQueue, "pause": d.pause, "limit": d.setLimit, "unlimit": d.deleteLimit, "unlimit2": d.deleteLimit,
			"time": d.time, "time2": d.time, "time3": d.time,
			"reopen":   func(t *rapid.T) { d.flush(t); d.s.H.Reopen() },
			"snapshot": func(t *rapid.T) { d.flush(t); d.s.Snapshot(t) },
		})
		d.flush(rt)
		d.s.H.Replay(1000)
	})
}

func (d *lockstep) time(t *rapid.T) {
	d.flush(t)
	d.s.H.Now += rapid.SampledFrom([]int64{1, 100, 100, 200, 300, 400, 1000, 5000}).Draw(t, "ms")
	d.flush(t)
}

func (d *lockstep) submit(t *rapid.T) {
	for range rapid.IntRange(1, 8).Draw(t, "jobs") {
		d.n++
		name := fmt.Sprint("job", d.n)
		q := rapid.SampledFrom(d.m.queues).Draw(t, "queue")
		task := &naiveTask{
			id: fsmtest.JobID(name), q: q, kind: rapid.SampledFrom([]string{"t", "u"}).Draw(t, "kind"),
			prio: rapid.SampledFrom([]int64{0, 2, 5, 5, 5, 9}).Draw(t, "prio"),
		}
		task.part = rapid.SampledFrom([]string{"", "x", "y", "z"}).Draw(t, "partition")
		step := dag.Step{
			Task: task.kind, Input: dag.Input(),
			Options: dag.Options{Queue: q.name, Retry: dag.Retry{MaxAttempts: 100, CrashLimit: 100}},
		}
		o := &fsmpb.JobOptions{Partition: task.part, Priority: uint32(task.prio + 1)}
		input := `1`
		if rapid.Bool().Draw(t, "by input") {
			step.Options.PartitionBy, step.Options.Priority = "/p", uint8(task.prio+1)
			input, o = fmt.Sprintf(`{"p":%q}`, task.part), &fsmpb.JobOptions{Partition: "w"}
		}
		task.noPrefetch = true
		switch rapid.IntRange(0, 9).Draw(t, "start") {
		case 0:
			step.Options.QueueWaitMS = 1 << 36
		case 1:
			o.StartWithinMs = 1 << 36
		case 2:
			o.Unique = &fsmpb.Unique{Key: name, Scope: fsmpb.Unique_UNTIL_START}
		default:
			task.noPrefetch = false
		}
		c := fsmtest.Submit(name, fsmtest.Build(d.s.H.T, "one", func(b *dag.Builder) { b.Output(b.Task("s", step)) }), input)
		c.GetSubmitJob().Options, _ = proto.Marshal(o)
		d.add(c, func(txn.Answer) {
			d.m.tasks = append(d.m.tasks, task)
			d.m.wait(task, false)
		})
	}
	d.maybeFlush(t)
}

func (d *lockstep) open(t *rapid.T) {
	d.flush(t)
	if len(d.m.sessions) > 4 {
		t.Skip()
	}
	d.n++
	s := &naiveSession{kinds: rapid.SampledFrom([][]string{{"t", "u"}, {"t", "u"}, {"t"}, {"u"}}).Draw(t, "kinds")}
	s.queues = rapid.SampledFrom([][]string{{"a", "b"}, {"b", "a"}, {"a"}, {"b"}}).Draw(t, "queues")
	shares := rapid.IntRange(0, 2).Draw(t, "sharing") == 0
	if n := len(d.m.sessions); n > 0 && rapid.Bool().Draw(t, "in the pool of the last") {
		last := d.m.sessions[n-1]
		s.kinds, s.queues, shares = last.kinds, last.queues, last.shared > 0
	}
	c := fsmtest.OpenWorker(fmt.Sprint("w", d.n), 1, s.kinds...)
	o := c.GetOpenSession()
	if shares {
		s.shared = uint64(rapid.IntRange(1, 3).Draw(t, "shared"))
		s.strict = rapid.Bool().Draw(t, "strict")
		o.Slots, o.Strict = uint32(s.shared), s.strict
	}
	o.Queues = nil
	for _, q := range s.queues {
		n := rapid.IntRange(1, 3).Draw(t, "slots")
		s.slots = append(s.slots, uint64(n))
		s.passes = append(s.passes, 0)
		s.prefetch = append(s.prefetch, 0)
		o.Queues = append(o.Queues, &fsmpb.QueueSlots{Queue: q, Slots: uint32(n)})
	}
	d.add(c, func(a txn.Answer) {
		s.id = a.Session
		d.m.sessions = append(d.m.sessions, s)
	})
	d.flush(t)
}

func (d *lockstep) drop(s *naiveSession, l *naiveLease) {
	s.leases = slices.DeleteFunc(s.leases, func(x *naiveLease) bool { return x == l })
}

func (d *lockstep) close(t *rapid.T) {
	d.flush(t)
	if len(d.m.sessions) == 0 || rapid.IntRange(0, 2).Draw(t, "rarely") > 0 {
		t.Skip()
	}
	s := rapid.SampledFrom(d.m.sessions).Draw(t, "session")
	d.add(fsmtest.CloseWorker(s.id, rapid.Bool().Draw(t, "lost")), func(txn.Answer) {
		leases := slices.Clone(s.leases)
		slices.SortFunc(leases, func(x, y *naiveLease) int { return x.g.Fence.Compare(y.g.Fence) })
		for _, l := range leases {
			d.drop(s, l)
			if !l.revoked {
				d.m.wait(l.task, true)
			}
		}
		d.m.sessions = slices.DeleteFunc(d.m.sessions, func(x *naiveSession) bool { return x == s })
	})
	d.flush(t)
}

func (d *lockstep) drain(t *rapid.T) {
	if len(d.m.sessions) == 0 || rapid.IntRange(0, 3).Draw(t, "rarely") > 0 {
		t.Skip()
	}
	d.flush(t)
	s := rapid.SampledFrom(d.m.sessions).Draw(t, "session")
	d.add(&fsmpb.Command{
		Kind: &fsmpb.Command_DrainSession{DrainSession: &fsmpb.DrainSession{Session: s.id}},
	}, func(txn.Answer) { s.draining = true })
	d.flush(t)
}

func (d *lockstep) away(t *rapid.T) {
	if len(d.m.sessions) == 0 || rapid.Bool().Draw(t, "rarely") {
		t.Skip()
	}
	d.flush(t)
	s := rapid.SampledFrom(d.m.sessions).Draw(t, "session")
	is := rapid.Bool().Draw(t, "connected")
	d.add(fsmtest.Connected(s.id, is), func(txn.Answer) { s.away = !is })
	d.flush(t)
}

func (d *lockstep) prefetch(t *rapid.T) {
	if len(d.m.sessions) == 0 {
		t.Skip()
	}
	d.flush(t)
	s := rapid.SampledFrom(d.m.sessions).Draw(t, "session")
	if s.shared > 0 {
		t.Skip()
	}
	i := rapid.IntRange(0, len(s.queues)-1).Draw(t, "queue")
	n := rapid.IntRange(0, 3).Draw(t, "tasks")
	d.add(fsmtest.Prefetch(s.id, s.queues[i], n), func(a txn.Answer) {
		if a.Refusal == nil {
			s.prefetch[i] = uint64(n)
		}
	})
	d.flush(t)
}

func (d *lockstep) report(t *rapid.T) {
	d.flush(t)
	type held struct {
		s *naiveSession
		l *naiveLease
	}
	var all []held
	for _, s := range d.m.sessions {
		for _, l := range s.leases {
			all = append(all, held{s, l})
		}
	}
	if len(all) == 0 {
		t.Skip()
	}
	for range rapid.IntRange(1, min(3, len(all))).Draw(t, "n") {
		i := rapid.IntRange(0, len(all)-1).Draw(t, "lease")
		x := all[i]
		all = slices.Delete(all, i, i+1)
		task, g := x.l.task, x.l.g
		var c *fsmpb.Command
		after := func() {}
		switch rapid.IntRange(0, 5).Draw(t, "how") {
		case 0:
			c = fsmtest.Failure(g, "err", false)
			c.GetFailTask().RetryAfterMs = rapid.SampledFrom([]int64{1, 100, 1000}).Draw(t, "after")
			after = func() { task.due = d.m.now + c.GetFailTask().RetryAfterMs }
		case 1:
			c = fsmtest.Release(g)
			after = func() { d.m.wait(task, true) }
		case 2:
			ms := rapid.SampledFrom([]int64{1, 100, 900}).Draw(t, "pause")
			c = fsmtest.Failure(g, "429", false)
			c.GetFailTask().RateLimitedMs = ms
			after = func() {
				key := [2]string{task.kind, task.part}
				d.m.pauses[key] = max(d.m.pauses[key], d.m.now+ms)
				d.m.wait(task, true)
			}
		default:
			c = fsmtest.Complete(g, `1`)
			after = func() { d.m.tasks = slices.DeleteFunc(d.m.tasks, func(o *naiveTask) bool { return o == task }) }
		}
		d.add(c, func(txn.Answer) {
			d.drop(x.s, x.l)
			if !x.l.revoked {
				after()
			}
		})
	}
	d.flush(t)
}

func (d *lockstep) cancel(t *rapid.T) {
	d.flush(t)
	if len(d.m.tasks) == 0 {
		t.Skip()
	}
	task := rapid.SampledFrom(d.m.tasks).Draw(t, "task")
	d.add(fsmtest.Cancel(task.id), func(txn.Answer) {
		for _, s := range d.m.sessions {
			for _, l := range s.leases {
				l.revoked = l.revoked || l.task == task
			}
		}
		task.waiting = false
		d.m.tasks = slices.DeleteFunc(d.m.tasks, func(o *naiveTask) bool { return o == task })
	})
	d.flush(t)
}

func (d *lockstep) setQueue(t *rapid.T) {
	q := rapid.SampledFrom(d.m.queues).Draw(t, "queue")
	c := &fsmpb.SetQueue{Namespace: "default", Queue: q.name}
	part, w := rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "partition"), rapid.IntRange(0, 4).Draw(t, "weight")
	c.Weights = map[string]uint32{part: uint32(w)}
	ageing := rapid.SampledFrom([]int64{-1, 0, 100, 1000}).Draw(t, "ageing")
	c.AgeingMs = &ageing
	if rapid.IntRange(0, 2).Draw(t, "rarely") > 0 {
		t.Skip()
	}
	d.add(&fsmpb.Command{Kind: &fsmpb.Command_SetQueue{SetQueue: c}}, func(txn.Answer) {
		q.weights[part] = uint64(w)
		q.ageing = map[int64]int64{-1: 1 << 36, 0: 60_000, 100: 100, 1000: 1000}[ageing]
	})
	d.maybeFlush(t)
}

func (d *lockstep) pause(t *rapid.T) {
	q := rapid.SampledFrom(d.m.queues).Draw(t, "queue")
	c := &fsmpb.Command{Kind: &fsmpb.Command_PauseQueue{PauseQueue: &fsmpb.PauseQueue{Namespace: "default", Queue: q.name}}}
	paused := rapid.IntRange(0, 2).Draw(t, "paused") == 0
	if !paused {
		c = &fsmpb.Command{Kind: &fsmpb.Command_ResumeQueue{ResumeQueue: &fsmpb.ResumeQueue{Namespace: "default", Queue: q.name}}}
	}
	d.add(c, func(txn.Answer) { q.paused = paused })
	d.maybeFlush(t)
}

// setLimit sets a limit. It avoids two cases in which the model would differ: a window's period
// never changes, because the machine forgets starts outside it, and n divides a rate's period,
// because the machine rounds when n changes.
func (d *lockstep) setLimit(t *rapid.T) {
	if len(d.m.limits) > 3 {
		t.Skip()
	}
	l := &fsmpb.Limit{
		Namespace: "default", Scope: fsmpb.LimitScope_LIMIT_SCOPE_QUEUE,
		Name: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "queue"),
	}
	if rapid.Bool().Draw(t, "of a task") {
		l.Scope, l.Name = fsmpb.LimitScope_LIMIT_SCOPE_TASK, rapid.SampledFrom([]string{"t", "u"}).Draw(t, "kind")
	}
	l.Kind = rapid.SampledFrom([]fsmpb.LimitKind{1, 2, 3}).Draw(t, "limit")
	l.PerPartition = rapid.Bool().Draw(t, "per partition")
	l.N = rapid.SampledFrom([]uint64{1, 2, 4}).Draw(t, "n")
	if l.Kind != fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
		l.PeriodMs = 400
	}
	if l.Kind == fsmpb.LimitKind_LIMIT_KIND_RATE {
		l.PeriodMs = rapid.SampledFrom([]int64{100, 400, 1000}).Draw(t, "period")
		l.Burst = uint64(rapid.IntRange(1, 3).Draw(t, "burst"))
	}
	d.add(&fsmpb.Command{Kind: &fsmpb.Command_SetLimit{SetLimit: &fsmpb.SetLimit{Limit: l}}}, func(txn.Answer) {
		if i := d.limit(l); i >= 0 {
			d.m.limits[i].l = l
			d.m.limits[i].bringForward(d.m.now)
			return
		}
		d.m.limits = append(d.m.limits, &naiveLimit{l: l, tat: make(map[string]*big.Rat), times: make(map[string][]int64)})
	})
	d.maybeFlush(t)
}

func (d *lockstep) limit(l *fsmpb.Limit) int {
	return slices.IndexFunc(d.m.limits, func(x *naiveLimit) bool {
		return x.l.Scope == l.Scope && x.l.Name == l.Name && x.l.Kind == l.Kind && x.l.PerPartition == l.PerPartition
	})
}

func (d *lockstep) deleteLimit(t *rapid.T) {
	d.flush(t)
	if len(d.m.limits) == 0 {
		t.Skip()
	}
	l := rapid.SampledFrom(d.m.limits).Draw(t, "limit").l
	d.add(&fsmpb.Command{Kind: &fsmpb.Command_DeleteLimit{DeleteLimit: &fsmpb.DeleteLimit{Limit: l}}}, func(txn.Answer) {
		i := d.limit(l)
		d.m.limits = slices.Delete(d.m.limits, i, i+1)
	})
	d.flush(t)
}
