package sidekiq

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// deadSet is Sidekiq::DeadSet.new, grouped by error.
func deadSet(ctx context.Context, client *sdk.Client) (lines []string, err error) {
	groups, _, err := client.DeadGroups(ctx, sdk.DeadFilter{Workflow: "mail.welcome"})
	for _, g := range groups {
		lines = append(lines, fmt.Sprintf("%d times %s", g.Jobs, g.Newest.Message))
	}
	return lines, err
}

// retryAll is Sidekiq::DeadSet.new.retry_all, limited to ten jobs a second so that the retries do
// not cause another outage.
func retryAll(ctx context.Context, client *sdk.Client) (*sdk.BulkStatus, error) {
	return client.Bulk(ctx, sdk.BulkConfig{
		Action: "RETRY", Filter: sdk.JobFilter{Workflow: "mail.welcome"}, Jobs: 10, Period: time.Second,
	})
}
