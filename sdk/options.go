package sdk

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/fanfold/fanfold/dag"
)

// Each function takes its own option interface, and an option's type implements exactly the
// interfaces of the functions that support it, so MaxParallel in a Then is a compile error. A
// step's options override its task's, which override the workflow's. A submission's options apply
// to all steps and override everything.

// TaskOption is an option of [NewTask], [Declare] and [Task.With].
type TaskOption interface{ taskOption(*settings) }

// WorkflowOption is an option of [NewWorkflow]. It sets the default for all steps.
type WorkflowOption interface{ workflowOption(*settings) }

// StepOption is an option of [Then].
type StepOption interface{ stepOption(*settings) }

// EachOption is an option of [Each] and [EachSettled].
type EachOption interface{ eachOption(*settings) }

// FoldOption is an option of [Fold] and [FoldTo].
type FoldOption interface{ foldOption(*settings) }

// AnyOption is an option of a task, a workflow, any step or a submission.
type AnyOption func(*settings)

func (o AnyOption) taskOption(s *settings)     { o(s) }
func (o AnyOption) workflowOption(s *settings) { o(s) }
func (o AnyOption) stepOption(s *settings)     { o(s) }
func (o AnyOption) eachOption(s *settings)     { o(s) }
func (o AnyOption) foldOption(s *settings)     { o(s) }

// StepOnly is an option of any step, but not of a task.
type StepOnly func(*settings)

func (o StepOnly) stepOption(s *settings) { o(s) }
func (o StepOnly) eachOption(s *settings) { o(s) }
func (o StepOnly) foldOption(s *settings) { o(s) }

// JobStepOption is an option of [ThenJob] and [Expand].
type JobStepOption interface{ jobStepOption(*settings) }

func (o StepOnly) jobStepOption(s *settings) { o(s) }

// JobStepOnly is an option that applies only to child jobs.
type JobStepOnly func(*settings)

func (o JobStepOnly) jobStepOption(s *settings) { o(s) }

// WaitOption is an option of [AwaitSignal].
type WaitOption interface{ waitOption(*settings) }

func (o StepOnly) waitOption(s *settings) { o(s) }

// WaitOnly is an option that applies only to [AwaitSignal].
type WaitOnly func(*settings)

func (o WaitOnly) waitOption(s *settings) { o(s) }

// SomeOption is an option of [FirstOf] and [SomeOf].
type SomeOption interface{ someOption(*settings) }

// SomeOnly is an option that applies only to [FirstOf] and [SomeOf].
type SomeOnly func(*settings)

func (o SomeOnly) someOption(s *settings) { o(s) }

// SpreadOnly is an option of the steps that fan out.
type SpreadOnly func(*settings)

func (o SpreadOnly) eachOption(s *settings) { o(s) }
func (o SpreadOnly) foldOption(s *settings) { o(s) }

// EachOnly is an option that applies only to steps with one result per item, such as [Each].
type EachOnly func(*settings)

func (o EachOnly) eachOption(s *settings) { o(s) }

// MapOption is an option of [Each] and [EachSettled]. On a workflow it applies to all such steps.
type MapOption func(*settings)

func (o MapOption) eachOption(s *settings)     { o(s) }
func (o MapOption) workflowOption(s *settings) { o(s) }

// FoldOnly is an option that applies only to [Fold] and [FoldTo].
type FoldOnly func(*settings)

func (o FoldOnly) foldOption(s *settings) { o(s) }

// settings is the target of options: those of the graph's step, and those that only the builder
// reads.
type settings struct {
	options dag.Options
	name    string   // StepName
	after   []anchor // After
	about   *anchor  // About
	until   *anchor  // DelayUntil
	job     []JobOption
	unset   []string // options that were explicitly set to none
	errs    []error
	former  []*taskCore // see internals.FormerTasks

	aboutType      reflect.Type
	namesUncertain bool // UndoUncertain or KeepUncertain
}

func (s *settings) fail(format string, args ...any) {
	s.errs = append(s.errs, fmt.Errorf(format, args...))
}

// RetryPolicy configures retries and backoff after a handler returns an error. The zero value of
// each field selects its default. Losing a worker counts against CrashLimit, not MaxAttempts.
type RetryPolicy struct {
	// MaxAttempts includes the first attempt. Default 25, maximum 10,000.
	MaxAttempts int
	// First is the delay after the first failure, for exponential backoff. The default, 0, selects
	// polynomial backoff of n^4 + 15 seconds instead.
	First time.Duration
	// Factor multiplies the delay after each failure. Default 2.
	Factor float64
	// Cap is the maximum delay. Default 24 h.
	Cap time.Duration
	// Jitter shortens each delay by a random fraction of up to this much, 0 to 1. Default 0.1; a
	// negative value disables it.
	Jitter float64
	// CrashLimit is how many times a task may lose its worker, which limits the damage of a poison
	// pill. Its last run is isolated, so that tasks that only ran beside the culprit survive. With
	// 1, a task never runs again after its worker is lost. Default 3.
	CrashLimit int
	// Deadline limits the total time spent retrying: no attempt starts later than this after the
	// first one started. Default: unlimited.
	Deadline time.Duration
	// PermanentOn lists up to 100 non-retryable error types, named as in the attempt history, such
	// as "*fs.PathError" or a code from [DeclareError].
	PermanentOn []string
	// DiscardOn lists up to 100 error types that are treated like [Discard].
	DiscardOn []string
}

// Retry replaces the whole retry policy. Zero fields of p select their defaults.
func Retry(p RetryPolicy) AnyOption {
	return func(s *settings) {
		s.options.Retry = p.convert(s)
		if s.options.Retry.IsZero() {
			s.options.Retry.MaxAttempts = dag.DefaultMaxAttempts // an empty policy would get the task's
		}
	}
}

// NoRetry does not keep a task from running twice; [AtMostOnce] does. It only disables retries after
// an error, so the task still runs again after a crash or a shutdown.
func NoRetry() AnyOption { return Retry(RetryPolicy{MaxAttempts: 1}) }

// AtMostOnce makes a task fail instead of running a second time, whether an error, a timeout, a crash
// or a shutdown has ended its attempt. It overrides [Retry] and [CopySlow]. The task runs again only
// if its handler asks for that, as with [Snooze], or if its job is retried.
//
// A shutdown lets its handler finish. A durable function cannot have this option, but the tasks that
// it calls can.
func AtMostOnce() AnyOption { return func(s *settings) { s.options.AtMostOnce = true } }

func (p RetryPolicy) convert(s *settings) dag.Retry {
	if p.MaxAttempts < 0 || p.MaxAttempts > 10_000 {
		s.fail("Retry: MaxAttempts %d is not between 1 and 10,000 (0: default 25)", p.MaxAttempts)
	}
	if p.CrashLimit < 0 || p.CrashLimit > 10_000 {
		s.fail("Retry: CrashLimit %d is not between 1 and 10,000 (0: default 3)", p.CrashLimit)
	}
	if p.First < 0 || p.Cap < 0 || p.Deadline < 0 {
		s.fail("Retry: a duration is negative: First %v, Cap %v, Deadline %v", p.First, p.Cap, p.Deadline)
	}
	if p.Factor != 0 && (!(p.Factor >= 1) || p.Factor > 1000) {
		s.fail("Retry: Factor %v is not between 1 and 1,000 (0: default 2)", p.Factor)
	}
	if p.Jitter > 1 || math.IsNaN(p.Jitter) {
		s.fail("Retry: Jitter %v is more than 1", p.Jitter)
	}
	if len(s.errs) > 0 {
		return dag.Retry{}
	}
	r := dag.Retry{
		MaxAttempts: uint32(p.MaxAttempts),
		CrashLimit:  uint32(p.CrashLimit),
		FirstMS:     milliseconds(p.First),
		FactorMilli: uint32(math.Round(p.Factor * 1000)),
		CapMS:       milliseconds(p.Cap),
		DeadlineMS:  milliseconds(p.Deadline),
		PermanentOn: p.PermanentOn,
		DiscardOn:   p.DiscardOn,
	}
	switch {
	case p.Jitter < 0:
		r.JitterPercent = -1
	case p.Jitter > 0:
		r.JitterPercent = max(1, int32(math.Round(p.Jitter*100)))
	}
	return r
}

// milliseconds rounds up, so that a small positive duration does not become the default.
func milliseconds(d time.Duration) int64 {
	return int64((d + time.Millisecond - 1) / time.Millisecond)
}

// Timeout limits the duration of one attempt. When it expires, the handler's context is canceled
// with context.DeadlineExceeded, and the attempt fails. Only a handler that never looks at its context
// can still succeed, within the next 10 s. A handler keeps its slot until it returns. Default: none.
// The resolution is 1 ms.
func Timeout(d time.Duration) AnyOption {
	return func(s *settings) { s.duration("Timeout", "timeout_ms", d, &s.options.TimeoutMS) }
}

// Queue routes tasks to a named queue. Default "default".
func Queue(name string) AnyOption {
	return func(s *settings) {
		if !validName(name) {
			s.fail("Queue(%q): %s", name, nameRule)
			return
		}
		s.options.Queue = name
	}
}

// Priority orders tasks within a queue, from 0 (first) to 9 (last). Default 5.
func Priority(n int) AnyOption {
	return func(s *settings) {
		if n < 0 || n > 9 {
			s.fail("Priority(%d) is not between 0 and 9", n)
			return
		}
		s.options.Priority = uint8(n + 1) // stored one higher, because 0 means the default there
	}
}

const nameRule = "a name must have 1 to 255 characters from A-Z a-z 0-9 . _ / -"

func validName(s string) bool {
	if len(s) == 0 || len(s) > 255 {
		return false
	}
	for i := range len(s) {
		c := s[i]
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9':
		case c == '.', c == '_', c == '/', c == '-':
		default:
			return false
		}
	}
	return true
}

// mustBeValidName panics with the position of its caller's caller if name is invalid.
func mustBeValidName(what, name string) {
	if !validName(name) {
		panic(fmt.Sprintf("sdk: %s: %s name %q: %s", caller(2), what, name, nameRule))
	}
}

// PlainOption is an option of a task, or of a step that runs one task ([Then]).
type PlainOption func(*settings)

func (o PlainOption) taskOption(s *settings) { o(s) }

func (o PlainOption) stepOption(s *settings) { o(s) }

// PartitionBy takes a task's fairness key from its input. pointer is a JSON pointer (RFC 6901) to a
// string, number or boolean, such as "/customer/id". Names match as in encoding/json, and a missing
// field is zero. If the key is empty or behind a nil pointer, the job's [Partition] applies. A
// pointer that the task's input type lacks is an error of the declaration.
//
// With a [Codec], the client reads the value from the job's input, sends it unencrypted, and logs a
// warning. To hide it, submit the job with a [Partition] that is a keyed hash of the value.
//
// It applies to standalone tasks and to [Then]. Using such a task in an Each or a Fold is a build
// error, because all items have the job's partition.
func PartitionBy(pointer string) PlainOption {
	return func(s *settings) {
		if !dag.ValidPointer(pointer) {
			s.fail("PartitionBy(%q): not a JSON pointer: put a slash before each name, as in /customer/id", pointer)
			return
		}
		optional(s, "partition_by", &s.options.PartitionBy, pointer)
	}
}

// HardTimeout is an attempt timeout that the cluster enforces, even if the worker hangs. It counts
// from the start of the lease. When it expires, the attempt fails, the next one may start, and a
// late result is rejected. It must not be shorter than [Timeout]. The default is Timeout plus 20 s,
// or none without a Timeout.
func HardTimeout(d time.Duration) AnyOption {
	return func(s *settings) { s.duration("HardTimeout", "hard_timeout_ms", d, &s.options.HardTimeoutMS) }
}

// HeartbeatTimeout fails an attempt, like [HardTimeout], if its handler calls neither [Heartbeat]
// nor [Progress] for d. Use at least a second, because workers batch heartbeats. Default: none.
func HeartbeatTimeout(d time.Duration) AnyOption {
	return func(s *settings) { s.duration("HeartbeatTimeout", "heartbeat_ms", d, &s.options.HeartbeatMS) }
}

func (s *settings) duration(name, option string, d time.Duration, field *int64) {
	if d < 0 {
		s.fail("%s(%v) is negative", name, d)
		return
	}
	if lacksUnit(d) {
		s.fail("%s(%v): %s", name, d, unitRule)
		return
	}
	optional(s, option, field, milliseconds(d))
}

// submitOption applies the option to every step of the job that runs a single task.
func (o PlainOption) submitOption(s *submitSettings) { s.override = append(s.override, o) }

// QueueWait is a schedule-to-start timeout: how long a task may wait in its queue for its first
// attempt. After that the task is EXPIRED and its job CANCELED. Default: none. It is rejected for
// tasks of an Each or a Fold; [StartBy] applies to a whole job.
func QueueWait(d time.Duration) PlainOption {
	return func(s *settings) { s.duration("QueueWait", "queue_wait_ms", d, &s.options.QueueWaitMS) }
}

// optional sets an option whose zero value means "none". A graph omits zeros, so an explicit zero
// is noted: the cluster must not replace it with the task's default.
func optional[T comparable](s *settings, name string, field *T, value T) {
	var zero T
	*field = value
	if value == zero {
		s.unset = append(s.unset, name)
	}
}

// noDefaults keeps the cluster from filling in these options of a job's steps.
func noDefaults(names []string) JobOption {
	return func(s *submitSettings) {
		o := s.options()
		o.NoDefaults = append(o.NoDefaults, names...)
		slices.Sort(o.NoDefaults)
		o.NoDefaults = slices.Compact(o.NoDefaults)
	}
}

// jobDefaults returns the submit options that a task's or a workflow's own options imply.
func (s *settings) jobDefaults() []SubmitOption {
	if len(s.unset) == 0 {
		return defaultsOf(s.job)
	}
	return defaultsOf(append(slices.Clone(s.job), noDefaults(s.unset)))
}
