package sdk

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag/subcode"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// This file sends the messages of durable functions: signals, requests and submissions.

// finalCodes are the rejections of a send that its function handles. Others, such as a full inbox
// or a wrong token, may pass.
var finalCodes = []string{"NOT_FOUND", "CONFLICT", "EXISTS", "INVALID"}

// Send sends a signal or request from a step, and returns the ID of a request. If q has no
// name, to is a submission, and the ID is that of its job. It waits at a limit for at most
// timeout, unless that is 0.
func (internals) Send(
	ctx context.Context, to Callee, q *apiv1.SendSignalRequest, timeout time.Duration,
) (id string, err error) {
	c := ClientOf(ctx)
	q.Namespace = c.cfg.Namespace
	start, submits := to.(*starter)
	var jobKey string // the idempotency key of the submission
	if submits {
		identify := identifyJob(worker.AttemptOf(ctx, "Send").Assignment(), q)
		noteKey := submitFunc(func(s *submitSettings) { jobKey = s.job.Key })
		start = &starter{start.name, start.unit, start.in, append(slices.Clip(start.opts), identify, noteKey)}
		to = start
	}
	switch {
	case q.Name == "":
		var job *jobHandle
		if job, err = submit(ctx, c, start.unit, start.in, start.opts); err == nil {
			id = job.id
		}
	case len(q.Value) > wire.MaxInline:
		text := fmt.Sprintf("the value has %d bytes, the limit is %d", len(q.Value), wire.MaxInline)
		return "", Permanent(&replay.RefusedError{Code: "TOO_LARGE", Text: text})
	default:
		id, err = to.sendRequest(ctx, c, q)
	}
	if refused := (*APIError)(nil); errors.As(err, &refused) && replay.Of(ctx).GuardsMessages() {
		// A codec may encode equal inputs differently, so a conflict then proves nothing.
		if refused.Code == "STALE" || (c.cfg.Codec == nil && conflictsWithItself(refused, Info(ctx).Job, q.Key, jobKey)) {
			return "", replay.ErrMessageChanged
		}
		if limit := limitOf(refused, timeout); limit != nil {
			return "", limit
		}
	}
	for _, code := range finalCodes {
		if errors.Is(err, kinds[code]) {
			return "", Permanent(&replay.RefusedError{Code: code, Text: err.Error()})
		}
	}
	return id, err
}

// Refusal returns the *APIError for a recorded rejection of Send.
func (internals) Refusal(code, message string) error {
	return apiError(&apiv1.ErrorInfo{Code: code, Message: message})
}

// JobOptions encodes the options of the job that a callee from OrStart would start.
func (internals) JobOptions(to Callee) []byte {
	var s submitSettings
	for _, o := range to.(*starter).opts {
		o.submitOption(&s)
	}
	if s.relativeStart { // it differs with every attempt
		s.job.NotBeforeMs = 0
	}
	encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(&s.job) // the submission reports an error
	return encoded
}

// identifyJob returns the option by which another attempt finds the job that a message has started.
func identifyJob(task *apiv1.Assignment, q *apiv1.SendSignalRequest) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		if s.job.Key == "" && s.job.Id == "" && (q.Name == "" || s.job.Options.GetUnique() == nil) {
			s.job.Key = q.Key
		}
		s.job.Id = cmp.Or(s.job.Id, derivedJobID(task.Job, q.Key))
		if task.Journal.GetMessageWaited() {
			s.options().WaitingSender = task.Job
		}
	})
}

// derivedJobID returns the ID of the job that a message starts. Idempotency keys start with it, so
// it must be the same when a restored cluster runs the sender again. Like that of a child job, its
// timestamp is 1 ms after the sender's.
func derivedJobID(sender, key string) string {
	id, _ := ulid.Parse(sender)   // the cluster has encoded it
	_ = id.SetTime(id.Time() + 1) // the last possible timestamp stays
	sum := sha256.Sum256([]byte(key))
	copy(id[6:], sum[:])
	return id.String()
}

// conflictsWithItself reports whether an earlier attempt has made a message's submission with another
// input. A conflict over an ID or key that the application has chosen may be with anybody's job.
func conflictsWithItself(e *APIError, sender, messageKey, jobKey string) bool {
	switch e.subcode {
	case subcode.IDReused:
		return e.job == derivedJobID(sender, messageKey)
	case subcode.KeyReused:
		return jobKey == messageKey || e.job == derivedJobID(sender, messageKey)
	}
	return false
}

// limitError ends an attempt whose message must wait. It is a snooze, whose length the cluster
// sets.
type limitError struct {
	cause   *APIError
	inbox   string // the job whose inbox is full, or ""
	timeout time.Duration
}

// limitOf returns nil unless a rejection is for a limit that time can free.
func limitOf(e *APIError, timeout time.Duration) *limitError {
	limit := &limitError{cause: e, timeout: timeout}
	switch {
	case e.Code == "OVER_BUDGET", e.subcode == subcode.SubjectFull:
	case e.subcode == subcode.InboxFull:
		limit.inbox = e.job
	default:
		return nil
	}
	return limit
}

func (e *limitError) Error() string { return e.cause.Message }

func (e *limitError) Unwrap() []error { return []error{Snooze(time.Second), e.cause} }

func (e *limitError) describe(to *apiv1.TaskError) {
	timeoutMS := e.timeout.Milliseconds()
	if e.timeout != 0 { // a negative one is a deadline that has passed
		timeoutMS = max(timeoutMS, 1)
	}
	to.Type = worker.MessageWaits
	to.Details = fmt.Sprintf(`{"inbox":%q,"timeout_ms":%d}`, e.inbox, timeoutMS)
}
