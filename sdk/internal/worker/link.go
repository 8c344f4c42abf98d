package worker

import (
	"context"
	"sync/atomic"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// workStream is a Work stream, or a polledWork.
type workStream interface {
	Send(*apiv1.WorkRequest) error
	Receive() (*apiv1.WorkResponse, error)
	CloseRequest() error
}

// workLink is one stream to the leader, from its hello on.
type workLink struct {
	session *session
	stream  workStream
	base    string
	polling bool
	ctx     context.Context
	hangUp  context.CancelFunc

	doubt   chan struct{} // capacity 1: doubted has been set
	doubted atomic.Bool   // the stream may be dead; its next message clears this
	quiet   atomic.Bool   // nothing has arrived since a heartbeat was last due

	ended chan struct{} // closed when the link, once welcomed, has stopped sending
	err   error         // why; set before that
}

// suspect asks for another link, unless this one delivers a message first.
func (l *workLink) suspect() {
	l.doubted.Store(true)
	select {
	case l.doubt <- struct{}{}:
	default:
	}
}

// serve runs a welcomed link until it fails or is closed. If only its sending fails, it keeps
// receiving.
func (l *workLink) serve() {
	defer close(l.ended)
	failed := make(chan error, 1)
	go func() {
		failed <- l.receiveAll()
		l.hangUp()
	}()
	l.err = l.session.sender.sendAll(l, failed)
	l.disconnected()
}

// receiveAll passes a link's messages to the session, and returns why the link has ended.
func (l *workLink) receiveAll() error {
	for {
		m, err := l.stream.Receive()
		if err != nil {
			return err
		}
		if l.doubted.Swap(false) && !l.polling {
			l.session.lease.noteStall()
		}
		l.quiet.Store(false)
		// The next poll is a hello too, and must not overtake the one that is waiting.
		if len(m.Assignments) > 0 || l.polling {
			err = l.receiveBetweenHellos(m)
		} else if err = l.ctx.Err(); err == nil {
			l.session.receive(m)
		}
		if err != nil {
			return err
		}
	}
}

// receiveBetweenHellos is session.receive for a message that must wait while another link's hello
// is unanswered. That hello does not list the message's assignments, so the leader would send them
// again, possibly after they have finished.
func (l *workLink) receiveBetweenHellos(m *apiv1.WorkResponse) error {
	select {
	case l.session.handshake.joining <- struct{}{}:
		defer func() { <-l.session.handshake.joining }()
	case <-l.ctx.Done():
	}
	if err := l.ctx.Err(); err != nil {
		return err
	}
	l.session.receive(m)
	return nil
}

// disconnected records that the stream has ended.
func (l *workLink) disconnected() {
	s := l.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lease.beatsPaused {
		s.lease.renew(time.Now())
	}
	s.lease.beatsPaused = false
	s.connected = false
}
