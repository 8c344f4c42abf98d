package main

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

func (a *app) debugSkip() *cobra.Command {
	var data, timer string
	cmd := &cobra.Command{
		Use: "skip --data DIR ENTRY", Short: "Make a stopped node skip a log entry that crashes it",
		Long: `A log entry that panics or hangs does so on every node and after every restart. The node's last
log message contains the entry's index and the exact command to run. Stop all nodes, run the command
on each, and only then restart them: a node that applied the entry would diverge from the others.
A node that has not received the entry needs no change, because it gets the amended entry.

The entry's commands are skipped; with --timer, one timer is skipped instead. Nothing else is lost.`,
		Args: arguments(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := required(cmd, "data"); err != nil {
				return err
			}
			entry, err := strconv.ParseUint(args[0], 10, 64)
			if err != nil || entry == 0 {
				return exit.With(exit.Usage, "", fmt.Errorf("invalid log index %q", args[0]))
			}
			err = cluster.SkipEntry(data, entry, timer)
			switch {
			case errors.Is(err, cluster.ErrNoEntry):
				return exit.With(exit.NotFound, "", err)
			case errors.Is(err, cluster.ErrEntryApplied):
				return exit.With(exit.Conflict, "", err)
			case err != nil:
				return err
			}
			fmt.Fprintf(a.err, "the node will skip entry %d; run this command on every node that has the entry before you restart any of them\n", entry)
			return nil
		},
	}
	cmd.Flags().StringVar(&data, "data", "", "the node's data directory (required)")
	cmd.Flags().StringVar(&timer, "timer", "", "skip only this timer, as named in the node's last log message")
	return cmd
}
