package api

import (
	"log/slog"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Workers of 0.9 send results of up to 256 KiB within their messages, and any worker does so with
// replies and a window of smaller results. This file lets such a message pass a slow link.

// slowUploads knows the sessions whose stream is in a slow upload. It is safe for concurrent use.
type slowUploads struct {
	until sync.Map // by session, the time.Time at which its upload counts as over without another part
}

// checkHello rejects a hello that would replace a stream in the middle of an upload. The worker would
// start that again, and one of 0.8 or earlier would do so whenever its lease runs out.
func (u *slowUploads) checkHello(session uint64) error {
	if until, known := u.until.Load(session); !known || time.Now().After(until.(time.Time)) {
		return nil
	}
	return &fsm.Refusal{
		Code: convert.CodeOverloaded, RetryAfterMS: time.Second.Milliseconds(),
		Message: "a large message of this worker is still arriving on its current stream",
	}
}

// slowMessage keeps a worker's session and stream alive while one of its messages arrives over a
// slow link. The worker's heartbeats, and those of its tasks, wait behind that message. Its methods
// belong to the goroutine that receives.
type slowMessage struct {
	eng     *engine.Engine
	uploads *slowUploads
	log     *slog.Logger
	session uint64
	worker  string
	maxGap  time.Duration // after a part; a longer pause counts as silence
	notice  chan struct{} // capacity 1: the worker needs a message, or it would replace the stream

	release func() // ends the hold of the latest part; nil without one
}

func (s *server) newSlowMessage(eng *engine.Engine, hello *apiv1.Hello, welcome *apiv1.Welcome) *slowMessage {
	return &slowMessage{
		eng: eng, uploads: &s.slowUploads, log: s.logger, session: welcome.Id, worker: hello.GetWorker(),
		maxGap: time.Duration(welcome.HeartbeatMs) * time.Millisecond, notice: make(chan struct{}, 1),
	}
}

// notePart is called when another part of the message has arrived.
func (m *slowMessage) notePart() {
	m.uploads.until.Store(m.session, time.Now().Add(m.maxGap)) // beyond this message: another may follow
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
// may not say why its jobs make no progress.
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

// close is called when the stream is no longer read.
func (m *slowMessage) close() { m.uploads.until.Delete(m.session) }
