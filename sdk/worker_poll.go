package sdk

import (
	"context"
	"slices"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// requestMax keeps a request below the 1 MiB that stock proxies accept.
const requestMax = 900 << 10

// polledWork replaces a Work stream behind a proxy that does not pass streams. Receive polls, and
// Send delivers its own response to the session. A failed request breaks it like a stream, and the
// next hello repeats whatever was lost.
type polledWork struct {
	session *session
	api     apiv1connect.FanfoldClient
	base    string
	ctx     context.Context
	end     context.CancelFunc

	// What follows belongs to Receive, after the first Send.
	hello   *apiv1.Hello
	opened  bool
	revoked map[fence]bool // held attempts that the leader has told the worker to stop
}

func newPolledWork(ctx context.Context, s *session, base string, api apiv1connect.FanfoldClient) *polledWork {
	p := &polledWork{session: s, api: api, base: base, revoked: map[fence]bool{}}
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
	err := s.worker.client.router.Poll(p.ctx, p.base, p.opened, func(ctx context.Context, wait time.Duration) error {
		q.WaitMs, sent = wait.Milliseconds(), time.Now()
		r, err := p.api.PollWork(ctx, connect.NewRequest(q))
		if err == nil {
			res = r.Msg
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
		p.revoked[fenceOf(r.Fence)] = true
	}
	return res, nil
}

// Send delivers a message, in as many requests as its size needs.
func (p *polledWork) Send(m *apiv1.WorkRequest) error {
	if m.Hello != nil {
		p.hello = m.Hello
		return nil
	}
	if m.SizeVT() > requestMax && len(m.Logs)+len(m.Reports) > 1 {
		first := new(apiv1.WorkRequest)
		if n := (len(m.Logs) + 1) / 2; n > 0 { // logs come before the reports that end their tasks
			first.Logs, m.Logs = m.Logs[:n], m.Logs[n:]
		} else {
			n = len(m.Reports) / 2
			first.Reports, m.Reports = m.Reports[:n], m.Reports[n:]
		}
		if err := p.Send(first); err != nil {
			return err
		}
		return p.Send(m)
	}
	s := p.session
	s.mu.Lock()
	q := &apiv1.SendWorkRequest{Session: s.id, Namespace: s.worker.client.cfg.Namespace, Work: m}
	s.mu.Unlock()
	return s.worker.client.router.Poll(p.ctx, p.base, false, func(ctx context.Context, _ time.Duration) error {
		res, err := p.api.SendWork(ctx, connect.NewRequest(q))
		if err == nil {
			s.receive(res.Msg)
		}
		return err
	})
}

// CloseRequest ends the poll after a goodbye.
func (p *polledWork) CloseRequest() error {
	p.end()
	return nil
}

// polled renews the lease from the time at which a successful poll was sent, and revokes the
// attempts that the poll reported lost.
func (s *session) polled(lost []*apiv1.Fence, sent time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sent.Add(s.ttl).After(s.leaseUntil) {
		s.renew(sent)
	}
	for _, f := range lost {
		s.revoke(fenceOf(f), ErrLeaseLost)
	}
}
