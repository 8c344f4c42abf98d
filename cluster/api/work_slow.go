package api

import (
	"log/slog"
	"sync"
	"time"

	"github.com/fanfold/fanfold/engine"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// slowMessage keeps a worker's session and stream alive while one of its messages arrives over a
// slow link. The worker's heartbeats, and those of its tasks, wait behind that message. Its methods
// belong to the goroutine that receives.
type slowMessage struct {
	eng     *engine.Engine
	log     *slog.Logger
	session uint64
	worker  string
	maxGap  time.Duration // after a part; a longer pause counts as silence
	notice  chan struct{} // capacity 1: the worker needs a message, or it would replace the stream

	release func() // ends the hold of the latest part; nil without one
}

func (s *server) newSlowMessage(eng *engine.Engine, hello *apiv1.Hello, welcome *apiv1.Welcome) *slowMessage {
	return &slowMessage{
		eng: eng, log: s.logger, session: welcome.Id, worker: hello.GetWorker(),
		maxGap: time.Duration(welcome.HeartbeatMs) * time.Millisecond, notice: make(chan struct{}, 1),
	}
}

// notePart is called when another part of the message has arrived.
func (m *slowMessage) notePart() {
	release := sync.OnceFunc(m.eng.Hold(m.session))
	timer := time.AfterFunc(m.maxGap, release)
	m.end(nil)
	m.release = func() {
		timer.Stop()
		release()
	}
	select {
	case m.notice <- struct{}{}:
	default:
	}
}

// end is called when the message is complete, or err has ended the stream. A worker of 0.8 or earlier
// starts its upload again whenever its lease runs out, and may not say why its jobs make no progress.
func (m *slowMessage) end(err error) {
	if m.release == nil {
		return
	}
	m.release()
	m.release = nil
	if err != nil {
		m.log.Warn("a worker's stream ended during a slow upload; if this repeats, the worker's results cannot "+
			"arrive: upgrade its SDK, lengthen its lease, or return less", "session", m.session, "worker", m.worker)
	}
}
