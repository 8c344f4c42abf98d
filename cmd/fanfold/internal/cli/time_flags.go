package cli

import (
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/spf13/pflag"
)

// TimeFlags are the retry and timeout flags of `fanfold submit` and `fanfold schedule set`.
type TimeFlags struct {
	attempts                                                 uint32
	first, cap, deadline                                     time.Duration
	permanentOn, discardOn                                   []string
	attemptTimeout, hardTimeout, heartbeatTimeout, queueWait time.Duration
	startWithin, jobTimeout                                  time.Duration
	startBy                                                  string
	crashLimit                                               uint32
	atMostOnce                                               bool
	factor, jitter                                           float64
	given                                                    func(flag string) bool
}

// Add defines all the flags on cmd.
func (f *TimeFlags) Add(cmd *cobra.Command) {
	f.AddStepFlags(cmd)
	flags := cmd.Flags()
	userinput.NonEmptyVar(flags, &f.startBy, "start-by", "",
		"expire the job if it has not started by this time (2026-01-02T15:04:05Z, 1d)")
	userinput.DurationVar(flags, &f.startWithin, "start-within", 0,
		"expire the job if it has not started within this duration; 0 means never")
	userinput.DurationVar(flags, &f.jobTimeout, "job-timeout", 0,
		"fail the job if it has not finished within this duration; 0 means never")
}

// AddStepFlags defines only the flags that Override writes into the graph.
func (f *TimeFlags) AddStepFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	f.given = flags.Changed
	userinput.CountVar(flags, &f.attempts, "attempts", 0, "use 1 for no retries",
		"maximum attempts per task, including the first (default 25)")
	userinput.DurationVar(flags, &f.first, "retry-first", 0,
		"backoff after the first failure; 0 retries immediately (default: n^4 + 15 s)")
	userinput.PositiveDurationVar(flags, &f.cap, "retry-cap", 0, "omit the flag for the default of 24h",
		"maximum backoff (default 24h)")
	flags.Float64Var(&f.factor, "retry-factor", 0, "backoff multiplier, at least 1 (default 2)")
	flags.Float64Var(&f.jitter, "retry-jitter", 0,
		"random fraction of the backoff, up to 1; 0 disables jitter (default 0.1)")
	userinput.CountVar(flags, &f.crashLimit, "crash-limit", 0, "use 1 to fail a task on the first worker crash",
		"number of worker crashes after which a task fails (default 3)")
	flags.BoolVar(&f.atMostOnce, "at-most-once", false, "fail a task instead of running it again after an error, a crash or a shutdown")
	userinput.DurationVar(flags, &f.deadline, "retry-deadline", 0,
		"stop retrying this long after the first attempt; 0 means never (default: as set in the graph)")
	flags.StringSliceVar(&f.permanentOn, "permanent-on", nil, "non-retryable error types")
	flags.StringSliceVar(&f.discardOn, "discard-on", nil, "error types that discard the job instead of failing it")
	userinput.DurationVar(flags, &f.attemptTimeout, "attempt-timeout", 0,
		"soft timeout of each attempt; 0 disables it (default: as set in the graph)")
	userinput.PositiveDurationVar(flags, &f.hardTimeout, "hard-timeout", 0,
		"omit the flag for the soft timeout plus 20s",
		"hard timeout, which revokes an attempt's lease (default: the soft timeout plus 20s)")
	userinput.DurationVar(flags, &f.heartbeatTimeout, "heartbeat-timeout", 0,
		"maximum time between a task's heartbeats; 0 disables it (default: as set in the graph)")
	userinput.DurationVar(flags, &f.queueWait, "queue-wait", 0,
		"maximum time that a task may wait for its first attempt; 0 means no limit (default: as set in the graph)")
}

// SetJobOptions copies the flags that apply to the whole job into o.
func (f *TimeFlags) SetJobOptions(o *apiv1.JobOptions) error {
	o.StartWithinMs, o.TimeoutMs = userinput.Millis(f.startWithin), userinput.Millis(f.jobTimeout)
	o.NoDefaults = f.NoDefaults(nil)
	var err error
	o.StartByMs, err = ParseTime("start-by", f.startBy, time.Local)
	return err
}

// NoDefaults updates the list of options that are disabled with an explicit 0, and that the tasks'
// declared defaults must therefore not fill in.
func (f *TimeFlags) NoDefaults(options []string) []string {
	for _, o := range []struct {
		flag, option string
		value        time.Duration
	}{
		{"attempt-timeout", "timeout_ms", f.attemptTimeout},
		{"heartbeat-timeout", "heartbeat_ms", f.heartbeatTimeout},
		{"queue-wait", "queue_wait_ms", f.queueWait},
		{"retry-deadline", "retry.deadline_ms", f.deadline},
	} {
		if f.given(o.flag) && o.value == 0 && !slices.Contains(options, o.option) {
			options = append(options, o.option)
		}
	}
	return options
}

// ChangesSteps reports whether a flag of AddStepFlags was given.
func (f *TimeFlags) ChangesSteps() (changes bool) {
	var alone cobra.Command
	new(TimeFlags).AddStepFlags(&alone)
	alone.Flags().VisitAll(func(flag *pflag.Flag) { changes = changes || f.given(flag.Name) })
	return changes
}

// Override writes the flags that were set into the options of every step, and validates the result.
func (f *TimeFlags) Override(g *dag.Graph) (*dag.Graph, error) {
	if (f.given("retry-factor") && !(f.factor >= 1 && f.factor <= 1000)) || (f.given("retry-jitter") && !(f.jitter <= 1)) {
		return nil, exit.Usagef("--retry-factor must be from 1 to 1,000, and --retry-jitter at most 1")
	}
	set := func(flag string, field *int64, d time.Duration) {
		if f.given(flag) {
			*field = userinput.Millis(d)
		}
	}
	for i := range g.Steps {
		o := &g.Steps[i].Options
		if f.attempts != 0 {
			o.Retry.MaxAttempts = f.attempts
		}
		if f.crashLimit != 0 {
			o.Retry.CrashLimit = f.crashLimit
		}
		if f.given("at-most-once") {
			o.AtMostOnce = f.atMostOnce
		}
		if f.factor != 0 {
			o.Retry.FactorMilli = uint32(math.Round(f.factor * 1000))
		}
		switch {
		case !f.given("retry-jitter"):
		case f.jitter <= 0:
			o.Retry.JitterPercent = -1
		default:
			o.Retry.JitterPercent = max(1, int32(math.Round(f.jitter*100)))
		}
		if f.permanentOn != nil {
			o.Retry.PermanentOn = f.permanentOn
		}
		if f.discardOn != nil {
			o.Retry.DiscardOn = f.discardOn
		}
		// In the graph, 0 selects the default backoff curve.
		set("retry-first", &o.Retry.FirstMS, max(f.first, time.Millisecond))
		set("retry-cap", &o.Retry.CapMS, f.cap)
		set("retry-deadline", &o.Retry.DeadlineMS, f.deadline)
		set("attempt-timeout", &o.TimeoutMS, f.attemptTimeout)
		set("hard-timeout", &o.HardTimeoutMS, f.hardTimeout)
		set("heartbeat-timeout", &o.HeartbeatMS, f.heartbeatTimeout)
		if g.Steps[i].Kind == dag.StepTask {
			set("queue-wait", &o.QueueWaitMS, f.queueWait)
		}
	}
	checked, err := dag.Decode(dag.Encode(g))
	return checked, exit.With(exit.Usage, "fix the timeout and retry flags and submit again; nothing was stored", wording.Error(err))
}
