//go:build !chaos

package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster"
)

// addFaultFlags does nothing without the chaos build tag.
func addFaultFlags(*cobra.Command) func(context.Context, *cluster.Config, walOpener) error {
	return func(context.Context, *cluster.Config, walOpener) error { return nil }
}

// faultCommands returns no commands without the chaos build tag.
func faultCommands([]string) []*cobra.Command { return nil }
