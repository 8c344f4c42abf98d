package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/typed"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/vault"
	"github.com/fanfold/fanfold/fsm"
)

func (a *app) restore() *cobra.Command {
	var from restorePoint
	var logStore string
	var peers []string
	var f cluster.Refound
	cmd := &cobra.Command{
		Use:   "restore FILE|DIR --data DIR (--id ID | --peers ID=RAFT/API,...)",
		Short: "Begin a new cluster with the state of a backup",
		Long: `Of a directory it takes the newest backup and all changes that follow it, or those until a moment; of a file, that backup alone.

With --id it makes the data directory of a cluster of one, which others can join. With --peers it makes a directory for each node below --data: bring
them to their machines, and start the nodes as always.

The cluster is a new one. What was done after the backup is not known to it: jobs that have ended since run again, and those that came since are gone. Stop what is
left of the old cluster first, or both run the same jobs.`,
		Args: arguments(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := required(cmd, "data"); err != nil {
				return err
			}
			if (f.NodeID == "") == (len(peers) == 0) {
				return exit.Usagef("give --id for a cluster of one node, or --peers for one of several")
			}
			if f.Peers, err = parsePeers(peers); err != nil {
				return err
			}
			if f.OpenLogs, err = cluster.LogsIn(logStore); err != nil {
				return exit.Usagef("--log-store %q: wal or bolt", logStore)
			}
			if f.Logger, err = newLogger(a.err, "warn"); err != nil {
				return err
			}
			var done cluster.Refounded
			v, err := a.readBackup(cmd.Context(), args[0], from, func(_ backup.Header, snapshot io.Reader, advance advance) (err error) {
				f.Advance = advance
				done, err = f.Run(snapshot)
				return err
			})
			if err != nil {
				return err
			}
			v.Note("%s has a new cluster, %s, with the state that cluster %s had at %s", f.DataDir, done.Cluster, done.Before, done.At.Format(time.RFC3339))
			if len(peers) == 0 {
				v.Note("next: fanfold server --id %s --data %s ..., and when it answers, other nodes with empty directories", f.NodeID, f.DataDir)
			}
			for _, p := range f.Peers {
				v.Note("next: fanfold server --id %s --data %s --raft %s --api %s --peers %s", p.ID, filepath.Join(f.DataDir, p.ID), p.RaftAddress, p.APIAddress, strings.Join(peers, ","))
			}
			return restoreFiles(cmd.Context(), v)
		},
	}
	from.declare(cmd)
	flags := cmd.Flags()
	flags.StringVar(&from.files, "files", "", "the store of the workers (FANFOLD_DATA): put the files of jobs back that it lacks")
	flags.StringVar(&f.NodeID, "id", "", "name of the only node")
	flags.StringSliceVar(&peers, "peers", nil, "all nodes, as id=raft/api")
	flags.StringVar(&f.DataDir, "data", "", "where the data goes, empty or not there yet (required)")
	flags.StringVar(&logStore, "log-store", "wal", "where a node keeps its log: wal or bolt")
	return cmd
}

func restoreFiles(ctx context.Context, v *vault.Vault) error {
	if v.Files == nil {
		if n, _ := v.CountFiles(ctx); n > 0 { // a hint, which who may not list the directory does without
			v.Note("%d files of jobs were not put back: --files names their store", n)
		}
		return nil
	}
	n, err := v.RestoreFiles(ctx)
	v.Note("%d files of jobs are back in their store", n)
	return exit.With(exit.Failure, "the cluster can be started; jobs that need a file that is not back will fail", err)
}

// restorePoint is the flags that say what of a backup is read.
type restorePoint struct{ keyFile, files, until string }

func (p *restorePoint) declare(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.keyFile, "key-file", "", "what the backup was encrypted by")
	cmd.Flags().StringVar(&p.until, "until", "", "the state at this moment, such as 2026-12-24T18:00:00Z or -10m")
}

// advance is cluster.Refound.Advance.
type advance = func(*fsm.Machine) (time.Time, error)

// readBackup gives use a snapshot, and what brings the state that is made of it to the moment that was asked for.
func (a *app) readBackup(ctx context.Context, address string, p restorePoint, use func(backup.Header, io.Reader, advance) error) (*vault.Vault, error) {
	v, name, err := a.openVault(address, p.keyFile, p.files)
	if err != nil {
		return nil, err
	}
	var until time.Time
	early := "it has no backup"
	if p.until != "" {
		if until, err = typed.Moment(p.until, time.Now(), time.Local); err != nil {
			return nil, exit.Usagef("--until: %v", err)
		}
		early += " from before " + until.Format(time.RFC3339)
	}
	alone := name != "" && until.IsZero()
	if name == "" {
		if name, err = v.Newest(ctx, until); err != nil {
			return nil, backupError(err)
		} else if name == "" {
			return nil, exit.Usagef("%s: %s", address, early)
		}
		v.Note("reading %s, and the changes after it", v.Path(name))
	}
	return v, backupError(v.Read(ctx, name, backup.State, func(h backup.Header, snapshot io.Reader) error {
		if !until.IsZero() && h.Taken.After(until) {
			return exit.Usagef("%s: %s", address, early)
		}
		return use(h, snapshot, func(m *fsm.Machine) (time.Time, error) {
			if alone {
				return h.Taken, nil
			}
			return v.Replay(ctx, m, h, until)
		})
	}))
}

// backupError chooses the exit code of a backup that cannot be read.
func backupError(err error) error {
	switch code, _ := exit.Of(err); {
	case code != exit.Failure:
		return err
	case errors.Is(err, backup.ErrKey):
		return exit.With(exit.Usage, "--key-file names the file that it was encrypted by", err)
	case errors.Is(err, fsm.ErrSnapshot):
		return backupError(backup.ErrDamaged) // what the other says is for a node that was sent it
	case errors.Is(err, backup.ErrDamaged):
		return exit.With(exit.Corruption, fmt.Sprintf("name an older backup; with --until %s the changes after it are taken, too", time.Now().UTC().Format(time.RFC3339)), err)
	}
	return nodeError(err)
}
