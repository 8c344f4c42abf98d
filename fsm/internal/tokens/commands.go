package tokens

import (
	"maps"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// tokensMax limits the tokens of a cluster. They are kept in memory, and each change copies the
// whole set.
const tokensMax = 1000

const nodeKeyMax = 64 // bytes

// SetToken creates a token, for the API call CreateToken. The first token turns authentication on,
// so it must be an admin token without an expiry; otherwise nobody could create more. Repeating the
// command returns Existing and changes nothing.
//
// Refusals: INVALID, TOO_LARGE, CONFLICT (the name or secret is in use, or the first token is not a
// permanent admin token).
func SetToken(t *txn.Tx, c *fsmpb.SetToken) txn.Answer {
	role := Role(c.Role)
	isKnown := (role >= Read && role <= Join) || (role == Metrics && t.Since(meta.VersionMetricsRole))
	switch {
	case !t.Since(meta.VersionTokens):
		return txn.Reject(refusal.CodeInvalid, "tokens need cluster version %d: run `fanfold cluster upgrade finish`", meta.VersionTokens)
	case !refusal.ValidName(c.Name):
		return txn.Reject(refusal.CodeInvalid, "a token name must be 1 to 255 bytes, without control characters")
	case len(c.Nodes) > nodeKeyMax:
		return txn.Reject(refusal.CodeInvalid, "the inter-node key can have at most %d bytes", nodeKeyMax)
	case len(c.Sha256) != 32 || !isKnown:
		return txn.Reject(refusal.CodeInvalid, "a token needs the SHA-256 hash of its secret and a known role")
	case c.ExpiresMs < 0 || (c.ExpiresMs != 0 && c.ExpiresMs <= t.Wall):
		return txn.Reject(refusal.CodeInvalid, "the token's expiry time is in the past: the time now is %d", t.Wall)
	}
	bound := Bound{c.Namespaces, c.Queues}
	if !t.Since(meta.VersionBounds) && (role > Admin || !bound.Whole() || len(c.Nodes) > 0) {
		return txn.Reject(refusal.CodeInvalid,
			"scoped tokens and the backup and node roles need cluster version %d: run `fanfold cluster upgrade finish`",
			meta.VersionBounds)
	}
	if r := bound.check(role); r != nil {
		return txn.Answer{Refusal: r}
	}
	next := &Token{Name: c.Name, Sum: [32]byte(c.Sha256), Role: role, CreatedMS: t.Wall, ExpiresMS: c.ExpiresMs, Bound: bound}
	set := currentSet(t.Env).Load()
	if set == nil {
		if !next.permanentAdmin() {
			return txn.Reject(refusal.CodeConflict,
				"the first token must be an admin token without an expiry, because it turns on authentication for all clients")
		}
		return storeToken(t, next, nil, storeNodeKey(t, c.Nodes))
	}
	old := set.all[c.Name]
	switch {
	case old != nil && old.Sum == next.Sum && old.Role == next.Role && old.ExpiresMS == next.ExpiresMS && old.Bound.equal(bound):
		return txn.Answer{Existing: true}
	case old != nil && !(t.Since(meta.VersionTokenRenewal) && old.expired(t.Wall)):
		return txn.Reject(refusal.CodeConflict, "token %q already exists: revoke it first, or choose another name", c.Name)
	case set.bySum[next.Sum] != nil && set.bySum[next.Sum] != old:
		return txn.Reject(refusal.CodeConflict, "token %q already has this secret: each token needs its own", set.bySum[next.Sum].Name)
	case old == nil && len(set.all) >= tokensMax:
		return txn.Reject(refusal.CodeTooLarge, "the cluster has %d tokens, the maximum: revoke unused ones", tokensMax)
	}
	nodeKey := set.nodeKey
	if len(nodeKey) == 0 { // the first token predates inter-node keys
		nodeKey = storeNodeKey(t, c.Nodes)
	}
	return storeToken(t, next, set.all, nodeKey)
}

// storeNodeKey stores the inter-node key, unless it is empty, and returns it.
func storeNodeKey(t *txn.Tx, nodeKey []byte) []byte {
	if len(nodeKey) > 0 {
		t.Set(NodesRecord(nodeKey))
	}
	return nodeKey
}

func storeToken(t *txn.Tx, next *Token, old map[string]*Token, nodeKey []byte) txn.Answer {
	all := maps.Clone(old)
	if all == nil {
		all = map[string]*Token{}
	}
	all[next.Name] = next
	t.Set(keyToken(next.Name), next.encode())
	publish(t, newSet(all, nodeKey))
	return txn.Answer{}
}

// DeleteToken revokes a token. Deleting the last token turns authentication off.
//
// Refusals: NOT_FOUND, CONFLICT (it is the last admin token without an expiry, and other tokens
// exist).
func DeleteToken(t *txn.Tx, c *fsmpb.DeleteToken) txn.Answer {
	set := currentSet(t.Env).Load()
	if set == nil || set.all[c.Name] == nil {
		return txn.Reject(refusal.CodeNotFound, "there is no token %q: `fanfold token list` lists them", refusal.Truncate(c.Name, 255))
	}
	if set.all[c.Name].permanentAdmin() && len(set.nodeSecrets) == 1 && len(set.all) > 1 {
		return txn.Reject(refusal.CodeConflict,
			"token %q is the last admin token without an expiry: create another first, or revoke it after all other tokens",
			c.Name)
	}
	all := maps.Clone(set.all)
	delete(all, c.Name)
	t.Del(keyToken(c.Name))
	if len(all) == 0 {
		t.Del(keyNodes())
	}
	publish(t, newSet(all, set.nodeKey))
	return txn.Answer{}
}
