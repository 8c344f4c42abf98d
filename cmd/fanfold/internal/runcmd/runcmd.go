// Package runcmd implements the commands that run nodes and workers: dev, server, worker, map,
// mapreduce and config.
package runcmd

import (
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{devCmd(a), serverCmd(a), workerCmd(a), mapCmd(a), mapReduceCmd(a), configCmd(a)}
}
