package worker

import (
	"context"
	"errors"
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/conn"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// requestMin is the lowest limit to which rejections can bring the requests of a link.
const requestMin = 8 << 10

// slowestLink is the rate, in bytes a second, at which any message still meets its timeout.
const slowestLink = 8 << 10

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
	if size := s.sender.timedOutSize.Load(); size > 0 { // its link may be too slow for that
		p.sendMax = int(size / 2)
	}
	p.ctx, p.end = context.WithCancel(ctx)
	return p
}

// Receive returns the next assignments and revokes. Its caller must have passed the previous ones
// to the session, or the leader would send them again.
func (p *polledWork) Receive() (*apiv1.WorkResponse, error) {
	s, q := p.session, &apiv1.PollWorkRequest{Hello: p.hello, ResumeOnly: p.opened}
	if p.opened {
		s.mu.Lock()
		p.hello.Session = s.id
		p.hello.Held = s.held()
		s.mu.Unlock()
		q.Revoked = slices.DeleteFunc(slices.Clone(p.hello.Held), func(f *apiv1.Fence) bool { return !p.revoked[fenceOf(f)] })
	}
	var res *apiv1.WorkResponse
	var sent time.Time
	err := s.client.Router().Poll(p.ctx, p.base, p.opened, func(ctx context.Context, wait time.Duration) (err error) {
		q.WaitMs = wait.Milliseconds()
		sent = time.Now()
		res, err = p.api.PollWork(ctx, q)
		return err
	})
	if err != nil {
		return nil, err
	}
	if p.opened {
		p.confirm(res.GetWelcome().GetDrop(), sent)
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
	size := m.SizeVT()
	hasItems := len(m.Reports) == 1 && m.Reports[0].Items != nil
	divisible := countParts(m) > 1 || hasItems
	if divisible && size > p.sendMax {
		return p.sendInParts(m)
	}
	s.mu.Lock()
	q := s.request(m)
	s.mu.Unlock()
	var extra time.Duration
	if !divisible { // replies and graphs cannot be uploaded in pieces
		extra = time.Duration(max(size-largeValue, 0)) * time.Second / slowestLink
	}
	err := s.client.Router().SendWork(p.ctx, p.base, size, extra, func(ctx context.Context) error {
		res, err := p.api.SendWork(ctx, q)
		if err == nil {
			s.receive(res)
		}
		return err
	})
	if errors.Is(err, wire.ErrSilent) && divisible && size > largeValue {
		s.sender.timedOutSize.Store(int64(size))
	}
	switch {
	case !errors.Is(err, wire.ErrBodyTooLarge):
		return err
	case divisible:
		p.sendMax = max(size*3/4, requestMin)
		return p.sendInParts(m)
	case len(m.Reports)+len(m.JournalWrites) == 1:
		s.oversized.setAside(m)
	case len(m.Logs) == 1 && len(m.Logs[0].Lines) > 0:
		m.Logs = divideLog(m.Logs[0])
	default:
		return err
	}
	return p.Send(m)
}

// countParts counts what can make a message large.
func countParts(m *apiv1.WorkRequest) int { return len(m.Logs) + len(m.Reports) + len(m.JournalWrites) }

// sendInParts sends a message as two, or queues the items of its only report singly. It changes m.
func (p *polledWork) sendInParts(m *apiv1.WorkRequest) error {
	if countParts(m) == 1 {
		p.session.oversized.setAside(m)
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

// confirm renews the lease from the time at which a successful poll was sent, and revokes the
// attempts that it reported lost.
func (p *polledWork) confirm(lost []*apiv1.Fence, sent time.Time) {
	s := p.session
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lease.confirm(sent)
	for _, f := range lost {
		s.revoke(fenceOf(f), sdkerr.ErrLeaseLost)
	}
}
