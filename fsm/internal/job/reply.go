package job

import (
	"encoding/json"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// MaxReplies limits the replies of one report. Together they may have MaxInline bytes.
const MaxReplies = 1000

// CheckReplies validates the replies to requests that a worker reports.
func CheckReplies(replies []*fsmpb.Reply) *refusal.Refusal {
	size := 0
	for _, r := range replies {
		e := r.GetRejection()
		size += len(r.GetValue()) + len(e.GetType()) + len(e.GetMessage()) + len(e.GetDetails())
		switch {
		case size > MaxInline || len(replies) > MaxReplies:
			return refusal.New(refusal.CodeTooLarge,
				"a task may send %d replies, with %d bytes in total: reply with references to large values", MaxReplies, MaxInline)
		case len(r.GetRequest()) != len(record.KeyHash{}):
			return refusal.New(refusal.CodeInvalid, "a reply needs the ID of its request")
		case (e != nil && len(r.Value) > 0) || (e == nil && !json.Valid(r.Value)):
			return refusal.New(refusal.CodeInvalid, "a reply needs either a JSON document or a rejection")
		}
	}
	return nil
}
