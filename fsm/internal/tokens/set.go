package tokens

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
)

// Set is an immutable snapshot of a cluster's tokens. It is safe for concurrent use.
type Set struct {
	all         map[string]*Token
	bySum       map[[32]byte]*Token
	nodeSecrets []string // one for each permanent admin token; see NodeSecret

	nodeKey []byte // the inter-node key, from which nodeSecrets are derived
}

func newSet(all map[string]*Token, nodeKey []byte) *Set {
	if len(all) == 0 {
		return nil
	}
	s := &Set{all: all, bySum: make(map[[32]byte]*Token, len(all)), nodeKey: nodeKey}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t := all[name]
		s.bySum[t.Sum] = t
		if t.permanentAdmin() {
			sum := sha256.Sum256(slices.Concat([]byte("fanfold node\x00"), nodeKey, t.Sum[:]))
			s.nodeSecrets = append(s.nodeSecrets, nodePrefix+hex.EncodeToString(sum[:]))
		}
	}
	return s
}

const nodePrefix = "node-"

// List returns the tokens, sorted by name.
func (s *Set) List() (all []Token) {
	if s == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(s.all)) {
		all = append(all, *s.all[name])
	}
	return all
}

// Find returns the token with a secret, unless it has expired. The time now is wall time in Unix
// milliseconds.
func (s *Set) Find(secret string, now int64) (t Token, ok bool) {
	found := s.bySum[sha256.Sum256([]byte(secret))]
	if found == nil || found.expired(now) {
		return Token{}, false
	}
	return *found, true
}

// Named returns the token with the given name.
func (s *Set) Named(name string) (t Token, ok bool) {
	if found := s.all[name]; found != nil {
		return *found, true
	}
	return Token{}, false
}

// NodeSecret returns the secret with which a node authenticates to other nodes when no certificate
// identifies it. It is derived from the hash of an admin token and from the inter-node key, which
// only nodes know.
func (s *Set) NodeSecret() string { return s.nodeSecrets[0] }

// IsNode reports whether secret is a valid node secret.
func (s *Set) IsNode(secret string) bool {
	return strings.HasPrefix(secret, nodePrefix) && slices.Contains(s.nodeSecrets, secret)
}
