package sdktest

import (
	"context"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// lostAcks injects the fault lost-ack into the clients of workers. It takes two interceptors: only
// the call knows its handler, and only the request, which calls share, knows that a job is stored.
type lostAcks struct {
	script *script
	calls  sync.Map // of *submitCall in progress, by job ID
}

// submitCall is a handler's submission of one job.
type submitCall struct {
	where    place
	returned chan struct{}
	stored   sync.Once
	until    time.Time // answers are withheld until then; set under stored
}

func (l *lostAcks) install(cfg *sdk.ClientConfig) {
	cfg.OnSubmit = append(cfg.OnSubmit, l.noteCall)
	cfg.Interceptors = append(cfg.Interceptors, connect.UnaryInterceptorFunc(l.intercept))
}

func (l *lostAcks) noteCall(ctx context.Context, s *sdk.Submission) error {
	where, ok := ctx.Value(placeKey{}).(place)
	if !ok {
		where.path = "handler" // it has used a context of its own
	}
	where.path += "@submit"
	where.submission = true
	call := &submitCall{where: where, returned: make(chan struct{})}
	l.calls.Store(s.ID, call)
	s.OnDone(func(string, error) {
		l.calls.CompareAndDelete(s.ID, call)
		close(call.returned)
	})
	return nil
}

func (l *lostAcks) intercept(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		res, err := next(ctx, req)
		submitted, isSubmit := req.Any().(*apiv1.SubmitJobsRequest)
		if err != nil || !isSubmit {
			return res, err
		}
		for i, result := range res.Any().(*apiv1.SubmitJobsResponse).Results {
			if call, ok := l.calls.Load(submitted.Jobs[i].Id); ok && result.Error == nil {
				l.withhold(ctx, call.(*submitCall), result.Id)
			}
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return res, nil
	}
}

// withhold delays one answer about a stored job, if the fault is scheduled for its call. The client
// retries by itself, so a single lost answer would never reach the application.
func (l *lostAcks) withhold(ctx context.Context, call *submitCall, job string) {
	call.stored.Do(func() {
		p := l.script.plan
		p.noteRun(work{path: call.where.path, key: job})
		if f := p.reach(call.where); f.kind == "lost-ack" {
			call.until = time.Now().Add(l.script.pace.withhold)
			p.noteEffect(f)
		}
	})
	select {
	case <-ctx.Done():
	case <-call.returned:
	case <-time.After(time.Until(call.until)):
	}
}
