package apiclient

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// tryTimeouts are the timeouts of successive unanswered tries of a call. A proxy may send any try
// to a frozen node, so they are short. The last allows for a cluster that is only slow.
var tryTimeouts = []time.Duration{3 * time.Second, 2 * time.Second, 2 * time.Second, 2 * time.Second, 15 * time.Second}

// slowCallTimeout is added for calls whose time depends on the size of the cluster's state.
const slowCallTimeout = 10 * time.Minute

var errNoResponse = errors.New("no response")

// extraTime is how long a request may take beyond an ordinary one.
func extraTime(request any) time.Duration {
	switch q := request.(type) {
	case *apiv1.HashStateRequest, *apiv1.AddNodeRequest, *apiv1.RemoveNodeRequest, *apiv1.TransferLeadershipRequest,
		*apiv1.FinishUpgradeRequest, *apiv1.PurgeQueueRequest, *apiv1.BackfillScheduleRequest,
		*apiv1.ResumeClusterRequest:
		return slowCallTimeout
	case *apiv1.GetNamespaceRequest:
		if q.GetStorage() {
			return slowCallTimeout
		}
	case *apiv1.ListVersionsRequest, *apiv1.RetryJobRequest, *apiv1.RetryJobWithInputRequest:
		return 5 * time.Second
	case interface{ GetWaitMs() int64 }:
		return time.Duration(q.GetWaitMs()) * time.Millisecond
	}
	return 0
}

// Method is a unary method of the API, written as a method expression.
type Method[Req, Res any] func(apiv1connect.FanfoldClient, context.Context, *Req) (*Res, error)

// Call makes a unary call. It moves on to the next address when one does not respond, and retries
// for a few seconds while there is no leader. The call must be idempotent. All calls of the API
// are, if the caller chooses the IDs.
func Call[Req, Res any](ctx context.Context, c *Client, method Method[Req, Res], request *Req) (*Res, error) {
	var answer *Res
	err := c.unary(ctx, extraTime(request), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		response, err := method(api, ctx, request)
		if err == nil {
			answer = response
		}
		return err
	})
	return answer, err
}

// unary is retry with a timeout for every try.
func (c *Client) unary(ctx context.Context, extra time.Duration, do func(context.Context, apiv1connect.FanfoldClient) error) error {
	timeouts := 0
	return c.retry(ctx, func(address string) (progress bool, err error) {
		limit := extra + tryTimeouts[timeouts]
		began := time.Now()
		// Not a deadline, which the node would also enforce and respond to first.
		try, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		defer time.AfterFunc(limit, func() { cancel(errNoResponse) }).Stop()
		if extra == slowCallTimeout {
			go c.cancelIfSilent(try, address, cancel)
		}
		err = do(try, c.At(address))
		if err == nil || !errors.Is(context.Cause(try), errNoResponse) {
			return false, err
		}
		c.Close() // other connections through a proxy may lead to the same node
		timeouts = min(timeouts+1, len(tryTimeouts)-1)
		if limit == extra+tryTimeouts[len(tryTimeouts)-1] {
			waited := min(limit, time.Since(began).Round(time.Second))
			return false, c.explain(ctx,
				connect.NewError(connect.CodeUnavailable, fmt.Errorf("%w within %v", errNoResponse, waited)))
		}
		return true, connect.NewError(connect.CodeUnavailable, errNoResponse)
	})
}

// During a slow call, its node is probed every silenceCheck, and must respond within silenceTimeout.
const (
	silenceCheck   = 2 * time.Second
	silenceTimeout = 10 * time.Second
)

// cancelIfSilent ends a slow call whose node has frozen or lost power, which HTTP/1.1 would not notice.
// Any response to a probe will do, even an error.
func (c *Client) cancelIfSilent(call context.Context, address string, cancel context.CancelCauseFunc) {
	for Sleep(call, silenceCheck) == nil {
		timeout := time.AfterFunc(silenceTimeout, func() { cancel(errNoResponse) })
		_, _ = c.At(address).ClusterStatus(call, &apiv1.ClusterStatusRequest{Brief: true})
		timeout.Stop()
	}
}

// retry calls the given function with one address after another until it succeeds, fails
// permanently, or retryTimeout has passed. A try that reports progress restarts that timeout. If no
// node has ever responded, retry gives up after one round, because there is no election to wait
// for.
func (c *Client) retry(ctx context.Context, do func(address string) (progress bool, err error)) error {
	first := c.responsive(ctx)
	deadline := time.Now().Add(c.retryFor)
	giveUp := deadline.Add(wire.BusyMax) // hard limit, however long a proxy asks to wait
	tries, leader := 0, ""
	var nodeErr error // a node's response, which is more informative than a connection error
	for {
		address, position := leader, (first+tries)%len(c.addresses)
		if address == "" {
			address = c.addresses[position]
			tries++
		}
		progress, err := do(address)
		if err == nil && leader == "" {
			c.preferred.Store(int64(position) + 1)
		}
		if err == nil || !transient(err) || ctx.Err() != nil {
			return c.explain(ctx, err)
		}
		info, busy := wire.ErrorInfo(err), wire.BusyOf(err)
		if progress {
			deadline = time.Now().Add(c.retryFor)
		}
		if info != nil || busy != nil || (nodeErr == nil && (progress || c.answered.Load())) {
			nodeErr = err
		}
		if leader == "" {
			leader = c.leaderOf(ctx, address, info.GetLeader())
			if leader != "" {
				continue
			}
		}
		leader = ""
		if tries%len(c.addresses) != 0 {
			continue
		}
		if nodeErr == nil {
			return c.explain(ctx, err)
		}
		delay := retryDelay
		if busy != nil {
			delay += busy.After
			deadline = time.Now().Add(delay + c.retryFor)
			if deadline.After(giveUp) {
				deadline = giveUp
			}
		}
		if time.Now().After(deadline) {
			return c.explain(ctx, nodeErr)
		}
		_ = Sleep(ctx, delay) // the next try reports the end of ctx
	}
}

// Stream reads a server stream to its end, and passes each message to take. After a transient
// failure it calls open again, which must then request only what is missing. A message may be an
// empty keep-alive.
func Stream[Res any](
	ctx context.Context, c *Client, open func(apiv1connect.FanfoldClient) (*connect.ServerStreamForClient[Res], error), take func(*Res) error,
) error {
	silences := 0
	return c.retry(ctx, func(address string) (progress bool, err error) {
		stream, err := open(c.At(address))
		if err == nil {
			defer stream.Close()
			for stream.Receive() {
				progress, silences = true, 0
				if err := take(stream.Msg()); err != nil {
					return true, err
				}
			}
			err = stream.Err()
		}
		if errors.Is(err, wire.ErrSilent) {
			c.Close()
			silences++
			progress = silences < len(tryTimeouts)
		}
		return progress, err
	})
}

// Sleep waits for d, between polls or retries. It returns ctx.Err() if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
