package sdktest

import (
	"context"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// RealTime runs the job outside a synctest bubble, so that its handlers can use sockets and
// processes. Retries and lost leases still take almost no time, while sleeps and timeouts take all of
// theirs. Pass it to [Explore] itself, not in a [Scenario].
func RealTime() Option { return func(s *script) { s.pace = &realPace } }

// pace is how long a run waits for things.
type pace struct {
	poll     time.Duration
	lease    time.Duration // until a disconnected worker's tasks run elsewhere
	drain    time.Duration
	stale    time.Duration // until the handler of a stalled attempt is told to stop
	withhold time.Duration // the answers to a submission
	followUp time.Duration // for the jobs that handlers have submitted
	// A job is stuck when no attempt has started or ended for this long, and no timer is due within
	// horizon. A missing handler cannot appear later, but a signal can.
	stuckWithoutHandler, stuckAfter, horizon time.Duration
}

var (
	// The lease and the drain are the SDK's defaults.
	virtualPace = pace{
		poll: time.Second, lease: 15 * time.Second, stuckWithoutHandler: time.Minute, stuckAfter: 30 * 24 * time.Hour, horizon: math.MaxInt64,
		stale: time.Hour, withhold: time.Minute, followUp: 2 * time.Minute,
	}
	// The horizon is the default timeout of go test.
	realPace = pace{
		poll: 5 * time.Millisecond, lease: 25 * time.Millisecond, drain: time.Second,
		stuckWithoutHandler: 3 * time.Second, stuckAfter: 10 * time.Second, horizon: 10 * time.Minute,
		stale: 5 * time.Second, withhold: 2 * time.Second, followUp: 2 * time.Second,
	}
)

func (s *script) realTime() bool { return s.pace == &realPace }

// startCluster returns the cluster of one run, and a function to call at its end.
func (s *script) startCluster(t *testing.T) (_ *Cluster, stop func()) {
	if !s.realTime() {
		return NewCluster(t, 1), func() {}
	}
	c, err := Start()
	if err != nil {
		t.Fatal(err)
	}
	c.warn = warnerOf(t)
	return c, func() {
		c.Close()
		emptyPools()
	}
}

// skipBackoffs retries failed attempts at once, until ctx is done.
func (h *harness) skipBackoffs(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(realPace.poll) {
		for job, err := range h.client.List(ctx, sdk.JobFilter{State: sdk.Running}) {
			if err != nil {
				break
			}
			status, _ := h.client.Status(ctx, job.GetId())
			if slices.ContainsFunc(status.GetSteps(), backsOff) && h.aiming.Load() == 0 {
				_ = h.client.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error { // the job may have moved on
					_, err := api.RetryNow(ctx, &apiv1.RetryNowRequest{Id: job.GetId()})
					return err
				})
			}
		}
	}
}

// expire ends the session of a worker without waiting for its TTL.
func (c *Cluster) expire(worker string) {
	node := c.all()[0].current()
	if node == nil {
		return
	}
	view := node.Machine().View()
	defer view.Close()
	sessions, _ := view.Sessions() // it fails only while the cluster closes
	for _, s := range sessions {
		if leader, ok := node.Leading(); ok && s.Worker == worker {
			leader.Expire(s.ID)
		}
	}
}
