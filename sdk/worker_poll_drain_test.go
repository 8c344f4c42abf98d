package sdk_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// A polling worker cannot stop before its poll has returned.
func TestPoll_EndsOnceWhenItsSessionDrains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const wait, untilDrain = 2 * time.Second, 100 * time.Millisecond
		client := sdktest.NewCluster(t, 1).Client()
		hello := &apiv1.Hello{
			Worker: "w", Kinds: []*apiv1.TaskKind{{Name: "t"}}, Queues: []*apiv1.QueueSlots{{Queue: "default", Slots: 1}},
		}
		call := func(f func(context.Context, apiv1connect.FanfoldClient) error) {
			if err := client.Call(t.Context(), f); err != nil {
				t.Error(err)
			}
		}
		poll := func() time.Duration {
			began := time.Now()
			call(func(ctx context.Context, api apiv1connect.FanfoldClient) error {
				res, err := api.PollWork(ctx, &apiv1.PollWorkRequest{Hello: hello, WaitMs: wait.Milliseconds()})
				hello.Session = res.GetWelcome().GetSession()
				return err
			})
			return time.Since(began)
		}
		poll()
		drain := &apiv1.SendWorkRequest{Session: hello.Session, Work: &apiv1.WorkRequest{Drain: true}}
		time.AfterFunc(untilDrain, func() {
			call(func(ctx context.Context, api apiv1connect.FanfoldClient) error {
				_, err := api.SendWork(ctx, drain)
				return err
			})
		})
		if took := poll(); took < untilDrain || took >= wait {
			t.Errorf("the poll has returned after %v, and the drain began after %v", took, untilDrain)
		}
		if took := poll(); took < wait {
			t.Errorf("the next poll has returned after %v, so the worker would spin", took)
		}
	})
}
