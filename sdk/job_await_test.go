package sdk_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

func TestAwait_SharedStreamIsAskedAgainAfterItBreaks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		var streams []int // the IDs requested on each stream
		serve(t, n, "a:1", &scripted{await: func(ctx context.Context, s *awaitStream) error {
			streams = append(streams, 0)
			me := len(streams) - 1
			for {
				m, err := s.Receive()
				if err != nil {
					return err
				}
				streams[me] += len(m.Ids)
				if me == 0 {
					if streams[0] < 5 {
						continue
					}
					first := &apiv1.JobResult{Id: m.Ids[0], State: "SUCCESS", Result: []byte("7")}
					if err := s.Send(&apiv1.AwaitJobsResponse{Results: []*apiv1.JobResult{first}}); err != nil {
						return err
					}
					return connect.NewError(connect.CodeUnavailable, errors.New("the leader died"))
				}
				var all []*apiv1.JobResult
				for _, id := range m.Ids {
					all = append(all, &apiv1.JobResult{Id: id, State: "FAILURE", Error: &apiv1.TaskError{Step: "inc", Shard: 3, Message: "no", Type: "T"}})
				}
				if err := s.Send(&apiv1.AwaitJobsResponse{Results: all}); err != nil {
					return err
				}
			}
		}})
		c := dial(t, n, "a:1")
		errs := make(chan error, 6)
		for range 5 {
			go func() {
				_, err := tInc.Attach(c, sdk.NewJobID()).Await(t.Context())
				errs <- err
			}()
		}
		good := 0
		for range 5 {
			err := <-errs
			var je *sdk.JobError
			switch {
			case err == nil:
				good++
			case !errors.Is(err, sdk.ErrJobFailed) || errors.Is(err, sdk.ErrJobCanceled) || !errors.As(err, &je):
				t.Errorf("error %v", err)
			case je.Error() != fmt.Sprintf("job %s failed at step inc[3]: no", je.Job):
				t.Errorf("text %q", je)
			}
		}
		if good != 1 || !slices.Equal(streams, []int{5, 4}) {
			t.Errorf("%d results, streams were asked %v ids", good, streams)
		}
	})
}

// A node responds with the ID in upper case.
func TestAwait_TakesAnIDInAnyCase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		serve(t, n, "a:1", &scripted{await: func(_ context.Context, s *awaitStream) error {
			m, err := s.Receive()
			if err != nil {
				return err
			}
			return s.Send(&apiv1.AwaitJobsResponse{Results: []*apiv1.JobResult{{Id: strings.ToUpper(m.Ids[0]), State: "SUCCESS", Result: []byte("7")}}})
		}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if got, err := dial(t, n, "a:1").AwaitRaw(ctx, strings.ToLower(sdk.NewJobID())); err != nil || string(got) != "7" {
			t.Errorf("%s, %v", got, err)
		}
	})
}

func TestAwait_LeavesWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		serve(t, n, "a:1", &scripted{await: neverTell})
		_, err := tInc.Attach(dial(t, n, "a:1"), sdk.NewJobID()).Await(within(t, time.Hour))
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error %v", err)
		}
	})
}
