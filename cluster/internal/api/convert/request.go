package convert

import (
	"encoding/hex"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// ParseRequestID converts the ID of a request.
func ParseRequestID(text string) (id [16]byte, err error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(id) {
		return id, Invalid("invalid request ID %.40q: it has 32 hexadecimal digits", text)
	}
	return [16]byte(b), nil
}

// FormatRequestID is the inverse of ParseRequestID.
func FormatRequestID(id [16]byte) string { return hex.EncodeToString(id[:]) }

// Replies validates and converts the replies that a worker reports. A missing value is null.
func Replies(replies []*apiv1.Reply) ([]*fsmpb.Reply, error) {
	var out []*fsmpb.Reply
	for _, r := range replies {
		id, err := ParseRequestID(r.GetRequest())
		if err != nil {
			return nil, err
		}
		one := &fsmpb.Reply{Request: id[:], Value: r.GetValue()}
		if e := r.GetRejection(); e != nil {
			one.Rejection = errorOf(e)
			one.Rejection.Stack = ""
			if !ValidJSON([]byte(one.Rejection.Details)) {
				one.Rejection.Details = ""
			}
		} else if len(one.Value) == 0 {
			one.Value = []byte("null")
		} else if len(one.Value) <= InlineMax && !ValidJSON(one.Value) {
			return nil, Invalid("the reply to request %s is not a JSON document", r.GetRequest())
		}
		out = append(out, one)
	}
	if r := fsm.CheckReplies(out); r != nil {
		return nil, r
	}
	return out, nil
}

// RequestOutcome converts the state of a request.
func RequestOutcome(r *fsm.Request, index uint64) *apiv1.AwaitReplyResponse {
	out := &apiv1.AwaitReplyResponse{State: r.State.String(), Index: index}
	if r.State != fsm.RequestPending && !r.Job.IsZero() {
		out.Id = r.Job.String()
	}
	if r.State == fsm.RequestRejected {
		out.Rejection = &apiv1.TaskError{Type: r.ErrorType, Message: r.Reason, Details: string(r.Value)}
	} else {
		out.Value, out.Reason = r.Value, r.Reason
	}
	return out
}
