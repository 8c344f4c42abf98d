// Package queuecmd implements the commands that manage queues and what feeds them: queue, limit,
// schedule and webhook.
package queuecmd

import (
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{queueCmd(a), limitCmd(a), scheduleCmd(a), webhookCmd(a)}
}
