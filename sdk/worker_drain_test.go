package sdk_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestWorker_DrainsOneAttemptForAChaosTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		causes := make(chan error, 1)
		finishes := sdk.NewTask("finishes", func(ctx context.Context, _ int) (int, error) {
			<-ctx.Done()
			time.Sleep(11 * time.Second) // after a revocation, it would count as stuck by then
			return 7, nil
		})
		l, stop, done := startWorker(t, sdk.WorkerConfig{}, finishes, stuck(causes))
		s := l.next(t, false)
		if !s.hello.AcceptsDrain {
			t.Error("the hello does not announce the cause")
		}
		s.assign("stuck", "1", 0, 1)
		s.assign("finishes", "1", 0, 2)
		synctest.Wait()
		s.send(&apiv1.WorkResponse{Revokes: []*apiv1.Revoke{
			{Fence: &apiv1.Fence{Index: 1}, Cause: "DRAIN"},
			{Fence: &apiv1.Fence{Index: 2}, Cause: "DRAIN"},
		}})
		if cause := <-causes; cause != sdk.ErrDraining {
			t.Errorf("got the cause %v, want ErrDraining", cause)
		}
		for _, want := range []string{"1: released", "2: released"} {
			r := s.reports(1)
			s.ack("", r...)
			if got := describe(r[0]); got != want {
				t.Errorf("got the report %s, want %s", got, want)
			}
		}
		if l.logs.has("task ignored its timeout or cancellation") {
			t.Error("the log calls the handler stuck")
		}
		stop()
		go s.leave()
		<-done
	})
}
