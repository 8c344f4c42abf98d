package worker

import (
	"fmt"
	"slices"
	"sync/atomic"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// maxReplies is the cluster's limit on the replies of one report.
const maxReplies = 1000

// stagedReplies holds the replies that wait for an attempt's next report. It is one word, because
// every attempt has one and few use it.
type stagedReplies struct{ newest atomic.Pointer[stagedReply] }

// stagedReply is an element of an immutable list. n and size include the earlier ones.
type stagedReply struct {
	reply   *apiv1.Reply
	earlier *stagedReply
	n, size int
}

// StageReply adds the reply to a request of that name to the attempt's next report.
func (a *Attempt) StageReply(name string, r *apiv1.Reply) error {
	s := &a.replies
	for r.Request != "" {
		e := r.Rejection
		next := &stagedReply{r, s.newest.Load(), 1, len(r.Value) + len(e.GetType()) + len(e.GetMessage()) + len(e.GetDetails())}
		if next.earlier != nil {
			next.n, next.size = next.earlier.n+1, next.earlier.size+next.size
		}
		if next.n > maxReplies || next.size > wire.MaxInline {
			return a.Worker().Errors.Permanent(fmt.Errorf(
				"sdk: reply to %s: %w: the task would send %d replies with %d bytes, and the limits are %d and %d",
				name, sdkerr.ErrTooLarge, next.n, next.size, maxReplies, wire.MaxInline))
		}
		if s.newest.CompareAndSwap(next.earlier, next) {
			break
		}
	}
	return nil
}

// takeReplies removes and returns the attempt's staged replies, oldest first.
func (a *Attempt) takeReplies() (all []*apiv1.Reply) {
	for r := a.replies.newest.Swap(nil); r != nil; r = r.earlier {
		all = append(all, r.reply)
	}
	slices.Reverse(all)
	return all
}
