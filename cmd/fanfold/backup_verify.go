package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/fsm"
)

// verifyResult is the output of `fanfold backup verify`.
type verified struct {
	Cluster string    `json:"cluster"`
	Node    string    `json:"node"`
	Taken   time.Time `json:"taken"`
	Reaches time.Time `json:"reaches"` // the time reached by replaying the recorded changes
	Until   uint64    `json:"until"`
	Hash    string    `json:"hash"`
	Files   int       `json:"files"`
}

func (a *app) backupVerify() *cobra.Command {
	var from restorePoint
	var scratch string
	cmd := &cobra.Command{
		Use: "verify FILE|DIR", Short: "Verify a backup by restoring it to a temporary directory", Args: arguments(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := os.MkdirTemp(scratch, "fanfold-verify-*")
			if err != nil {
				return err
			}
			defer os.RemoveAll(dir)
			logger, err := newLogger(a.err, "warn")
			if err != nil {
				return err
			}
			var row verified
			v, err := a.readBackup(cmd.Context(), args[0], from, func(h backup.Header, snapshot io.Reader, advance advance) error {
				machine, _, err := fsm.Restore(vfs.Default, filepath.Join(dir, "state"), snapshot, fsm.Options{Logger: logger})
				if err != nil {
					return err
				}
				row = verified{Cluster: machine.ClusterID(), Node: h.Node, Taken: h.Taken}
				if row.Reaches, err = advance(machine); err != nil {
					return errors.Join(err, machine.Close())
				}
				row.Until, _ = machine.Applied()
				row.Hash, err = machine.Hash()
				return errors.Join(err, machine.Check(), machine.Close())
			})
			if err != nil {
				return err
			}
			if row.Files, err = v.CheckFiles(cmd.Context()); err != nil {
				return err
			}
			return a.printer().Value(row, func(rows *output.Rows) {
				rows.Add("cluster", row.Cluster)
				rows.Add("by", output.Dash(row.Node))
				rows.Add("taken", row.Taken.Format(time.RFC3339))
				rows.Add("reaches", row.Reaches.Format(time.RFC3339))
				rows.Add("last entry", row.Until)
				rows.Add("state hash", row.Hash)
				rows.Add("job files", row.Files)
			})
		},
	}
	from.declare(cmd)
	cmd.Flags().StringVar(&scratch, "scratch", "", "directory with enough space for the restored state (default: the temporary directory)")
	return cmd
}
