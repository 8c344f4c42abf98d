package sdk_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// reportsTier returns a workflow that sends the branch that it takes for the tiered value in its input.
func reportsTier[T any](name string, field func(*T) *tiered, taken chan<- string) *sdk.Workflow[T, string] {
	report := sdk.NewTask("report", func(_ context.Context, branch string) (string, error) {
		taken <- branch
		return branch, nil
	})
	return sdk.NewWorkflow(name, func(in sdk.Ref[T]) sdk.Ref[string] { return sdk.Then(byTier(sdk.Pick(in, field)), report) })
}

func TestSwitch_SeesAnOmittedZeroInABatchCallback(t *testing.T) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		taken := make(chan string)
		w := reportsTier("callback", func(o *sdk.BatchOutcome[tiered]) *tiered { return &o.Data }, taken)
		c.StartWorker(sdk.WorkerConfig{}, w)
		batch, err := c.Client().NewBatch(t.Context(), sdk.BatchConfig{OnComplete: sdk.Callback(w, tiered{})})
		check(t, err)
		check(t, batch.Close(t.Context()))
		wantEqual(t, <-taken, "free")
	})
}

func TestSwitch_SeesAnOmittedZeroInAWebhookMessage(t *testing.T) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		var node sdk.ClientConfig
		c.ConfigureClients(func(cfg *sdk.ClientConfig) { node = *cfg })
		taken := make(chan string)
		w := reportsTier("hook", func(e *sdk.WebhookEvent[tiered]) *tiered { return &e.Payload }, taken)
		c.StartWorker(sdk.WorkerConfig{}, w)
		check(t, sdk.SetWebhookSource(t.Context(), c.Client(), sdk.WebhookSource{Name: "s", Scheme: sdk.WebhookGitHub, Secrets: []string{"a secret of the sender"}}, w))

		req, err := http.NewRequest(http.MethodPost, "http://"+node.Addresses[0]+"/hooks/default/s", strings.NewReader("{}"))
		check(t, err)
		mac := hmac.New(sha256.New, []byte("a secret of the sender"))
		mac.Write([]byte("{}"))
		req.Header = http.Header{
			"Content-Type": {"application/json"}, "X-Github-Event": {"push"}, "X-Github-Delivery": {"1"},
			"X-Hub-Signature-256": {fmt.Sprintf("sha256=%x", mac.Sum(nil))},
		}
		res, err := (&http.Transport{DialContext: node.Dialer, DisableKeepAlives: true}).RoundTrip(req)
		check(t, err)
		check(t, res.Body.Close())
		wantEqual(t, res.StatusCode/100, 2)
		wantEqual(t, <-taken, "free")
	})
}
