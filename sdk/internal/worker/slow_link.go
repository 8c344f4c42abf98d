package worker

import (
	"cmp"
	"context"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/conn"
)

// slowLink keeps a session alive while large reports and journal writes pass a slow link. No
// message tells the worker how an upload advances, so it has three heuristics:
//
//   - heartbeats beside the link (slow_link_heartbeats.go)
//   - copies of the small reports that wait behind large ones (slow_link_copies.go)
//   - background uploads for a worker that polls, which skip the reports of revoked attempts
//     (slow_link_background.go)
type slowLink struct {
	session        *session
	beats          sideBeats
	copies         reportCopies
	background     *backgroundUpload       // nil unless one is under way
	revokedReports map[fence]*apiv1.Report // see noteRevokedReport
	resentSince    map[fence]time.Time     // of the large reports that the last link began with
}

// largeReport is the size below which a part passes any link on which the worker can connect.
const largeReport = 32 << 10

// changeLink is called before l replaces the session's link. Precondition: mu is held.
func (sl *slowLink) changeLink(l *workLink) {
	if old := sl.session.link; old != nil && old.base != l.base {
		sl.beats.lastBeat = time.Time{}
	}
	if !l.polling {
		sl.endBackgroundUpload() // the stream repeats all of it
	}
	sl.noteResentReports()
}

// noteSending is called for each message, with the size of its reports and journal writes.
// Precondition: mu is held.
func (sl *slowLink) noteSending(m *apiv1.WorkRequest, size int) {
	sl.keepHeldUpLogs(m, size)
	sl.watchUpload(size)
}

// These three need mu.
func (sl *slowLink) isUploading() bool                       { return sl.background != nil }
func (sl *slowLink) isRevoked(f fence, r *apiv1.Report) bool { return sl.revokedReports[f] == r }
func (sl *slowLink) forget(f fence)                          { delete(sl.revokedReports, f) }

// noteResentReports is called for each new link. A large report that outlives one link after
// another cannot pass, although the leader is within reach. Precondition: mu is held.
func (sl *slowLink) noteResentReports() {
	s := sl.session
	earlier := sl.resentSince
	sl.resentSince = map[fence]time.Time{}
	for f, r := range s.reports.all {
		isSetAside := s.oversized.all[f].report == r // that has its own warning
		if r.SizeVT() < largeReport || isSetAside {
			continue
		}
		sl.resentSince[f] = cmp.Or(earlier[f], time.Now())
		s.client.NoteRetriedUpload(sl.resentSince[f], wire.ErrSilent)
	}
}

// sendBeside makes one request by the route of the latest link, which may end meanwhile.
func (sl *slowLink) sendBeside(
	ctx context.Context, limit time.Duration, m *apiv1.WorkRequest,
) (*apiv1.WorkResponse, error) {
	s := sl.session
	s.mu.Lock()
	api, q := s.link.api, s.request(m)
	if m.Heartbeat {
		q.Held = s.held()
	}
	s.mu.Unlock()
	ctx, cancel := conn.Patiently(ctx, limit)
	defer cancel()
	return api.SendWork(ctx, q)
}

// messagePart is a report or a journal write.
type messagePart struct {
	report *apiv1.Report
	write  *apiv1.JournalWrite
}

func (p messagePart) size() int { return p.report.SizeVT() + p.write.SizeVT() }

func (p messagePart) fence() fence { return fenceOf(cmp.Or(p.report.GetFence(), p.write.GetFence())) }

// isUnanswered reports whether the part still waits for its acknowledgment. Precondition: mu is
// held.
func (sl *slowLink) isUnanswered(p messagePart) bool {
	if p.write != nil {
		w := sl.session.journal.all[p.fence()]
		return w != nil && w.msg == p.write
	}
	return p.report != nil && sl.session.reports.all[p.fence()] == p.report
}

// unansweredParts returns the unacknowledged parts and their size, without those that a proxy
// rejects. Precondition: mu is held.
func (sl *slowLink) unansweredParts() (all []messagePart, size int) {
	s := sl.session
	for f, r := range s.reports.all {
		if s.oversized.all[f].report != r {
			all = append(all, messagePart{report: r})
		}
	}
	for f, w := range s.journal.all {
		if s.oversized.all[f].write != w.msg {
			all = append(all, messagePart{write: w.msg})
		}
	}
	for _, p := range all {
		size += p.size()
	}
	return all, size
}
