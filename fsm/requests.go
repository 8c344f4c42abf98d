package fsm

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/signals"
)

// Request is a signal whose sender waits for a reply, with its outcome.
type Request = signals.Request

// The states of a request that the API treats differently from the others.
const (
	RequestPending  = signals.RequestPending
	RequestRejected = signals.RequestRejected
)

// CheckReplies validates the replies of one report, so that oversized ones stay out of the log.
func CheckReplies(replies []*fsmpb.Reply) *Refusal { return job.CheckReplies(replies) }
