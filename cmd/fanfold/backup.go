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
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/remote"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/typed"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/vault"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk/data"
)

// backupFlags are those of `fanfold backup`.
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
		Short: "Write a copy of the cluster's state to a file, while it works",
		Long: `Writes the state as it is at one moment. The file is there whole, or not at all. In a directory it is named by the time; --keep removes the oldest
ones there. With --key-file it is encrypted by what that file holds: a passphrase, or random bytes.

With --follow the command goes on, and adds what has changed every two seconds: all disks of the cluster can be lost, and only these seconds with them.

s3://BUCKET/FOLDER/ is a directory too; the variables AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL say who asks, and where.

With --data it is the state of a stopped node, with all of its log: the way back when most nodes have lost their disks.`,
		Example: "  fanfold backup /backups/ --follow --keep 48 --key-file /etc/fanfold/backup.key",
		Args:    arguments(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			to, name, err := a.openVault(args[0], f.keyFile, f.files)
			if err != nil {
				return err
			}
			for _, flag := range []string{"keep", "follow", "files"} {
				if name != "" && cmd.Flags().Changed(flag) {
					return exit.Usagef("--%s is for a directory, and %s is none: end it with a slash", flag, args[0])
				}
			}
			switch {
			case f.follow && f.disk != "":
				return exit.Usagef("--follow needs a cluster that answers: leave out --data")
			case f.follow && f.keep == 0:
				return exit.Usagef("--follow takes a new backup every %v: say by --keep how many stay", f.every)
			case !f.follow && cmd.Flags().Changed("every"):
				return exit.Usagef("--every is for --follow")
			}
			if _, err := os.Stat(f.files); err != nil && f.files != "" && !strings.Contains(f.files, "://") {
				return exit.Usagef("--files is the folder that workers have in %s: %v", data.AddressVariable, err)
			}
			return a.takeBackup(cmd.Context(), to, name, f)
		},
	}
	cmd.AddCommand(a.backupVerify())
	flags := cmd.Flags()
	flags.StringVar(&f.keyFile, "key-file", "", "encrypt by the content of this file")
	flags.StringVar(&f.disk, "data", "", "data directory of a stopped node, in place of a cluster that answers")
	flags.StringVar(&f.files, "files", "", "the store of the workers (FANFOLD_DATA): copy the files of jobs in it, too")
	flags.BoolVar(&f.follow, "follow", false, "go on until interrupted, and add what changes")
	typed.LastingVar(flags, &f.every, "every", time.Hour, "a backup takes its time", "with --follow: how often the whole state is written anew")
	typed.CountVar(flags, &f.keep, "keep", 0, "leave it out to keep all", "how many backups stay in the directory")
	return cmd
}

func (a *app) takeBackup(ctx context.Context, to *vault.Vault, name string, f backupFlags) (err error) {
	if name == "" {
		name = vault.Dated()
	}
	var from string
	var size int64
	if f.disk != "" {
		if from, size, err = a.backupOfDisk(ctx, f.disk, to, name); err == nil {
			err = to.CopyFiles(ctx)
		}
	} else {
		nodes := &vault.Nodes{}
		if nodes.Client, err = a.client(); err != nil {
			return err
		}
		nodes.Given = remote.Addresses(a.address)
		if f.follow {
			return (&vault.Follower{Vault: to, From: nodes, Every: f.every, Keep: f.keep}).Run(ctx)
		}
		var h backup.Header
		h, size, err = to.Take(ctx, nodes, name)
		from = "by node " + h.Node
	}
	if err != nil {
		return err
	}
	to.Note("%s: %s, %s; `fanfold backup verify` reads it whole", to.Path(name), output.Bytes(size), from)
	if f.keep > 0 {
		return to.RemoveOld(ctx, f.keep)
	}
	return nil
}

// openVault opens where backups are, with their key and the store of jobs' files, if these are named.
func (a *app) openVault(address, keyFile, files string) (v *vault.Vault, name string, err error) {
	secret, err := readSecret(keyFile)
	if err != nil {
		return nil, "", err
	}
	if v, name, err = vault.Open(address); err != nil {
		return nil, "", err
	}
	v.Key, v.Note = backup.NewKey(secret), log.New(a.err, "", 0).Printf
	if files != "" {
		v.Files, err = data.Open(files)
	}
	return v, name, exit.With(exit.Usage, "", err)
}

func (a *app) backupOfDisk(ctx context.Context, data string, to *vault.Vault, name string) (from string, size int64, err error) {
	scratch, err := os.MkdirTemp(to.Dir, ".backup-*") // where there is room, unless it is a bucket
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
		return "", 0, exit.With(exit.Conflict, "stop that node for good, or leave out --data: a cluster that answers is copied while it works", err)
	}
	return fmt.Sprintf("of the disk %s, up to entry %d of term %d: take the disk where these are highest; what only lost disks had is not in it", data, w.Index, w.Term), size, nodeError(err)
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
		return nil, exit.Usagef("--key-file %s: a key has %d to %d bytes, this one has %d", path, secretMin, secretMax, n)
	}
	return content, nil
}
