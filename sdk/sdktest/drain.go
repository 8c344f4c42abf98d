package sdktest

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// This file injects the fault drain.
//
// A drain at the start of a handler would test only its first call, which usually returns the error
// as it should. A drain at half of a measured run would need that run, which Replay does not have.
// But a drained attempt that returns an error is requeued for free. So one fault drains attempt
// after attempt, each later than the one before. Each of a handler's first checks gets a drain. Then
// doubling keeps the attempts few, at the price that a loop can be missed if it is shorter than all
// that precedes it. The verdict names a handler whose drains may have missed something.
//
// "Later" has two measures, because neither sees every handler: test doubles may take no time, and
// the checks of a derived context do not reach its parent. Each doubles by itself, or a slow first
// call would carry the count of checks past a quick loop.

const (
	// firstDrainDelay is a power of two, so that no drain ties with a test double that takes a round
	// time. A tie could end differently in a replay.
	firstDrainDelay = 8 * time.Millisecond
	// singleChecks is how many checks of a context are drained one by one.
	singleChecks = 32
	// maxDrainPropagation limits the wait for a drain to reach a step's context. It never reaches one
	// from context.WithoutCancel.
	maxDrainPropagation = 100 * time.Millisecond
)

// drainAim says when an attempt is drained: at a check of its context or after a delay, whichever
// comes first.
type drainAim struct {
	fault
	check    int64 // from 1
	delay    time.Duration
	repeated bool // an earlier attempt was drained
}

func firstDrainAim(f fault) drainAim { return drainAim{fault: f, check: 1, delay: firstDrainDelay} }

// drain runs one attempt of a handler or step, and drains it unless it returns first.
func (h *harness) drain(ctx context.Context, aim drainAim, run replay.StepFunc) ([]byte, error) {
	began := time.Now()
	c := &drainContext{Context: ctx, drainAt: aim.check}
	timer := time.AfterFunc(aim.delay, c.drain)
	defer timer.Stop()
	defer c.disarm() // also if the handler panics
	out, err := run(c)
	landed := c.disarm()
	if landed && !aim.repeated {
		h.script.plan.noteEffect(aim.fault)
	}
	if !landed || err == nil {
		h.noteUndrained(aim, c)
		return out, err
	}
	aim.repeated = true
	switch {
	case !c.drainedByCheck:
		aim.delay *= 2
	case aim.check < singleChecks:
		aim.check++
	default:
		aim.check *= 2
	}
	lost := h.drains.lose(time.Since(began))
	if h.cluster.canSpare(sdk.Info(ctx).Job, lost+aim.delay) {
		h.drains.suspend(workOf(ctx, aim.place), aim)
	} else {
		h.script.plan.noteGap(aim.path, "was drained only early, to stay within a timeout or timer of its job")
	}
	return out, err
}

// noteUndrained records what the drains of a handler may have missed, after the last of them.
func (h *harness) noteUndrained(aim drainAim, c *drainContext) {
	if c.checks.Load() > singleChecks {
		h.script.plan.noteGap(aim.path, "checks its context too often to be drained at each check")
	}
	if c.derived.Load() { // only a drain after a delay reaches the checks of that context
		h.script.plan.noteGap(aim.path, "derives a context, so drains miss its calls that are short beside earlier ones")
	}
}

// canSpare reports whether a job and its ancestors may lose that much time to repeated drains. A real
// deploy comes once, so a timeout or a timer that allows for one must not expire.
func (c *Cluster) canSpare(job string, lost time.Duration) bool {
	const share = 10
	node := c.all()[0].current()
	id, err := fsm.ParseJobID(job)
	if node == nil || err != nil {
		return false
	}
	view := node.Machine().View()
	defer view.Close()
	isTooShort := func(ms int64) bool { return ms > 0 && lost > time.Duration(ms)*time.Millisecond/share }
	for !id.IsZero() {
		j, err := view.Job(id)
		if err != nil { // a job that is gone has no limit
			break
		}
		if slices.ContainsFunc(timeLimits(view, j), isTooShort) {
			return false
		}
		id = j.PartOf
	}
	return true
}

// timeLimits returns a job's timeout and the lengths of its pending timers, which may race a task.
// Each is in milliseconds, and not positive if there is none.
func timeLimits(view *fsm.View, j *fsm.JobView) (limits []int64) {
	const recentEntries = 100
	options, _ := view.Options(j.ID) // options that cannot be read have no timeout
	limits = append(limits, options.GetTimeoutMs())
	for _, step := range j.Steps {
		limits = append(limits, step.DueMS-j.CreatedMS)
		if !step.Function {
			continue
		}
		journal, err := view.Journal(j.ID, fsm.JournalQuery{Step: step.Name, Tail: true, Limit: recentEntries})
		if err != nil {
			continue
		}
		for _, entry := range journal.Entries {
			if entry.FinishedMS == 0 {
				limits = append(limits, entry.DelayMS)
			}
		}
	}
	return limits
}

// drainContext is a handler's context that drains its attempt at one call of Err or Done. It only
// chooses the moment: the worker cancels the attempt, and decides what becomes of its outcome.
type drainContext struct {
	context.Context
	drainAt int64
	checks  atomic.Int64
	derived atomic.Bool

	once           sync.Once // drains or disarms, and sets what follows
	landed         bool
	drainedByCheck bool
}

func (c *drainContext) Err() error {
	c.noteCheck()
	return c.Context.Err()
}

func (c *drainContext) Done() <-chan struct{} {
	c.noteCheck()
	return c.Context.Done()
}

// Value notices that a context is derived from c: package context then looks up the cancelable
// context whose channel Done has returned. Otherwise only context.Cause does.
func (c *drainContext) Value(key any) any {
	value := c.Context.Value(key)
	if parent, ok := value.(context.Context); ok && parent.Done() == c.Context.Done() {
		c.derived.Store(true)
	}
	return value
}

func (c *drainContext) noteCheck() {
	if c.checks.Add(1) >= c.drainAt {
		c.drain()
	}
}

func (c *drainContext) drain() {
	c.once.Do(func() {
		c.drainedByCheck = c.checks.Load() >= c.drainAt
		if c.Context.Err() != nil { // a drain would turn the timeout of a step into a release
			return
		}
		c.landed = worker.AttemptOf(c.Context, "Drain").Drain()
		if !c.landed {
			return
		}
		// Another goroutine passes the cancellation on to a step, whose loop could finish before that.
		select {
		case <-c.Context.Done():
		case <-time.After(maxDrainPropagation):
		}
	})
}

// disarm reports whether the attempt was drained. Later checks do nothing, because they would hit
// the function's next step.
func (c *drainContext) disarm() (landed bool) {
	c.once.Do(func() {})
	return c.landed
}

// drains holds the drains of a run that wait for their next attempts. It is safe for concurrent use.
type drains struct {
	mu      sync.Mutex
	waiting map[work]drainAim
	lost    time.Duration
}

// lose adds the duration of a drained attempt to the lost time, and returns that.
func (d *drains) lose(took time.Duration) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lost += took
	return d.lost
}

// suspend keeps the aim for the next attempt.
func (d *drains) suspend(w work, next drainAim) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.waiting == nil {
		d.waiting = map[work]drainAim{}
	}
	d.waiting[w] = next
}

// resume returns the aim that suspend has kept, once.
func (d *drains) resume(w work) (aim drainAim, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	aim, ok = d.waiting[w]
	delete(d.waiting, w)
	return aim, ok
}

// timeLost returns the total duration of the attempts that drains have requeued.
func (d *drains) timeLost() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lost
}
