package sdk

import (
	"cmp"
	"errors"
	"fmt"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/warn"
)

// OutcomeUnknownError is the error of a submission that may or may not have been stored. It matches
// [ErrOutcomeUnknown] and its cause in errors.Is.
//
// A plain repeat can create a second job. Repeat the submission with the same input and options,
// and unless those have a [JobKey], add [JobID] with the ID from this error. A key lasts at least
// 24 hours, but an ID only while its job is retained.
//
// If [Unique] or [Throttle] has answered the submission with another job, its ID is not stored, and a
// repeat creates a job once the unique key is free. Only a JobKey on the first call prevents that.
type OutcomeUnknownError struct {
	// JobIDs has the ID for each input, in their order. For Submit, that is one.
	JobIDs []string

	advice string
	cause  error
}

func (e *OutcomeUnknownError) Error() string {
	if errors.Is(e.cause, ErrOutcomeUnknown) {
		return fmt.Sprintf("%v; %s", e.cause, e.advice)
	}
	return fmt.Sprintf("%v; %v after an earlier try: %s", e.cause, ErrOutcomeUnknown, e.advice)
}

// Unwrap returns ErrOutcomeUnknown and the errors that have ended the call.
func (e *OutcomeUnknownError) Unwrap() []error { return []error{ErrOutcomeUnknown, e.cause} }

func unknownJob(job *apiv1.Job, cause error) error {
	option := fmt.Sprintf("sdk.JobID(%q)", job.Id)
	if job.Key != "" {
		option = "the same sdk.JobKey"
	}
	advice := fmt.Sprintf("job %s may exist: to avoid a second job, repeat the call with %s", job.Id, option)
	advice += uniqueCaveat(job)
	return &OutcomeUnknownError{JobIDs: []string{job.Id}, advice: advice, cause: cause}
}

// mayLeaveNoTrace reports whether the cluster may answer a submission with another job, and store
// nothing by which it would recognize a repeat.
func mayLeaveNoTrace(job *apiv1.Job) bool {
	unique := job.GetOptions().GetUnique()
	if unique == nil || job.Key != "" {
		return false
	}
	returnsHolder := unique.OnConflict == "" || unique.OnConflict == string(ReturnExisting)
	return returnsHolder && unique.Mode != "debounce" && unique.Mode != "keep-latest"
}

// warnOfLateJobs is called with the results of a request that was repeated after an unknown outcome.
// The cluster cannot remember every ID that it has answered with another job: a throttle exists to
// make a flood cheap, and a program may submit the same ID again until it gets the key.
func (c *Client) warnOfLateJobs(batch []*submission, results []*apiv1.SubmitResult) {
	for i, r := range results {
		job := batch[i].job
		// Existing would miss a job from a retry whose response was lost too.
		if r.Error == nil && r.Id == job.Id && mayLeaveNoTrace(job) {
			const text = "fanfold: a submission was retried after a lost response and has created a job, although " +
				"its unique key may have returned another job at first: add sdk.JobKey if that does harm"
			warn.Once(c.log, "", text, "job", r.Id)
			return
		}
	}
}

// uniqueCaveat returns what advice must add for a submission whose ID the cluster may not store.
func uniqueCaveat(job *apiv1.Job) string {
	if !mayLeaveNoTrace(job) {
		return ""
	}
	return "; if the unique key returned another job, a repeat can still create one: " +
		"only an sdk.JobKey on the first call prevents that"
}

func unknownJobs(all []*submission, cause error) error {
	ids := make([]string, len(all))
	var failed []string
	var caveat string
	for i, p := range all {
		ids[i] = p.job.GetId()
		if ids[i] == "" { // it was never encoded; an ID spares the caller a special case
			ids[i] = NewJobID()
		}
		if p.err != nil {
			failed = append(failed, ids[i])
			caveat = cmp.Or(caveat, uniqueCaveat(p.job))
		}
	}
	advice := fmt.Sprintf("up to %d jobs that were not returned may exist, beginning with %s: to avoid duplicates, "+
		"submit them singly and in order, each with sdk.JobID and its ID from sdk.OutcomeUnknownError",
		len(failed), failed[0])
	return &OutcomeUnknownError{JobIDs: ids, advice: advice + caveat, cause: cause}
}

// outcomeUnknown reports whether a finished submission has failed, but may have created its job. A
// rejection of the job itself holds for its earlier tries too. Others, as of a token, do not.
func (p *submission) outcomeUnknown() bool {
	if errors.Is(p.err, ErrOutcomeUnknown) {
		return true
	}
	wasSent := p.flight.Load() != nil
	return p.err != nil && wasSent && !isAny(p.err, ErrInvalid, ErrConflict, ErrExists, ErrNotFound) && p.mayExist()
}

// markUnknown records that a try of a request may have had its effect.
func (o *callState) markUnknown() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.unknown = true
}

func (o *callState) isUnknown() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.unknown
}
