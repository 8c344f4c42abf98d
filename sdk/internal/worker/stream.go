package worker

import (
	"context"
	"errors"
	"io"
	"maps"
	"runtime"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/conn"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// warnOutage warns that the worker is running but has no leader.
func (s *session) warnOutage(last error) {
	if unreachable := s.client.Unreachable(); unreachable != nil {
		last = unreachable
	} else if last == nil {
		last = errors.New("the first try has had no response yet")
	}
	s.log.Warn("worker cannot reach a leader; still retrying", "error", last)
}

func (s *session) isGoodbyeSent() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.goodbyeSent
}

func (s *session) setGoodbyeSent() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.goodbyeSent = true
}

// disconnected records that the stream has ended.
func (s *session) disconnected() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.beatsPaused {
		s.renew(time.Now())
	}
	s.connected, s.beatsPaused = false, false
}

// hello builds the first message of a stream, which opens or resumes the session and lists the
// leases that the worker holds.
func (s *session) hello() *apiv1.Hello {
	cfg := &s.worker.Config
	h := &apiv1.Hello{
		Namespace: s.client.Namespace(), Worker: cfg.Name, Labels: cfg.Labels, TtlMs: cfg.LeaseTTL.Milliseconds(),
		Slots: uint32(cfg.Slots), Strict: cfg.Strict, Version: cfg.Version, Items: true, Isolate: true, ReportsLostLeases: true,
		Signals: cfg.Signals(), AcceptsDrain: true,
	}
	for _, q := range slices.Sorted(maps.Keys(cfg.Queues)) {
		h.Queues = append(h.Queues, &apiv1.QueueSlots{Queue: q, Slots: uint32(cfg.Queues[q])})
	}
	for _, name := range slices.Sorted(maps.Keys(s.worker.Tasks)) {
		task := s.worker.Tasks[name]
		h.Kinds = append(h.Kinds, &apiv1.TaskKind{Name: name, Types: task.Types, Defaults: task.Defaults})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hellos++
	h.Session, h.Nonce, h.Sequence, h.Held = s.id, s.nonce, s.hellos, s.held()
	h.Appends = s.appends.keep(h.Held)
	return h
}

// held lists the attempts that are running, prefetched, or reported but not acknowledged.
// Precondition: mu is held.
func (s *session) held() (all []*apiv1.Fence) {
	for _, r := range s.reports {
		all = append(all, r.Fence)
		for i := range r.Items[min(1, len(r.Items)):] {
			all = append(all, fenceOf(r.Fence).after(i+1).proto())
		}
	}
	for f, a := range s.running {
		if a.batch != nil {
			all = append(all, a.batch.held()...)
		} else if !a.leaseLost.Load() {
			all = append(all, f.proto())
		}
	}
	return all
}

// welcome handles the leader's response to a hello. sent is a time just before the hello was sent.
func (s *session) welcome(l *workLink, w *apiv1.Welcome, sent time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.link != nil && s.link.base != l.base {
		s.slow.lastBeat = time.Time{}
	}
	s.link, s.stalledUntil = l, time.Time{}
	if !l.polling {
		s.endBackgroundUpload() // the stream repeats all of it
	}
	s.resend()
	s.noteResentReports()
	s.resendWrites()
	s.retryOversized()
	s.ttl = time.Duration(w.TtlMs) * time.Millisecond
	s.beat = time.Duration(w.HeartbeatMs) * time.Millisecond
	if s.beat <= 0 {
		s.beat = max(s.ttl/3, 100*time.Millisecond)
	}
	s.renew(sent)
	for _, f := range w.Drop {
		s.revoke(fenceOf(f), sdkerr.ErrLeaseLost)
	}
	if !w.Resumed {
		for f, a := range s.running { // they were leased to the previous session
			if a.batch != nil {
				a.batch.dropUnstarted()
			}
			s.revoke(f, sdkerr.ErrLeaseLost)
		}
		s.nonce = newNonce()
	}
	s.resetPrefetch(w.Resumed)
	s.extra.resend()
	s.outage.ends()
	s.log.Info("worker is connected", "session", w.Id, "resumed", w.Resumed, "dropped", len(w.Drop))
	s.id = w.Session
	s.startAnnouncing(w)
	s.connected = true
}

// resend queues again whatever the previous stream may have lost. Precondition: mu is held.
func (s *session) resend() {
	s.beatSent = time.Time{}
	s.drainSent, s.goodbyeSent = false, false
	s.waiting, s.later = nil, nil
	for f, r := range s.reports {
		if s.oversized[f].report != r {
			s.waiting = append(s.waiting, r)
		}
	}
	for f, a := range s.running {
		if a.progress.GetAwaiting() != "" || a.progress.GetStep() != nil { // a new leader needs it, and the handler will not repeat it
			s.progress[f] = a.progress
		}
	}
}

// sendAll sends reports, logs and heartbeats, in as few messages as possible, until the stream
// ends.
func (s *session) sendAll(l *workLink, ended <-chan error) error {
	ticker := time.NewTicker(s.beat)
	defer ticker.Stop()
	beat := false
	for {
		for m := s.take(beat); m != nil; m = s.take(false) {
			s.awaitFirstBeat(l, m)
			if err := l.stream.Send(m); errors.Is(err, io.EOF) || (err != nil && l.ctx.Err() != nil) {
				return <-ended // Receive returns the reason
			} else if err != nil {
				return err
			}
			if m.Goodbye {
				s.setGoodbyeSent()
				l.stream.CloseRequest()
				return <-ended
			}
		}
		beat = false
		unpaused := s.pauseHeartbeats(ticker)
		select {
		case <-unpaused:
			beat = true
			l.quiet.Store(false)
		case <-s.wake:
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

// reportsPerMessage limits the reports, and the journal writes, of a message. If one message had all
// of a worker's tasks, they would stay together: in one log entry, one response and the next message.
// The worker and the cluster would then take turns, instead of working at the same time. A worker
// that polls waits for each response anyway. Precondition: mu is held.
func (s *session) reportsPerMessage() int {
	const parts, least = 4, 32
	if s.link != nil && s.link.polling {
		return maxReports
	}
	return min(max((len(s.running)+len(s.reports))/parts, least), maxReports)
}

// take builds the next message, or returns nil if there is nothing to send.
func (s *session) take(beat bool) *apiv1.WorkRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := &apiv1.WorkRequest{}
	if beat || (s.beatSent.IsZero() && s.unconfirmed()) {
		s.addHeartbeat(m)
	}
	size := s.takeReports(m)
	size += s.takeWrites(m)
	if len(s.logs.all) > 0 && (beat || s.logs.due || m.Reports != nil) {
		s.takeLogs(m)
	}
	s.keepHeldUpLogs(m, size)
	s.watchUpload(size)
	for f, p := range s.progress {
		m.Progress = append(m.Progress, p)
		delete(s.progress, f)
	}
	s.takePrefetch(m)
	s.takeSlots(m)
	if s.draining && !s.drainSent {
		m.Drain, m.Stopped, s.drainSent = true, s.stopped, true
	}
	if s.leaving && len(s.waiting) == 0 && s.background == nil && !s.goodbyeSent {
		m.Goodbye, m.Unstarted = true, s.holdsOnlyUnstarted()
	}
	// Progress alone is not worth a message until flushInterval has passed. An empty message is sent
	// if a heartbeat is due but the last one is unanswered: this process may be too busy to read.
	due := s.logs.due
	s.logs.due = false
	news := m.Reports != nil || m.JournalWrites != nil || m.Logs != nil || (due && m.Progress != nil)
	if !news && !beat && !m.Heartbeat && m.Prefetch == nil && m.Slots == nil && !m.Drain && !m.Goodbye {
		for _, p := range m.Progress {
			s.progress[fenceOf(p.Fence)] = p
		}
		return nil
	}
	return m
}

// addHeartbeat adds a heartbeat to m, and requeues the temporarily rejected reports. Only one
// heartbeat is in flight at a time, so that each response can be matched with its send time.
// Precondition: mu is held.
func (s *session) addHeartbeat(m *apiv1.WorkRequest) {
	if s.beatSent.IsZero() {
		m.Heartbeat, s.beatSent = true, time.Now()
	}
	s.waiting = append(s.waiting, s.later...)
	s.later = nil
	s.retryOversized()
	s.journals.waiting, s.journals.later = append(s.journals.waiting, s.journals.later...), nil
}

// takeReports moves as many waiting reports to m as fit, each with its task's final log lines.
// It returns about their size. Precondition: mu is held.
func (s *session) takeReports(m *apiv1.WorkRequest) (size int) {
	n, most := 0, s.reportsPerMessage()
	for n < len(s.waiting) && n < most && (n == 0 || size < maxReportBytes) {
		r := s.waiting[n]
		f := fenceOf(r.Fence)
		size += len(r.GetResult().GetInline()) + 64
		for _, one := range r.Items {
			size += len(one) + 2
		}
		for _, one := range r.Replies {
			size += one.SizeVT()
		}
		if b := s.logs.take(f); b != nil {
			if s.finalLogs == nil {
				s.finalLogs = map[fence]*apiv1.TaskLog{}
			}
			s.finalLogs[f] = b.msg
		}
		if l := s.finalLogs[f]; l != nil {
			m.Logs = append(m.Logs, l)
			size += proto.Size(l)
		}
		n++
	}
	if n > 0 {
		m.Reports = s.waiting[:n:n]
		s.waiting = s.waiting[n:]
	}
	return size
}

// pauseHeartbeats stops the heartbeats of an idle worker while the simulated network is stable, and
// restarts them otherwise. The caller must send a heartbeat when the returned channel, which may be
// nil, is closed.
func (s *session) pauseHeartbeats(beats *time.Ticker) (over <-chan struct{}) {
	stability := s.client.Stability()
	if !stability.Simulated() {
		return nil
	}
	over = stability.Stable()
	s.mu.Lock()
	defer s.mu.Unlock()
	allAnswered := len(s.reports)+len(s.logs.all) == 0 && s.beatSent.IsZero()
	pause := over != nil && allAnswered && !s.holdsLease()
	if pause != s.beatsPaused {
		s.beatsPaused = pause
		s.renew(time.Now())
		beats.Stop()
		if !pause {
			beats.Reset(s.beat)
		}
	}
	if pause {
		return over
	}
	return nil
}

// holdsLease reports whether a running attempt still has its lease. A test may keep one without a
// lease for months of virtual time. Precondition: mu is held.
func (s *session) holdsLease() bool {
	for _, a := range s.running {
		if !a.leaseLost.Load() {
			return true
		}
	}
	return false
}

// requestMin is the lowest limit to which rejections can bring the requests of a link.
const requestMin = 8 << 10

// polledWork replaces a Work stream behind a proxy that does not pass streams. Receive polls, and
// Send delivers its own response to the session. A failed request breaks it like a stream, and the
// next hello repeats whatever was lost.
type polledWork struct {
	session *session
	api     apiv1connect.FanfoldClient
	base    string
	ctx     context.Context
	end     context.CancelFunc

	// sendMax is the size above which Send divides a message without trying it.
	sendMax int

	// What follows belongs to Receive, after the first Send.
	hello   *apiv1.Hello
	opened  bool
	revoked map[fence]bool // held attempts that the leader has told the worker to stop
}

func newPolledWork(ctx context.Context, s *session, base string, api apiv1connect.FanfoldClient) *polledWork {
	p := &polledWork{session: s, api: api, base: base, sendMax: conn.MaxRequest, revoked: map[fence]bool{}}
	p.ctx, p.end = context.WithCancel(ctx)
	return p
}

// Receive returns the next assignments and revokes. Its caller must have passed the previous ones
// to the session, or the leader would send them again.
func (p *polledWork) Receive() (*apiv1.WorkResponse, error) {
	s, q := p.session, &apiv1.PollWorkRequest{Hello: p.hello, ResumeOnly: p.opened}
	if p.opened {
		s.mu.Lock()
		p.hello.Session, p.hello.Held = s.id, s.held()
		s.mu.Unlock()
		q.Revoked = slices.DeleteFunc(slices.Clone(p.hello.Held), func(f *apiv1.Fence) bool { return !p.revoked[fenceOf(f)] })
	}
	var res *apiv1.WorkResponse
	var sent time.Time
	err := s.client.Router().Poll(p.ctx, p.base, p.opened, func(ctx context.Context, wait time.Duration) error {
		q.WaitMs, sent = wait.Milliseconds(), time.Now()
		r, err := p.api.PollWork(ctx, q)
		if err == nil {
			res = r
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if p.opened {
		s.polled(res.GetWelcome().GetDrop(), sent)
	}
	p.opened = true
	clear(p.revoked) // each response lists all of them
	for _, f := range res.GetWelcome().GetDrop() {
		p.revoked[fenceOf(f)] = true
	}
	for _, r := range res.Revokes {
		if r.Cause != causeDrain { // a real revocation must still end the next poll
			p.revoked[fenceOf(r.Fence)] = true
		}
	}
	return res, nil
}

// Send delivers a message, in as many requests as its size needs.
func (p *polledWork) Send(m *apiv1.WorkRequest) error {
	if m.Hello != nil {
		p.hello = m.Hello
		return nil
	}
	s := p.session
	s.joinBackgroundUpload(m)
	size := m.SizeVT()
	hasItems := len(m.Reports) == 1 && m.Reports[0].Items != nil
	divisible := countParts(m) > 1 || hasItems
	client := s.client
	if divisible && (size > p.sendMax || client.Router().IsTooSlowFor(size)) {
		return p.sendInParts(m)
	}
	s.mu.Lock()
	q := s.request(m)
	s.mu.Unlock()
	tries, startOver := context.WithCancel(p.ctx)
	defer startOver()
	began, timeouts := time.Now(), 0
	send := func(ctx context.Context) error {
		isFutile := timeouts >= shortTries && hasLargePart(m) && !s.needsMoreTries(began)
		if isFutile {
			s.startBackgroundUpload(m)
		}
		if isFutile || s.check(func() bool { return s.replaceRevokedReports(m) }) {
			startOver() // a quick answer to the smaller message would pass for a fast link
			return context.Canceled
		}
		res, err := p.api.SendWork(ctx, q)
		if err == nil {
			s.receive(res)
		} else if ctx.Err() != nil {
			timeouts++
		}
		return err
	}
	err := client.Router().SendWork(tries, p.base, size, send)
	if tries.Err() != nil && p.ctx.Err() == nil {
		return p.Send(m)
	}
	if errors.Is(err, wire.ErrSilent) && hasLargePart(m) {
		s.startBackgroundUpload(m)
		return p.Send(m)
	}
	if errors.Is(err, wire.ErrSilent) && client.Router().IsTooSlowFor(size) {
		client.NoteRetriedUpload(began, err)
	}
	switch {
	case !errors.Is(err, wire.ErrBodyTooLarge):
		return err
	case divisible:
		p.sendMax = max(size*3/4, requestMin)
		return p.sendInParts(m)
	case len(m.Reports)+len(m.JournalWrites) == 1:
		s.setAside(m)
	case len(m.Logs) == 1 && len(m.Logs[0].Lines) > 0:
		m.Logs = divideLog(m.Logs[0])
	default:
		return err
	}
	return p.Send(m)
}

// request returns the SendWork request for a message. Precondition: mu is held.
func (s *session) request(m *apiv1.WorkRequest) *apiv1.SendWorkRequest {
	return &apiv1.SendWorkRequest{Session: s.id, Namespace: s.client.Namespace(), Work: m}
}

// countParts counts what can make a message large.
func countParts(m *apiv1.WorkRequest) int { return len(m.Logs) + len(m.Reports) + len(m.JournalWrites) }

// sendInParts sends a message as two, or queues the items of its only report singly. It changes m.
func (p *polledWork) sendInParts(m *apiv1.WorkRequest) error {
	if countParts(m) == 1 {
		p.session.setAside(m)
		return p.Send(m)
	}
	first := new(apiv1.WorkRequest)
	if n := (len(m.Logs) + 1) / 2; n > 0 { // logs come before the reports that end their tasks
		first.Logs, m.Logs = m.Logs[:n], m.Logs[n:]
	} else if n = (len(m.JournalWrites) + 1) / 2; n > 0 {
		first.JournalWrites, m.JournalWrites = m.JournalWrites[:n], m.JournalWrites[n:]
	} else {
		n = len(m.Reports) / 2
		first.Reports, m.Reports = m.Reports[:n], m.Reports[n:]
	}
	if err := p.Send(first); err != nil {
		return err
	}
	return p.Send(m)
}

// CloseRequest ends the poll after a goodbye.
func (p *polledWork) CloseRequest() error {
	p.end()
	return nil
}

// polled renews the lease from the time at which a successful poll was sent, and revokes the
// attempts that it reported lost.
func (s *session) polled(lost []*apiv1.Fence, sent time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.confirm(sent)
	for _, f := range lost {
		s.revoke(fenceOf(f), sdkerr.ErrLeaseLost)
	}
}
