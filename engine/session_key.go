package engine

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
)

// Session IDs are small consecutive numbers that every reader sees, so a worker names its session
// by a random key instead. The key travels in the field in which workers of earlier releases echo
// the ID, which protects them too.

// minSessionKey is above every session ID. Keys stay below 2^53, because some generated clients
// hold a uint64 in a floating-point number.
const minSessionKey = 1 << 52

// NewSessionKey returns a value for fsmpb.OpenSession.Key.
func NewSessionKey() uint64 {
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails
	return minSessionKey + binary.BigEndian.Uint64(random[:])%minSessionKey
}

// SessionOf returns the ID of the session with a key, or 0 if there is none. The key of a session
// that was opened without one is its ID. It is safe for concurrent use.
func (e *Engine) SessionOf(key uint64) uint64 {
	found, _ := e.sessions.ids.Load(key)
	id, _ := found.(uint64)
	return id
}

func (s *sessions) setKey(sess *session, key uint64) {
	sess.key = cmp.Or(key, sess.id)
	s.ids.Store(sess.key, sess.id)
}

// admits reports whether a stream may attach to the session. Anybody can guess the key of a session
// that was opened without one, but a worker that has a Work stream sends nothing beside it.
func (sess *session) admits(s *Stream) bool {
	if s.sendOnly {
		return sess.key != sess.id || sess.stream == nil || sess.stream.polls
	}
	return s.owner == owner{} || s.owner == sess.owner
}
