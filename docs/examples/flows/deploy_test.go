//go:build full

package flows

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var SendSurvey = sdk.NewTask("survey", func(context.Context, string) (string, error) { return "asked", nil })

var FollowUp = durable.Define("follow-up", func(ctx context.Context, id string) (string, error) {
	if durable.Changed(ctx, "survey") {
		return durable.Call(ctx, SendSurvey, id)
	}
	return remindLater(ctx, id)
})

func remindLater(ctx context.Context, _ string) (string, error) {
	durable.Sleep(ctx, time.Hour)
	return "reminded", nil
}

func checkDeploy(t *testing.T, client *sdk.Client) {
	report, err := durable.Check(t.Context(), client, FollowUp)
	if err != nil {
		t.Fatal(err)
	}
	for _, finding := range report.Findings {
		t.Error(finding) // job … of follow-up would be held at entry 2: …
	}
}

func TestFollowUp_FitsOldJobsAndChangesNewOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, FollowUp.Bind(remindLater))
		if _, err := FollowUp.Submit(t.Context(), c.Client(), "1"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		checkDeploy(t, c.Client())
	})
	if got := sdktest.Run(t, FollowUp, "2", sdktest.Register(SendSurvey)); got != "asked" {
		t.Errorf("a new job returns %q", got)
	}
}
