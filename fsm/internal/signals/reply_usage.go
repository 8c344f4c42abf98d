package signals

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// countReply adds the reply of j to the usage of j's queue.
func countReply(t *txn.Tx, j *job.Job, q *Request) {
	if len(q.Value) > 0 && t.Since(meta.VersionAccounts) {
		home := t.Home(j)
		q.account = home.ID
		t.ChargeReplies(home, int64(len(q.Value)))
	}
}

func uncountReply(t *txn.Tx, q *Request) {
	if q.account != 0 {
		t.ChargeReplies(t.Env.QueueByID(q.account), -int64(len(q.Value)))
		q.account = 0
	}
}

// IsNewRequest reports whether a signal is a request that the cluster has not seen.
func IsNewRequest(t *txn.Tx, c *fsmpb.SendSignal) bool {
	id, r := requestID(t, c)
	return c.Request && r == nil && loadRequest(t, id) == nil
}

// One PurgeReplies command reads up to purgePages pages of purgePage requests, of any namespace.
const purgePages, purgePage = 100, 32

// PurgeReplies deletes the values of a namespace's replies. The records stay, so that a repeated
// request is still not applied twice. The answer has the number of replies in Count, their size in
// Made, and in Request where the next command continues; zero is the end.
//
// If repeated: it finds nothing more.
func PurgeReplies(t *txn.Tx, c *fsmpb.PurgeReplies) (a txn.Answer) {
	if a.Refusal = txn.RequireVersion(t, meta.VersionAccounts, "purging replies needs"); a.Refusal != nil {
		return a
	}
	copy(a.Request[:], c.After)
	for page := 0; page == 0 || (page < purgePages && !t.Spent()); page++ {
		var ids []record.KeyHash
		t.Ascend(append(keyRequest(a.Request), 0), []byte{record.TagRequest + 1}, purgePage, func(k, _ []byte) { ids = append(ids, record.KeyHash(k[1:])) })
		for _, a.Request = range ids {
			q := loadRequest(t, a.Request)
			if q.Namespace != c.Namespace || len(q.Value) == 0 || t.Now-(q.until-outcomeKeptMS) < c.MinAgeMs {
				continue
			}
			a.Count, a.Made = a.Count+1, a.Made+uint64(len(q.Value))
			uncountReply(t, q)
			q.State, q.Value, q.ErrorType, q.Reason = RequestUnanswered, nil, "", "job "+q.Job.String()+" has replied, but an operator has purged the reply"
			saveRequest(t, a.Request, q)
		}
		if len(ids) < purgePage {
			a.Request = record.KeyHash{}
			break
		}
	}
	return a
}
