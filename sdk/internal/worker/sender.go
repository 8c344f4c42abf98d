package worker

import (
	"errors"
	"io"
	"runtime"
	"sync/atomic"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// sender builds the worker's messages from what the session's other parts have queued, and sends
// them on the current link.
type sender struct {
	session    *session
	wake       chan struct{}             // capacity 1; there is something to send
	progress   map[fence]*apiv1.Progress // unsent
	flushTimer *time.Timer               // runs while log lines or progress are buffered
	flushDue   bool                      // they have waited for flushInterval
	// timedOutSize is that of the latest large request of a polling worker that has timed out, or 0.
	timedOutSize atomic.Int64
}

// flushInterval is how long log lines and progress are buffered.
const flushInterval = time.Second

// wakeUp tells the sender that there is something to send. Precondition: mu is held.
func (sn *sender) wakeUp() {
	select {
	case sn.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// flushSoon ensures that buffered lines and progress are sent within flushInterval. Precondition:
// mu is held.
func (sn *sender) flushSoon() {
	if sn.flushTimer == nil {
		sn.flushTimer = time.AfterFunc(flushInterval, sn.flushNow)
	}
}

func (sn *sender) flushNow() {
	s := sn.session
	s.mu.Lock()
	defer s.mu.Unlock()
	sn.flushDue = true
	sn.flushTimer = nil
	sn.wakeUp()
}

// sendAll sends reports, logs and heartbeats, in as few messages as possible, until the stream
// ends.
func (sn *sender) sendAll(l *workLink, ended <-chan error) error {
	s := sn.session
	ticker := time.NewTicker(s.lease.beat)
	defer ticker.Stop()
	beat := false
	for {
		for m := sn.take(beat); m != nil; m = sn.take(false) {
			if err := l.stream.Send(m); errors.Is(err, io.EOF) || (err != nil && l.ctx.Err() != nil) {
				return <-ended // Receive returns the reason
			} else if err != nil {
				return err
			}
			if m.Goodbye {
				s.shutdown.setGoodbyeSent()
				l.stream.CloseRequest()
				return <-ended
			}
		}
		beat = false
		unpaused := s.lease.pauseHeartbeats(ticker)
		select {
		case <-unpaused:
			beat = true
			l.quiet.Store(false)
		case <-sn.wake:
			// Tasks that arrived in one message tend to finish together. Yield, so that their
			// reports share a message.
			runtime.Gosched()
		case <-ticker.C:
			beat = true
			// This one connection may be dead while the node answers on others. Polls time out instead.
			if !l.polling && l.quiet.Swap(true) {
				l.suspect()
			}
		case err := <-ended:
			return err
		}
	}
}

// Limits on one message, so that a heartbeat is never delayed for long.
const (
	maxReports     = 1000
	maxReportBytes = 1 << 20
)

// reportsPerMessage limits the reports, and the journal writes, of a message. If one message had
// all of a worker's tasks, they would stay together: in one log entry, one response and the next
// message. The worker and the cluster would then take turns, instead of working at the same time. A
// worker that polls waits for each response anyway. Precondition: mu is held.
func (sn *sender) reportsPerMessage() int {
	s := sn.session
	const parts, least = 4, 32
	if s.link != nil && s.link.polling {
		return maxReports
	}
	return min(max((len(s.running)+len(s.reports.all))/parts, least), maxReports)
}

// take builds the next message, or returns nil if there is nothing to send.
func (sn *sender) take(beat bool) *apiv1.WorkRequest {
	s := sn.session
	s.mu.Lock()
	defer s.mu.Unlock()
	m := &apiv1.WorkRequest{}
	if beat || (s.lease.beatSent.IsZero() && s.lease.unconfirmed()) {
		sn.addHeartbeat(m)
	}
	s.uploader.take(m)
	s.reports.take(m)
	s.journal.take(m)
	if len(s.logs.all) > 0 && (beat || sn.flushDue || m.Reports != nil) {
		s.logs.takeSome(m)
	}
	for f, p := range sn.progress {
		m.Progress = append(m.Progress, p)
		delete(sn.progress, f)
	}
	s.scheduler.takePrefetch(m)
	s.extra.take(m)
	s.shutdown.take(m)
	// Progress alone is not worth a message until flushInterval has passed. An empty message is sent
	// if a heartbeat is due but the last one is unanswered: this process may be too busy to read.
	due := sn.flushDue
	sn.flushDue = false
	news := m.Reports != nil || m.JournalWrites != nil || m.Logs != nil || len(m.Finished) > 0 ||
		(due && m.Progress != nil)
	if !news && !beat && !m.Heartbeat && m.Prefetch == nil && m.Slots == nil && !m.Drain && !m.Goodbye {
		for _, p := range m.Progress {
			sn.progress[fenceOf(p.Fence)] = p
		}
		return nil
	}
	return m
}

// addHeartbeat adds a heartbeat to m, and requeues the temporarily rejected reports. Only one
// heartbeat is in flight at a time, so that each response can be matched with its send time.
// Precondition: mu is held.
func (sn *sender) addHeartbeat(m *apiv1.WorkRequest) {
	s := sn.session
	if s.lease.beatSent.IsZero() {
		m.Heartbeat = true
		s.lease.beatSent = time.Now()
	}
	s.reports.retryRejected()
	s.oversized.retry()
	s.journal.retryRejected()
}
