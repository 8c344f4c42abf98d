package api

import (
	"sync"
	"time"

	"github.com/fanfold/fanfold/engine"
)

// slowMessage keeps a worker's session and stream alive while one of its messages arrives over a
// slow link. The worker's heartbeats, and those of its tasks, wait behind that message. Its methods
// belong to the goroutine that receives.
type slowMessage struct {
	eng     *engine.Engine
	session uint64
	maxGap  time.Duration // after a part; a longer pause counts as silence
	notice  chan struct{} // capacity 1: the worker needs a message, or it would replace the stream

	release func() // ends the hold of the latest part; nil without one
}

func newSlowMessage(eng *engine.Engine, session uint64, heartbeat time.Duration) *slowMessage {
	return &slowMessage{eng: eng, session: session, maxGap: heartbeat, notice: make(chan struct{}, 1)}
}

// notePart is called when another part of the message has arrived.
func (m *slowMessage) notePart() {
	release := sync.OnceFunc(m.eng.Hold(m.session))
	timer := time.AfterFunc(m.maxGap, release)
	m.end()
	m.release = func() {
		timer.Stop()
		release()
	}
	select {
	case m.notice <- struct{}{}:
	default:
	}
}

// end is called when the message is complete, or the stream has failed.
func (m *slowMessage) end() {
	if m.release != nil {
		m.release()
		m.release = nil
	}
}
