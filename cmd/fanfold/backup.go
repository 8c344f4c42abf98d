package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/backupstore"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk/data"
)

// backupFlags are the flags of `fanfold backup`.
type backupFlags struct {
	keyFile, files, disk string
	keep                 int
	follow               bool
	every                time.Duration
}

func (a *app) backup() *cobra.Command {
	var f backupFlags
	cmd := &cobra.Command{
		Use:   "backup FILE|DIR",
		Short: "Back up a running cluster to a file, a directory or S3",
		Long: `Writes a consistent snapshot of the cluster's state. The file appears atomically. In a
directory, backups are named by time, and --keep deletes the oldest. --key-file encrypts the
backup with the file's contents: a passphrase or random bytes.

With --follow, the command keeps running and appends changes every two seconds, so losing every
disk in the cluster loses only those seconds.

s3://BUCKET/PREFIX/ works as a directory. Credentials come from the standard AWS chain (environment,
profile or role), and AWS_ENDPOINT_URL selects a compatible server.

With --data, the backup is taken from a stopped node's data directory, including its whole log.
Use this to recover when a majority of the nodes have lost their disks.`,
		Args: arguments(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			to, name, err := a.openVault(args[0], f.keyFile, f.files)
			if err != nil {
				return err
			}
			for _, flag := range []string{"keep", "follow", "files"} {
				if name != "" && cmd.Flags().Changed(flag) {
					return exit.Usagef("--%s requires a directory, but %s is not one: end the path with a slash", flag, args[0])
				}
			}
			switch {
			case f.follow && f.disk != "":
				return exit.Usagef("--follow requires a running cluster and cannot be used with --data")
			case f.follow && f.keep == 0:
				return exit.Usagef("--follow takes a full backup every %v: set --keep to limit how many are retained", f.every)
			case !f.follow && cmd.Flags().Changed("every"):
				return exit.Usagef("--every requires --follow")
			}
			if _, err := os.Stat(f.files); err != nil && f.files != "" && !strings.Contains(f.files, "://") {
				return exit.Usagef("--files must be the store that workers have in %s: %v", data.AddressVariable, err)
			}
			err = a.takeBackup(cmd.Context(), to, name, f)
			if code, _ := exit.Of(err); code == exit.Failure && to.Dir == "" && errors.Is(err, os.ErrPermission) {
				return exit.With(exit.Denied, "", err)
			}
			return err
		},
	}
	cmd.AddCommand(a.backupVerify())
	flags := cmd.Flags()
	flags.StringVar(&f.keyFile, "key-file", "", "encrypt the backup with the key in this file")
	flags.StringVar(&f.disk, "data", "", "back up this data directory of a stopped node instead of a running cluster")
	flags.StringVar(&f.files, "files", "", "also back up job files from this worker data store (FANFOLD_DATA)")
	flags.BoolVar(&f.follow, "follow", false, "keep running, and back up changes continuously")
	userinput.PositiveDurationVar(flags, &f.every, "every", time.Hour, "omit the flag for the default of 1h", "interval between full backups, with --follow")
	userinput.CountVar(flags, &f.keep, "keep", 0, "omit the flag to keep all backups", "number of backups to retain in the directory")
	return cmd
}

func (a *app) takeBackup(ctx context.Context, to *backupstore.Vault, name string, f backupFlags) (err error) {
	dated := name == ""
	if dated {
		name = backupstore.Dated()
	}
	var from string
	var size int64
	if f.disk != "" {
		from, size, err = a.backupOfDisk(ctx, f.disk, to, name)
		if err == nil {
			err = to.CopyFiles(ctx)
		}
	} else {
		nodes := &backupstore.Nodes{Note: to.Note}
		if nodes.Client, err = a.client(); err != nil {
			return err
		}
		if f.follow {
			return (&backupstore.Follower{Vault: to, From: nodes, Every: f.every, Keep: f.keep}).Run(ctx)
		}
		var h backup.Header
		h, size, err = to.Take(ctx, nodes, name)
		from = "from node " + h.Node
	}
	if err != nil {
		return err
	}
	to.Note("%s: %s, %s; check it with `fanfold backup verify`", to.Path(name), output.Bytes(size), from)
	if dated {
		clusters, _ := to.Clusters(ctx, time.Time{}) // write-only credentials cannot list
		if err := to.Mixed(clusters); err != nil {
			to.Note("warning: %v; if the nodes have lost their data, recover with `fanfold restore --cluster ID`", err)
		}
	}
	if f.keep > 0 {
		return to.RemoveOld(ctx, f.keep)
	}
	return nil
}

// openBackups opens the backup repository at address, with the optional key file and data store.
// name is empty if address is a directory.
func (a *app) openVault(address, keyFile, files string) (v *backupstore.Vault, name string, err error) {
	secret, err := readSecret(keyFile)
	if err != nil {
		return nil, "", err
	}
	if v, name, err = backupstore.Open(address); err != nil {
		return nil, "", err
	}
	v.Key, v.Note = backup.NewKey(secret), log.New(a.err, "", 0).Printf
	if files != "" {
		v.Files, err = data.Open(files)
	}
	return v, name, exit.With(exit.Usage, "", err)
}

func (a *app) backupOfDisk(ctx context.Context, data string, to *backupstore.Vault, name string) (from string, size int64, err error) {
	// next to the backup, where there is room; for a bucket, in the temporary directory
	scratch, err := os.MkdirTemp(to.Dir, ".backup-*")
	if err != nil {
		return "", 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	logger, err := newLogger(a.err, "warn")
	if err != nil {
		return "", 0, err
	}
	var w fsm.Witness
	size, err = to.Write(ctx, name, backup.State, backup.Header{Node: data, Taken: time.Now().UTC()}, func(to io.Writer) (err error) {
		w, err = cluster.SnapshotOfDisk(ctx, data, scratch, logger, to)
		return err
	})
	if errors.Is(err, cluster.ErrInUse) {
		return "", 0, exit.With(exit.Conflict, "stop that node permanently, or omit --data to back up the running cluster", err)
	}
	return fmt.Sprintf("from disk %s, up to entry %d of term %d: use the disk with the highest term and entry; "+
		"writes that reached only the lost disks are not included", data, w.Index, w.Term), size, nodeError(err)
}

const secretMin, secretMax = 8, 64 << 10

func readSecret(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, exit.With(exit.Usage, "", err)
	}
	if n := len(strings.TrimSpace(string(content))); n < secretMin || n > secretMax {
		return nil, exit.Usagef("--key-file %s: the key must be %d to %d bytes long, but is %d", path, secretMin, secretMax, n)
	}
	return content, nil
}
