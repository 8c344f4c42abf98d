package sdktest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// Option configures [Run], [Try] and [Explore]. Different options may be given in any order.
type Option func(*script)

// script holds the options of one run.
type script struct {
	pace       *pace
	start      time.Time // of virtual time; zero: the default
	workers    int
	registered []sdk.Registrable
	named      []sdk.Registrable // tasks that options refer to
	standIns   []sdk.Registrable // for those of them that get no handler
	fakes      map[string]sdk.Registrable
	submit     []sdk.SubmitOption
	plan       *plan // nil: no faults are scheduled
	depth      int
	skip       []string
	baseline   bool              // no faults are scheduled, so functions and folds are checked afterward
	onLog      func(text string) // for the tests of this package
	err        error

	mu         sync.Mutex // guards the counts in what follows
	failures   []*countdown
	lostLeases []*countdown
}

// countdown counts the attempts of a task.
type countdown struct {
	task string
	n    int // as given
	left int
	err  error
	// stepless says that the attempt that lost its lease is of a function, and has run no step.
	stepless atomic.Bool
}

func newScript(opts []Option) *script {
	s := &script{pace: &virtualPace, fakes: map[string]sdk.Registrable{}}
	for _, o := range opts {
		o(s)
	}
	if s.realTime() && !s.start.IsZero() {
		s.err = errors.Join(s.err, errRealClock)
	}
	return s
}

func (s *script) logf(t *testing.T, format string, args ...any) {
	t.Helper()
	text := fmt.Sprintf(format, args...)
	t.Log("sdktest: " + text)
	if s.onLog != nil {
		s.onLog(text)
	}
}

// Workers runs n workers with 8 slots for each queue. The default is 1, or 2 if a worker is to lose
// its lease.
func Workers(n int) Option { return func(s *script) { s.workers = n } }

// Register adds handlers, as [sdk.Worker.Register] does. Pass the list that the production worker
// registers, with test doubles as its dependencies.
func Register(units ...sdk.Registrable) Option {
	return func(s *script) { s.registered = append(s.registered, units...) }
}

// SubmitWith adds options to the submission, such as [sdk.Header] or [sdk.WithSignal].
func SubmitWith(opts ...sdk.SubmitOption) Option {
	return func(s *script) { s.submit = append(s.submit, opts...) }
}

// Fake mocks a task: fn replaces its handler, including one from [Register].
func Fake[In, Out any](task *sdk.Task[In, Out], fn sdk.Func[In, Out]) Option {
	return func(s *script) { s.fakes[task.Name()] = task.Bind(fn) }
}

// FailFirst makes the task's first n attempts, counted across all items, fail with err.
func FailFirst[In, Out any](task *sdk.Task[In, Out], n int, err error) Option {
	return func(s *script) {
		addNamed(s, task)
		s.failures = append(s.failures, &countdown{task: task.Name(), n: n, left: n, err: err})
	}
}

// LoseLease disconnects the worker that runs the task's nth attempt (from 1, across all items) for
// long enough that another worker takes the task over. The first result then arrives with an
// expired lease, and the cluster must reject it. The worker's other tasks lose their leases too.
//
// A durable function runs until it must record something, so its next step runs twice. Use [Explore]
// to reach its other steps. If there is no nth attempt, or it runs no step, the run logs a warning.
func LoseLease[In, Out any](task *sdk.Task[In, Out], nth int) Option {
	return func(s *script) {
		addNamed(s, task)
		s.lostLeases = append(s.lostLeases, &countdown{task: task.Name(), n: nth, left: nth})
	}
}

// addNamed makes the workers accept a task even without a handler, so that its faults can occur.
func addNamed[In, Out any](s *script, task *sdk.Task[In, Out]) {
	s.named = append(s.named, task)
	s.standIns = append(s.standIns, task.Bind(func(context.Context, In) (out Out, _ error) {
		return out, sdk.Permanent(fmt.Errorf("sdktest: task %s is declared without a function: give it one with Fake or Register", task.Name()))
	}))
}

// registrables returns what the workers register. Tasks without a handler are left out, because
// they matter only if the job reaches them.
func (s *script) registrables(unit sdk.Registrable) (all []sdk.Registrable) {
	has := map[string]bool{}
	for name, fake := range s.fakes {
		all, has[name] = append(all, fake), true
	}
	add := func(units []sdk.Registrable, skip func(name string) bool) {
		for _, u := range units {
			for _, task := range sdkInternals.Tasks(u) {
				if task.Unit != nil && !skip(task.Name) {
					all, has[task.Name] = append(all, task.Unit), true
				}
			}
		}
	}
	add(append(s.registered, unit), func(name string) bool { return s.fakes[name] != nil })
	add(append(s.named, s.standIns...), func(name string) bool { return has[name] })
	return all
}

// injectOptions applies FailFirst and LoseLease around whichever handler a task has.
func (h *harness) injectOptions(host string) sdk.Interceptor {
	return func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
		lose, failure := h.script.attempt(sdk.Info(ctx).Task)
		if lose != nil {
			defer h.disconnect(host)()
			lost, stop := untilLeaseIsLost(ctx, h.script.pace.lease)
			defer stop()
			ctx = lost
			if h.tasks[lose.task].Function {
				ctx = lose.watchSteps(ctx)
			}
		}
		if failure != nil {
			return nil, failure.err
		}
		return next(ctx, input)
	}
}

// watchSteps sets stepless until the attempt runs a step that may have an effect.
func (c *countdown) watchSteps(ctx context.Context) context.Context {
	c.stepless.Store(true)
	return replay.WithStepInterceptor(ctx, func(ctx context.Context, _ string, next replay.StepFunc) ([]byte, error) {
		if step, _ := replay.StepOf(ctx); !step.Pure {
			c.stepless.Store(false)
		}
		return next(ctx)
	})
}

// attempt counts an attempt of a task and returns its faults.
func (s *script) attempt(task string) (lose, failure *countdown) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.lostLeases {
		if c.task == task {
			c.left--
			if c.left == 0 {
				lose = c
			}
		}
	}
	for _, c := range slices.Backward(s.failures) {
		if c.task == task && c.left > 0 {
			c.left--
			return lose, c
		}
	}
	return lose, nil
}

// warnOfUnfired reports the uses of FailFirst and LoseLease that have tested nothing.
func (s *script) warnOfUnfired(t *testing.T) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.lostLeases {
		if c.n < 1 || c.left > 0 {
			s.logf(t, "warning: LoseLease(%s, %d) never fired: attempts count from 1, and the task had %d",
				c.task, c.n, c.n-c.left)
		}
		if c.stepless.Load() {
			s.logf(t, "warning: LoseLease(%s, %d) repeated no step, because the function had to record something "+
				"else first: use Explore", c.task, c.n)
		}
	}
	for _, c := range s.failures {
		if c.left == c.n { // a large n is a way to say "always", so it need not be used up
			s.logf(t, "warning: FailFirst(%s, %d) never fired", c.task, c.n)
		}
	}
}

// warnIfIneffective is warnOfUnfired for Replay.
func (s *script) warnIfIneffective(t *testing.T, p *plan) {
	t.Helper()
	if !p.tookEffect() {
		s.logf(t, "warning: a fault of %q never fired, although the run reached its step", p)
	}
}

// untilLeaseIsLost returns a context that ends after d, for a handler that waits to be told.
func untilLeaseIsLost(ctx context.Context, d time.Duration) (_ context.Context, stop func() bool) {
	lost, cancel := context.WithCancelCause(ctx)
	return lost, time.AfterFunc(d, func() { cancel(sdk.ErrLeaseLost) }).Stop
}

// disconnect isolates a worker until its leases have expired, and returns a function that waits for
// that. A timer reconnects it, because a function cannot return before its write has an answer.
func (h *harness) disconnect(host string) (wait func()) {
	h.late.Add(1)
	h.cluster.isolate(host)
	if h.script.realTime() {
		h.cluster.expire(host)
	}
	rejoined := make(chan struct{})
	time.AfterFunc(4*h.script.pace.lease, func() {
		h.cluster.rejoin(host)
		close(rejoined)
	})
	return func() {
		<-rejoined
		h.late.Add(-1)
	}
}
