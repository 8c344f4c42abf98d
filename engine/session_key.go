package engine

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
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
// that was opened without one is its ID. It is safe for concurrent use, and may wait for Run.
func (e *Engine) SessionOf(key uint64) uint64 {
	if id := e.sessions.idOf(key); id != 0 || key == 0 {
		return id
	}
	// Calls arrive before the term has loaded its sessions, and a miss would cost a worker its tasks.
	loaded := make(loopBarrier)
	e.inbox.post(loaded)
	<-loaded
	return e.sessions.idOf(key)
}

// loopBarrier is closed when the loop receives it, or when the term has ended.
type loopBarrier chan struct{}

func (b loopBarrier) deliver(*Engine) { close(b) }

func (b loopBarrier) refuse(error) { close(b) }

func (s *sessions) idOf(key uint64) uint64 {
	found, _ := s.ids.Load(key)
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

// scope is what a session may be given. It never changes.
type scope struct{ queues, tasks []string }

func scopeOf(queues []string, kinds []*fsmpb.TaskKind) scope {
	tasks := make([]string, len(kinds))
	for i, k := range kinds {
		tasks[i] = k.GetName()
	}
	return scope{queues: queues, tasks: tasks}
}

// SessionScope returns the namespace, the queues and the tasks of a session that SessionOf has
// found. The namespace is "" if it has been closed since. The caller must not change the lists.
func (e *Engine) SessionScope(id uint64) (namespace string, queues, tasks []string) {
	sess := e.sessions.find(id)
	if sess == nil {
		return "", nil, nil
	}
	return sess.namespace, sess.scope.queues, sess.scope.tasks
}

// owner identifies the worker of a session. Session IDs count from 1 in every cluster, so after a
// restore, or a restart of a temporary cluster, a worker's old ID may be that of another worker.
// Resuming it would disconnect that worker and take its tasks. The zero owner is not compared.
type owner [sha256.Size]byte

func ownerOf(namespace, worker string, of scope) owner {
	var names []string
	for _, q := range of.queues {
		names = append(names, "queue "+q)
	}
	for _, task := range of.tasks {
		names = append(names, "task "+task)
	}
	slices.Sort(names)
	return sha256.Sum256([]byte(strings.Join(append(names, namespace, worker), "\n")))
}
