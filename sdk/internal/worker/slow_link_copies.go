package worker

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A small report can wait behind a stream's slow upload until its task times out and runs again. So
// the worker sends a copy beside the stream. The leader drops the log lines that arrive after a
// report, so the copy also carries those that are waiting in the stream.

// maxHeldUpLogs limits the bytes that are kept for that.
const maxHeldUpLogs = 2 << 20

// reportCopies is guarded by session.mu.
type reportCopies struct {
	sending   bool        // a request is unanswered
	lastLarge messagePart // of the stream's latest large message
	logs      []heldUpLog // oldest first
	logBytes  int
}

// heldUpLog has not reached the leader while the part that it is behind is unanswered.
type heldUpLog struct {
	log    *apiv1.TaskLog
	behind messagePart
}

// Precondition: mu is held.
func (sl *slowLink) keepHeldUpLogs(m *apiv1.WorkRequest, size int) {
	s := sl.session
	c := &sl.copies
	switch {
	case size < largeReport || s.link == nil || s.link.polling:
	case len(m.Reports) > 0:
		c.lastLarge = messagePart{report: m.Reports[len(m.Reports)-1]}
	default:
		c.lastLarge = messagePart{write: m.JournalWrites[len(m.JournalWrites)-1]}
	}
	if len(m.Logs) == 0 || !sl.isUnanswered(c.lastLarge) {
		return
	}
	for _, l := range m.Logs {
		isFinal := l == s.reports.finalLogs[fenceOf(l.Fence)] // it stays with its report anyway
		if !isFinal && c.logBytes < maxHeldUpLogs {
			c.logs = append(c.logs, heldUpLog{l, c.lastLarge})
			c.logBytes += l.SizeVT()
		}
	}
}

// Precondition: mu is held.
func (sl *slowLink) forgetArrivedLogs() {
	c := &sl.copies
	c.logs = slices.DeleteFunc(c.logs, func(l heldUpLog) bool { return !sl.isUnanswered(l.behind) })
	c.logBytes = 0
	for _, l := range c.logs {
		c.logBytes += l.log.SizeVT()
	}
}

// sendCopies sends the oldest small reports and journal writes. Precondition: mu is held.
func (sl *slowLink) sendCopies(unanswered []messagePart) {
	var small []messagePart
	hasLarge := false
	for _, p := range unanswered {
		if p.size() >= largeReport {
			hasLarge = true
		} else if p.write != nil || sl.session.journal.all[p.fence()] == nil { // a report follows its attempt's write
			small = append(small, p)
		}
	}
	// Copies of a backlog of small reports would only make that longer.
	if len(small) == 0 || !hasLarge || sl.copies.sending {
		return
	}
	slices.SortFunc(small, func(a, b messagePart) int { return cmp.Compare(a.fence().index, b.fence().index) })
	m := new(apiv1.WorkRequest)
	for size := 0; size < largeReport && len(small) > 0; small = small[1:] {
		size += sl.addCopy(m, small[0])
	}
	sl.copies.sending = true
	go sl.overtake(2*sl.session.lease.ttl, m)
}

// addCopy adds a part to m, with its attempt's log lines if it ends the attempt, and returns their
// size. Precondition: mu is held.
func (sl *slowLink) addCopy(m *apiv1.WorkRequest, p messagePart) (size int) {
	if p.write != nil {
		m.JournalWrites = append(m.JournalWrites, p.write)
	} else {
		m.Reports = append(m.Reports, p.report)
	}
	if p.write != nil && !p.write.Suspend && p.write.NextInput == nil {
		return p.size()
	}
	first := len(m.Logs)
	for _, l := range sl.copies.logs {
		if fenceOf(l.log.Fence) == p.fence() {
			m.Logs = append(m.Logs, l.log)
		}
	}
	if l := sl.session.reports.finalLogs[p.fence()]; l != nil {
		m.Logs = append(m.Logs, l)
	}
	if b := sl.session.logs.all[p.fence()]; b != nil { // the original may still pass first, and needs them too
		m.Logs = append(m.Logs, proto.CloneOf(b.msg))
	}
	for _, l := range m.Logs[first:] {
		size += l.SizeVT()
	}
	return size + p.size()
}

// overtake sends those copies. It leaves a rejection to the original, or both would be handled.
func (sl *slowLink) overtake(limit time.Duration, m *apiv1.WorkRequest) {
	s := sl.session
	res, _ := sl.sendBeside(s.life, limit, m) // after a failure, the next check sends them again
	s.mu.Lock()
	defer s.mu.Unlock()
	sl.copies.sending = false
	acks := slices.DeleteFunc(res.GetAcks(), func(ack *apiv1.Ack) bool {
		return !ack.Accepted && ack.Code != "STALE" && ack.Code != "CANCELED"
	})
	s.apply(&apiv1.WorkResponse{Acks: acks})
}
