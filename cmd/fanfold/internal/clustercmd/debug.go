package clustercmd

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
)

func debugCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("debug", "Collect diagnostics, and inspect or repair a stopped node", debugReplayCmd(a),
		debugSkipCmd(a), debugBundleCmd(a))
	cmd.Example = cli.Examples("fanfold debug bundle")
	return cmd
}

func debugReplayCmd(a *cli.App) *cobra.Command {
	var data string
	cmd := &cobra.Command{
		Use:   "replay --data DIR",
		Short: "Replay a stopped node's log and print its state hashes",
		Long: "Applies the whole log of a stopped node to an empty in-memory state, and prints the state hash at\n" +
			"each marker written by `fanfold cluster hash`. The hashes must match those that the nodes reported.\n" +
			"Replay needs the log from its first entry, so run the node with --trailing-logs larger than the log.",
		Example: cli.Examples("fanfold debug replay --data /var/lib/fanfold"),
		Args:    cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cli.Required(cmd, "data"); err != nil {
				return err
			}
			logger, err := cli.NewLogger(a.Err, "warn")
			if err != nil {
				return err
			}
			replayed, err := cluster.ReplayLog(cmd.Context(), data, logger)
			if err != nil {
				return err
			}
			type row struct {
				Index uint64 `json:"index"`
				Hash  string `json:"hash"`
			}
			all := make([]row, 0, len(replayed.Hashes))
			for _, h := range replayed.Hashes {
				all = append(all, row{h.Index, h.Hash})
			}
			return a.Printer().Value(all, func(rows *output.Rows) {
				rows.Add("INDEX", "HASH")
				for _, r := range all {
					rows.Add(r.Index, r.Hash)
				}
			})
		},
	}
	cmd.Flags().StringVar(&data, "data", "", "the node's data directory (required)")
	return cmd
}

func debugSkipCmd(a *cli.App) *cobra.Command {
	var data, timer string
	cmd := &cobra.Command{
		Use:   "skip --data DIR ENTRY",
		Short: "Make a stopped node skip a log entry that crashes it",
		Long: `A log entry that panics or hangs does so on every node and after every restart. The node's last
log message contains the entry's index and the exact command to run. Stop all nodes, run the command
on each, and only then restart them: a node that applied the entry would diverge from the others.
A node that has not received the entry needs no change, because it gets the amended entry.

The entry's commands are skipped; with --timer, one timer is skipped instead. Nothing else is lost.`,
		Example: cli.Examples("fanfold debug skip --data /var/lib/fanfold 48213"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.Required(cmd, "data"); err != nil {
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
			fmt.Fprintf(a.Err, "the node will skip entry %d; run this command on every node that has the entry before you restart any of them\n", entry)
			return nil
		},
	}
	cmd.Flags().StringVar(&data, "data", "", "the node's data directory (required)")
	cmd.Flags().StringVar(&timer, "timer", "", "skip only this timer, as named in the node's last log message")
	return cmd
}
