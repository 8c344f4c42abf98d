//go:build full

package flows

import (
	"context"
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestReimburse_GetsTheSecondApproversAnswerDespiteFaults(t *testing.T) {
	defer func(send func(context.Context, string, string, string) error) { SendMail = send }(SendMail)
	SendMail = func(ctx context.Context, _, to, url string) error {
		if to != "bob" {
			return nil
		}
		return sdktest.Answer(ctx, sdk.ClientOf(ctx), url, "Approve")
	}
	sdktest.Explore(t, Reimburse, Report{Who: "eve", Amount: 30}, func() sdktest.Scenario[string] {
		return sdktest.Scenario[string]{Check: func(got string, err error) error {
			if err == nil && got != "paid 30" {
				return fmt.Errorf("got %q", got)
			}
			return err
		}}
	}, sdktest.SkipFaults("fail", "cancel", "cancel-before"))
}
