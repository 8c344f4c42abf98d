//go:build full

package flows

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestReimburse_GetsTheSecondApproversAnswerDespiteFaults(t *testing.T) {
	defer func(send func(context.Context, string, string, string) error) { SendMail = send }(SendMail)
	var bobWasAsked atomic.Bool
	SendMail = func(ctx context.Context, _, to, url string) error {
		if to != "bob" {
			return nil
		}
		bobWasAsked.Store(true)
		return sdktest.Answer(ctx, sdk.ClientOf(ctx), url, "Approve")
	}
	sdktest.Explore(t, Reimburse, Report{Who: "eve", Amount: 30}, func() sdktest.Scenario[string] {
		bobWasAsked.Store(false)
		return sdktest.Scenario[string]{Check: func(got string, err error) error {
			timedOut := err != nil && strings.Contains(err.Error(), "got no answer")
			if timedOut && !bobWasAsked.Load() { // his mail has failed for good, and Ann stays silent
				return nil
			}
			if err == nil && got != "paid 30" {
				return fmt.Errorf("got %q", got)
			}
			return err
		}}
	}, sdktest.SkipFaults("fail", "cancel", "cancel-before", "lost-response"))
}

func TestSignOff_KeepsWaitingAfterAFailedReminder(t *testing.T) {
	defer func(send func(context.Context, string, string, string) error) { SendMail = send }(SendMail)
	synctest.Test(t, func(t *testing.T) {
		links := make(chan string, 1)
		SendMail = func(_ context.Context, _, to, url string) error {
			if to == "bob" {
				return sdk.Permanent(errors.New("no such mailbox"))
			}
			links <- url
			return nil
		}
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, SignOff)
		job, err := SignOff.Submit(t.Context(), c.Client(), Report{Who: "eve", Amount: 30})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(25 * time.Hour)
		if err := sdktest.Answer(t.Context(), c.Client(), <-links, "Approve"); err != nil {
			t.Fatal(err)
		}
		if approved, err := job.Await(t.Context()); !approved || err != nil {
			t.Errorf("got %v, %v", approved, err)
		}
	})
}
