// Package benchcmd implements the commands bench and chaos. It parses their flags and prints their
// results; the workloads are in the packages bench and databench, and in jepsen-lite.
package benchcmd

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	chaos "github.com/fanfold/fanfold/jepsen-lite/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{benchCmd(a), chaosCmd()}
}

// chaosCmd embeds the jepsen-lite commands, and passes on their exit codes.
func chaosCmd() *cobra.Command {
	cmd := chaos.Command("chaos", "chaos")
	for _, sub := range cmd.Commands() {
		run := sub.RunE
		if run == nil {
			continue
		}
		sub.RunE = func(cmd *cobra.Command, args []string) error {
			err := run(cmd, args)
			var coded *chaos.Error
			if errors.As(err, &coded) {
				return exit.With(exit.Code(coded.Code), "", err)
			}
			return err
		}
	}
	return cmd
}
