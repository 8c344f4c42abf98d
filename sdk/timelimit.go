package sdk

import (
	"context"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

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

// StartBy sets a job's expiry. If no task has started by t, the job is CANCELED with a reason that
// begins with EXPIRED. A time in the past causes [ErrInvalid].
func StartBy(t time.Time) SubmitOption {
	return submitFunc(func(s *submitSettings) { s.options().StartByMs = t.UnixMilli() })
}

// StartWithin is [StartBy] as a duration, measured by the cluster from the submission, or from
// [StartAt] if that is later.
func StartWithin(d time.Duration) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		if d <= 0 {
			s.fail("StartWithin(%v): %w: not positive", d, ErrInvalid)
		}
		s.options().StartWithinMs = milliseconds(d)
	})
}

// JobOption is an option of a whole job. NewTask and NewWorkflow take it as the default for their
// jobs, child jobs included; Submit, ThenJob, EachJob and Expand take it for the jobs they start.
// It has no effect where Then runs the task or workflow as part of another job.
type JobOption func(*submitSettings)

func (o JobOption) taskOption(s *settings)         { s.job = append(s.job, o) }
func (o JobOption) workflowOption(s *settings)     { s.job = append(s.job, o) }
func (o JobOption) submitOption(s *submitSettings) { o(s) }

// JobTimeout limits the duration of a whole job, including retries, from its submission or
// [StartAt]. When it expires, the job ends in FAILURE with the error type fanfold.Timeout. Default:
// none.
func JobTimeout(d time.Duration) JobOption {
	return func(s *submitSettings) {
		if d <= 0 {
			s.fail("JobTimeout(%v): %w: not positive", d, ErrInvalid)
		}
		s.options().TimeoutMs = milliseconds(d)
	}
}

// Heartbeat reports that the handler is alive, for [HeartbeatTimeout]. [Progress] does so too. It
// may be called at any rate. It panics outside a task.
func Heartbeat(ctx context.Context) {
	a := attemptOf(ctx, "Heartbeat")
	a.session.heartbeat(a)
}

// heartbeat resends the attempt's progress, or an empty one, if it has a heartbeat timeout.
func (s *session) heartbeat(a *attempt) {
	if a.msg.HeartbeatMs == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.progress == nil {
		a.progress = &apiv1.Progress{Fence: a.fence.proto()}
	}
	if s.runs(a) {
		s.progress[a.fence] = a.progress
		s.flushSoon()
	}
}
