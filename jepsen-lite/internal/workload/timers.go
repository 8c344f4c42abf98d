package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
)

// The timers workload exercises everything that depends on time: delayed jobs, schedules, rate,
// window and concurrency limits, and timeouts. Package checker verifies these from the log, as
// invariants T1 to T5.

var (
	// napTask sleeps for a random time up to its input, in ms.
	napTask = sdk.NewTask("chaos.nap", func(ctx context.Context, mostMS int64) (int64, error) {
		ms := rand.Int64N(mostMS + 1)
		if !wait.Sleep(ctx, time.Duration(ms)*time.Millisecond) {
			return 0, context.Cause(ctx)
		}
		return ms, nil
	}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1000, First: 20 * time.Millisecond, Cap: 200 * time.Millisecond, CrashLimit: 1000}))

	// jotTask returns at once. It has napTask's result type, which settleTimers relies on. It tests
	// a limit on a task instead of a queue.
	jotTask = sdk.NewTask("chaos.jot", func(context.Context, string) (int64, error) { return 0, nil })

	// hangTask blocks until it is canceled. Both of its attempts time out after half a second.
	hangTask = sdk.NewTask("chaos.hang", func(ctx context.Context, _ string) (string, error) {
		<-ctx.Done()
		return "", context.Cause(ctx)
	}, sdk.HardTimeout(500*time.Millisecond), sdk.Retry(sdk.RetryPolicy{MaxAttempts: 2, First: 20 * time.Millisecond, CrashLimit: 1000}))
)

const (
	queueRate   = "rate"
	queueWindow = "window"
	queueFew    = "few"
	queueNobody = "nobody" // no worker serves it
)

func init() {
	register(Workload{
		Name:  "timers",
		About: "delayed jobs, timeouts, schedules under every policy, and rate, window and concurrency limits",
		Units: func(string) []sdk.Registrable { return []sdk.Registrable{napTask, jotTask, hangTask} },
		Worker: func(c *sdk.WorkerConfig) {
			c.Queues = map[string]int{"default": 6, queueRate: 4, queueWindow: 4, queueFew: 4}
		},
		Run:    runTimers,
		Settle: settleTimers,
		Check:  checkTimers,
	})
}

// initialLimits are the limits at the start of a run; tuneTimers changes them. The longest period
// outlasts an election, which exposes a new leader that forgets past usage.
var initialLimits = []sdk.Limit{
	{Scope: sdk.LimitQueue, Name: queueRate, Kind: sdk.LimitRate, N: 20, Period: time.Second, Burst: 5},
	{Scope: sdk.LimitQueue, Name: queueRate, Kind: sdk.LimitRate, PerPartition: true, N: 7, Period: 700 * time.Millisecond, Burst: 2},
	{Scope: sdk.LimitTask, Name: "chaos.jot", Kind: sdk.LimitWindow, N: 8, Period: 6 * time.Second},
	{Scope: sdk.LimitQueue, Name: queueWindow, Kind: sdk.LimitWindow, N: 12, Period: time.Second},
	{Scope: sdk.LimitQueue, Name: queueWindow, Kind: sdk.LimitWindow, PerPartition: true, N: 6, Period: time.Second},
	{Scope: sdk.LimitQueue, Name: queueFew, Kind: sdk.LimitConcurrency, N: 4},
	{Scope: sdk.LimitQueue, Name: queueFew, Kind: sdk.LimitConcurrency, PerPartition: true, N: 2},
	{Scope: sdk.LimitTask, Name: "chaos.nap", Kind: sdk.LimitRate, N: 60, Period: time.Second, Burst: 10},
}

// During a run, pausedSchedule is paused and resumed, and movedSchedule changes its timing.
const pausedSchedule, movedSchedule = "paused", "moved"

// schedules lists the workload's schedules, each with the maximum sleep of its jobs.
var schedules = []struct {
	sdk.Schedule
	mostMS int64
	from   time.Duration // start, relative to the load's start; 0 for none
	to     time.Duration // end, relative to the load's start
}{
	{Name: "every", Every: time.Second, Overlap: sdk.OverlapAllow, Missed: sdk.MissedFireAll, MissedMax: 50, mostMS: 200},
	{Name: "once", Every: time.Second, Overlap: sdk.OverlapAllow, mostMS: 200},
	{Name: "skip", Every: time.Second, Overlap: sdk.OverlapSkip, mostMS: 1500},
	{Name: "one", Every: time.Second, Overlap: sdk.OverlapQueueOne, Missed: sdk.MissedFireAll, MissedMax: 5, mostMS: 1500},
	{Name: "old", Every: time.Second, Overlap: sdk.OverlapCancelOld, Missed: sdk.MissedFireAll, MissedMax: 5, mostMS: 2500},
	{
		Name: "cron", Cron: "* * * * * *", Overlap: sdk.OverlapAllow, Missed: sdk.MissedSkip,
		MaxLateness: 1500 * time.Millisecond,
		mostMS:      200,
	},
	{Name: pausedSchedule, Every: 2 * time.Second, Overlap: sdk.OverlapAllow, Missed: sdk.MissedFireAll, MissedMax: 20, mostMS: 200},
	{
		Name: "jitter", Every: time.Second, Jitter: 600 * time.Millisecond, Overlap: sdk.OverlapAllow,
		Missed: sdk.MissedFireAll, MissedMax: 50,
		mostMS: 200,
	},
	{Name: "jitter-old", Every: time.Second, Jitter: time.Hour, Overlap: sdk.OverlapCancelOld, mostMS: 1500},
	{
		Name: "jitter-cron", Cron: "*/2 * * * * *", Jitter: 1900 * time.Millisecond, Overlap: sdk.OverlapQueueOne,
		Missed: sdk.MissedSkip, MaxLateness: time.Second,
		mostMS: 2500,
	},
	{
		Name: "zone", Cron: "1-59/3 * * * * *", Zone: "Europe/Berlin", Overlap: sdk.OverlapSkip,
		Missed: sdk.MissedFireAll, MissedMax: 3,
		mostMS: 2500,
	},
	{
		Name: "bounded", Every: time.Second, Overlap: sdk.OverlapQueueOne, Missed: sdk.MissedFireAll, MissedMax: 5,
		mostMS: 1500, from: 2500 * time.Millisecond, to: 8 * time.Second,
	},
	{
		Name: "jitter-bounded", Every: time.Second, Jitter: 900 * time.Millisecond, Overlap: sdk.OverlapAllow,
		Missed: sdk.MissedFireAll, MissedMax: 20,
		mostMS: 200, from: time.Second, to: 10 * time.Second,
	},
	{Name: movedSchedule, Every: time.Second, Overlap: sdk.OverlapAllow, Missed: sdk.MissedFireAll, MissedMax: 20, mostMS: 200},
}

func runTimers(ctx context.Context, l *Load) error {
	if err := setTimers(ctx, l); err != nil {
		return err
	}
	var clients sync.WaitGroup
	for c := range jotBacklog {
		clients.Go(func() { runJots(ctx, l, "j"+strconv.Itoa(c)) })
	}
	clients.Go(func() { tuneTimers(ctx, l) })
	runClients(ctx, l, func(client, key string, r *rand.Rand) { runTimed(ctx, l, client, key, r) })
	clients.Wait()
	return nil
}

func setTimers(ctx context.Context, l *Load) error {
	for _, b := range initialLimits {
		if _, err := l.Do("tuner", "set-limit", b.Name, string(b.Kind), func() (string, error) { return "", l.Client.SetLimit(ctx, b) }); err != nil {
			return err
		}
	}
	for _, t := range schedules {
		if t.from != 0 {
			t.Start, t.End = time.Now().Add(t.from), time.Now().Add(t.to)
		}
		if _, err := l.Do("tuner", "set-schedule", t.Name, "", func() (string, error) {
			return "", napTask.Schedule(ctx, l.Client, t.mostMS, t.Schedule)
		}); err != nil {
			return err
		}
	}
	return nil
}

// tuneTimers keeps changing limits, pausing and resuming one schedule, and retiming another.
func tuneTimers(ctx context.Context, l *Load) {
	r := rand.New(rand.NewPCG(l.Seed, 1<<20))
	for n := 0; wait.UpTo(ctx, 2*time.Second); n++ {
		call, cancel := context.WithTimeout(ctx, opTimeout)
		b := initialLimits[r.IntN(len(initialLimits))]
		b.N = max(1, b.N/2+r.IntN(b.N+1))
		_, _ = l.Do("tuner", "set-limit", b.Name, fmt.Sprintf("%s %d", b.Kind, b.N), func() (string, error) { return "", l.Client.SetLimit(call, b) })
		if n%2 == 0 {
			_, _ = l.Do("tuner", "pause-schedule", pausedSchedule, "", func() (string, error) {
				return "", l.Client.PauseSchedule(call, pausedSchedule, "chaos")
			})
		} else {
			_, _ = l.Do("tuner", "resume-schedule", pausedSchedule, "", func() (string, error) { return "", l.Client.ResumeSchedule(call, pausedSchedule) })
		}
		moved := sdk.Schedule{Name: movedSchedule, Every: time.Duration(1000+500*r.IntN(3)) * time.Millisecond, Overlap: sdk.OverlapAllow,
			Missed: sdk.MissedFireAll, MissedMax: 20, Jitter: time.Duration(r.IntN(2)) * 500 * time.Millisecond}
		if r.IntN(3) == 0 {
			moved.Start = time.Now().Add(time.Duration(r.IntN(4000)-2000) * time.Millisecond)
		}
		_, _ = l.Do("tuner", "set-schedule", movedSchedule, moved.Every.String(), func() (string, error) {
			return "", napTask.Schedule(call, l.Client, 200, moved)
		})
		cancel()
	}
}

// jotBacklog is the number of unfinished jobs of jotTask. It keeps the task's limit exhausted, yet
// drains within 18 s at the lowest limit that tuneTimers sets, however fast the other clients are.
const jotBacklog = 12

// runJots keeps one job of jotTask unfinished until the load ends.
func runJots(ctx context.Context, l *Load, client string) {
	for n := 0; wait.UpTo(ctx, 200*time.Millisecond); n++ {
		key := fmt.Sprintf("%s-%d", client, n)
		// No opTimeout: giving up on a job and submitting another would grow the backlog.
		if job, err := submitKeyed(ctx, l, client, key, jotTask, key); err == nil {
			_, _ = job.Await(ctx) // settleTimers checks that it finishes
		}
	}
}

// runTimed submits a job of a random kind, and waits for it.
func runTimed(ctx context.Context, l *Load, client, key string, r *rand.Rand) {
	part := sdk.Partition("p" + strconv.Itoa(r.IntN(3)))
	queue := sdk.Queue([]string{queueRate, queueWindow, queueFew}[r.IntN(3)])
	switch r.IntN(12) {
	case 0:
		timed(ctx, l, client, key, hangTask, key)
	case 1:
		timed(ctx, l, client, key, napTask, 1500, sdk.JobTimeout(time.Second))
	case 2:
		timed(ctx, l, client, key, napTask, 10, sdk.StartWithin(300*time.Millisecond), sdk.Queue(queueNobody))
	case 3:
		timed(ctx, l, client, key, napTask, 100, sdk.StartWithin(100*time.Millisecond), queue, part)
	case 4:
		timed(ctx, l, client, key, napTask, 100, sdk.QueueWait(100*time.Millisecond), queue, part)
	case 5, 6, 7:
		timed(ctx, l, client, key, napTask, 5, sdk.RunIn(time.Duration(r.Int64N(int64(2*time.Second)))))
	default:
		timed(ctx, l, client, key, napTask, 100, queue, part)
	}
}

// timed is like runJob for jobs that may end in any state.
func timed[In, Out any](ctx context.Context, l *Load, client, key string, u sdk.Submittable[In, Out], in In, opts ...sdk.SubmitOption) {
	call, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	job, err := submitKeyed(call, l, client, key, u, in, opts...)
	if err != nil {
		return
	}
	_, _ = l.Do(client, "await", job.ID(), "", func() (string, error) {
		_, err := job.Await(call)
		return endOf(err)
	})
}

// endOf converts the error from Await into the job's terminal state. It returns other errors
// unchanged.
func endOf(err error) (string, error) {
	var ended *sdk.JobError
	switch {
	case err == nil:
		return string(sdk.Success), nil
	case errors.As(err, &ended):
		return string(ended.State), nil
	}
	return "", err
}

// settleTimers waits for every job to finish, including scheduled ones.
func settleTimers(ctx context.Context, l *Load) error {
	for _, t := range schedules {
		if err := l.Client.PauseSchedule(ctx, t.Name, "the run is over"); err != nil {
			return err
		}
	}
	if err := awaitAll(l, func(id string) error {
		_, err := endOf(func() error { _, err := napTask.Attach(l.Client, id).Await(ctx); return err }())
		return err
	}); err != nil {
		return err
	}
	for _, t := range schedules {
		for {
			s, err := l.Client.GetSchedule(ctx, t.Name)
			if err != nil {
				return err
			}
			if s.GetRunning() == 0 {
				break
			}
			if !wait.UpTo(ctx, 100*time.Millisecond) {
				return fmt.Errorf("%d jobs of schedule %s did not finish: %w", s.GetRunning(), t.Name, ctx.Err())
			}
		}
	}
	return nil
}

// checkTimers compares the terminal states that clients saw with the final state.
func checkTimers(e *evidence.Evidence) []evidence.Verdict {
	right := evidence.Verdict{ID: "S2", Rule: "every final job state that a client received is correct"}
	v := e.Ledger.Machine.View()
	defer v.Close()
	for _, op := range e.Ops {
		if op.Kind != "await" || op.Outcome != history.OK {
			continue
		}
		right.Count++
		id, err := fsm.ParseJobID(op.Key)
		if err == nil {
			var j *fsm.JobView
			if j, err = v.Job(id); err == nil && j.State.String() != op.Value {
				err = errors.New("its state is " + j.State.String())
			}
		}
		if err != nil {
			right.Violate(fmt.Sprintf("job %s was reported as %s at %v: %v", op.Key, op.Value, op.End, err))
		}
	}
	return []evidence.Verdict{right}
}
