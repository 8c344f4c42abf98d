package howto

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

func backUpInTime(ctx context.Context, client *sdk.Client, files []string) (*sdk.Job[int], error) {
	return Backup.Submit(ctx, client, files, sdk.Timeout(10*time.Minute), sdk.JobTimeout(time.Hour))
}
