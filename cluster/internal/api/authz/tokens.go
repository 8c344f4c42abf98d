package authz

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

// A follower waits up to tokenWait for an unknown token to be replicated, and checks every
// TokenPollInterval.
const (
	tokenWait         = 2 * time.Second
	TokenPollInterval = 20 * time.Millisecond
)

// retryMS is the retry hint for a call that a node cannot check yet.
const retryMS = 100

// ErrMissedTokens is the response of a node that knows that the cluster has tokens, but not which.
var ErrMissedTokens = &fsm.Refusal{
	Code: codeNoLeader, RetryAfterMS: retryMS,
	Message: "this node has not received the cluster's tokens yet, so it cannot check callers: " +
		"try again, or use another node",
}

// tokens returns the tokens in this node's state, or nil if it has none.
func (s *Authenticator) tokens() *fsm.Tokens {
	if m := s.Node.Machine(); m != nil {
		return m.Tokens()
	}
	return nil
}

// knownTokens returns the cluster's tokens. A nil set means that it has none only if known is true;
// otherwise this node has missed them.
func (s *Authenticator) knownTokens() (set *fsm.Tokens, known bool) {
	_, leading := s.Node.Leading() // first: the state of a leader is current
	set = s.tokens()
	return set, set != nil || leading || !s.TokensNoted()
}

// hasNoTokens reports whether the cluster has no tokens, as far as this node knows.
func (s *Authenticator) hasNoTokens() bool {
	set, known := s.knownTokens()
	return set == nil && known
}

// awaitTokens is knownTokens for a request. A ready node can hear of the first token a moment before
// it applies it, and needs a moment to confirm that it has applied the revocation of the last. It
// waits for that, except with the leader's polls.
func (s *Authenticator) awaitTokens(q request) (set *fsm.Tokens, known bool) {
	set, known = s.knownTokens()
	if known || s.IgnoreTokens || q.rule.Status || s.Node.Unready() != "" {
		return set, known
	}
	poll(q.Context(), func() bool {
		set, known = s.knownTokens()
		return known
	})
	return set, known
}

// findToken looks up a token by its secret. A follower may not have applied a new token yet, or may
// have just started, so it waits a moment. Only the leader rejects an unknown token at once.
func (s *Authenticator) findToken(ctx context.Context, secret string) (token fsm.Token, ok bool) {
	poll(ctx, func() bool {
		_, leading := s.Node.Leading()
		set := s.tokens()
		if secret == "" {
			return true
		}
		if set == nil { // a follower is asked for the first token before it has applied it
			return leading
		}
		token, ok = set.Find(secret, s.Now().UnixMilli())
		return ok || leading
	})
	return token, ok
}

// poll calls done until it returns true, for at most tokenWait.
func poll(ctx context.Context, done func() bool) {
	if done() {
		return
	}
	deadline := time.NewTimer(tokenWait)
	defer deadline.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-deadline.C:
			return
		case <-time.After(TokenPollInterval):
		}
		if done() {
			return
		}
	}
}

// tokenOf returns the token that an identity names, unless it was revoked or replaced, or has
// expired.
func (s *Authenticator) tokenOf(who Identity, set *fsm.Tokens) (token fsm.Token, ok bool) {
	token, ok = set.Named(who.Token)
	replaced := who.Fingerprint != "" && who.Fingerprint != fingerprint(token)
	expired := token.ExpiresMS != 0 && s.Now().UnixMilli() >= token.ExpiresMS
	return token, ok && !replaced && !expired
}

// mayLackTokens reports whether this node may have missed the creation of a token.
func (s *Authenticator) mayLackTokens() bool {
	if _, leading := s.Node.Leading(); leading {
		return false
	}
	_, known := s.Node.LeaderAPI()
	// A closed node keeps no note of tokens that it has yet to receive.
	behind := s.Closed && s.Node.Unready() != ""
	return !known || behind
}

func isNodeSecret(set *fsm.Tokens, secret string) bool { return set != nil && set.IsNode(secret) }
