package sdk_test

import (
	"bytes"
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

func TestReadResult_GoesOnWhereItBroke(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		broken := false
		serve(t, n, "a:1", &scripted{call: func(_ string, i any) (any, error) {
			if i == 4 && !broken {
				broken = true
				return nil, notLeader("a:1")
			}
			return nil, nil
		}})
		var b bytes.Buffer
		if err := dial(t, n, "a:1").ReadResult(t.Context(), "x", &b); err != nil || b.String() != "0123456789" {
			t.Errorf("got %q, %v", b.String(), err)
		}
	})
}

func TestReadResult_TimesOutOnlyWithoutProgress(t *testing.T) {
	for pause, want := range map[time.Duration]string{20 * time.Second: "0123456789", 40 * time.Second: "0"} {
		synctest.Test(t, func(t *testing.T) {
			n := pipenet.New()
			serve(t, n, "a:1", &scripted{call: func(_ string, i any) (any, error) {
				if i != 0 {
					time.Sleep(pause)
				}
				return nil, nil
			}})
			var b bytes.Buffer
			err := dial(t, n, "a:1").ReadResult(t.Context(), "x", &b)
			if b.String() != want || errors.Is(err, context.DeadlineExceeded) != (len(want) < 10) {
				t.Errorf("with pauses of %v: got %q, %v", pause, b.String(), err)
			}
			time.Sleep(10 * pause) // until the node's handler has ended
		})
	}
}

// Each stall doubles the timeout, so a link that is merely slow gets its value in the end.
func TestReadResult_RestartsAStalledStreamBeforeTheDeadline(t *testing.T) {
	for stalls, pause := range map[int]time.Duration{1: 2 * time.Hour, 1000: 100 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			n := pipenet.New()
			serve(t, n, "a:1", &scripted{call: func(_ string, i any) (any, error) {
				if i == 4 && stalls > 0 {
					stalls--
					time.Sleep(pause)
				}
				return nil, nil
			}})
			var log logs
			c, err := sdk.NewClient(sdk.ClientConfig{
				Addresses: []string{"a:1"}, Dialer: n.Dialer("client"), Logger: log.logger(),
			})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			var b bytes.Buffer
			if err := c.ReadResult(within(t, time.Hour), "x", &b); err != nil || b.String() != "0123456789" {
				t.Errorf("with pauses of %v: got %q, %v", pause, b.String(), err)
			}
			if !log.has(`is retried" error="the node stopped responding: no data has arrived for 30s`) {
				t.Errorf("with pauses of %v: no warning", pause)
			}
			time.Sleep(pause) // until the node's handlers have ended
		})
	}
}

// The bytes that a new stream repeats count as progress, but only if the stream before it got
// further.
func TestReadResult_HasTimeToRepeatWhatItHadBeforeABreak(t *testing.T) {
	for breaks, want := range map[int]string{1: "0123456789", 1000: "01234567"} {
		synctest.Test(t, func(t *testing.T) {
			n := pipenet.New()
			serve(t, n, "a:1", &scripted{call: func(_ string, i any) (any, error) {
				time.Sleep(10 * time.Second)
				if i == 8 && breaks > 0 {
					breaks--
					return nil, notLeader("a:1")
				}
				return nil, nil
			}})
			var b bytes.Buffer
			err := dial(t, n, "a:1").ReadResult(t.Context(), "x", &b)
			if b.String() != want || (err == nil) != (len(want) == 10) {
				t.Errorf("got %q, %v, want %q", b.String(), err, want)
			}
			time.Sleep(time.Minute) // until the node's handler has ended
		})
	}
}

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
