package cli

import (
	"context"

	"github.com/fanfold/fanfold/jepsen-lite/internal/appchaos"
)

// DevConfig configures RunDev.
type DevConfig = appchaos.Config

// RunDev runs a cluster under faults for `fanfold dev --chaos`, until ctx is done.
func RunDev(ctx context.Context, cfg DevConfig) (*appchaos.Report, error) {
	return appchaos.Run(ctx, cfg)
}
