package api

import (
	"cmp"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// tokenNotice is how long before its expiry a token is reported.
const tokenNotice = 7 * 24 * time.Hour

func (s *server) requiresTokens() bool {
	hasTokens := s.host.Machine().Tokens() != nil || s.cfg.TokensNoted()
	return (hasTokens || s.auth.Closed || s.cfg.PortNeedsToken) && !s.cfg.IgnoreTokens
}

// safeguards leaves out the names of tokens, which only administrators may list.
func (s *server) safeguards(st *Status) *apiv1.NodeSafeguards {
	g := &apiv1.NodeSafeguards{
		BackupMs: s.backupMS.Load(), BootstrapsAlone: st.BootstrapsAlone, ClaimedBy: st.ClaimedBy, Blocked: st.Blocked,
	}
	if !st.CertificateExpires.IsZero() {
		g.CertificateExpiresMs = st.CertificateExpires.UnixMilli()
	}
	set := s.host.Machine().Tokens()
	g.Tokens = s.requiresTokens()
	if !g.Tokens {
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
