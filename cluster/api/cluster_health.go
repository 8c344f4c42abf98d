package api

import (
	"cmp"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/record"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// tokenNotice is how long before its expiry a token is reported.
const tokenNotice = 7 * 24 * time.Hour

// safeguards leaves out the names of tokens, which only administrators may list.
func (s *server) safeguards(st *Status) *apiv1.NodeSafeguards {
	g := &apiv1.NodeSafeguards{BackupMs: s.backupMS.Load()}
	if !st.CertificateExpires.IsZero() {
		g.CertificateExpiresMs = st.CertificateExpires.UnixMilli()
	}
	set := s.host.Machine().Tokens()
	if g.Tokens = set != nil && !s.cfg.IgnoreTokens; !g.Tokens {
		return g
	}
	for _, t := range set.List() {
		if left := t.ExpiresMS - st.ClockMS; left > 0 && left < tokenNotice.Milliseconds() {
			g.ExpiringTokens++
			g.TokenExpiresMs = min(t.ExpiresMS, cmp.Or(g.TokenExpiresMs, t.ExpiresMS))
		}
	}
	return g
}

// jobOverhead is roughly what a job takes besides its input and results.
const jobOverhead = 256

// largestData returns what takes the most space, or nil.
func largestData(v *fsm.View) (largest *apiv1.StoredData) {
	defer record.Catch(new(error)) // the status is of use without it
	for _, q := range v.QueuesByID() {
		consider := func(kind string, jobs, bytes uint64) {
			if bytes += jobs * jobOverhead; bytes > largest.GetBytes() {
				largest = &apiv1.StoredData{Namespace: q.Namespace, Queue: q.Name, Kind: kind, Bytes: bytes}
			}
		}
		consider("unfinished", q.Live.Jobs, q.Live.Bytes)
		consider("replies", 0, q.ReplyBytes)
		for i, kind := range []string{"success", "failure", "canceled"} {
			consider(kind, q.Ended[i].Jobs, q.Ended[i].Bytes)
		}
	}
	return largest
}
