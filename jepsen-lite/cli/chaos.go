//go:build chaos

package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/inject"
)

// addFaultFlags adds the fault injection flags to the node command. It returns a function that
// installs the faults in the node's configuration.
func addFaultFlags(cmd *cobra.Command) func(context.Context, *cluster.Config, walOpener) error {
	var address, first string
	f := cmd.Flags()
	f.StringVar(&address, faultclient.ListenFlag, "", "address on which to accept fault commands (default: no faults)")
	f.StringVar(&first, faultclient.FirstFlag, "{}", "faults that are active at startup")
	return func(ctx context.Context, c *cluster.Config, own walOpener) error {
		if address == "" {
			return nil
		}
		var o faultclient.Order
		if err := json.Unmarshal([]byte(first), &o); err != nil {
			return fmt.Errorf("--%s: %w", faultclient.FirstFlag, err)
		}
		faults := inject.New(o)
		go func() {
			if err := faults.Serve(ctx, address); err != nil {
				slog.Error("cannot accept fault commands", "error", err)
			}
		}()
		return faults.Install(c, own)
	}
}

// faultCommands returns the commands that exist only with the chaos build tag.
func faultCommands(prefix []string) []*cobra.Command {
	return []*cobra.Command{panicsCommand(prefix), {
		Use: faultclient.ProbeCommand, Hidden: true, Args: cobra.NoArgs, Short: "Exit with 0, to show that fault injection is built in",
		Run: func(*cobra.Command, []string) {},
	}}
}
