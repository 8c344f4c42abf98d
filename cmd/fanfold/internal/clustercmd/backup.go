package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/backupstore"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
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
	allowIncomplete      bool
	every                time.Duration
}

func backupCmd(a *cli.App) *cobra.Command {
	var f backupFlags
	cmd := &cobra.Command{
		Use:   "backup FILE|DIR",
		Short: "Back up a running cluster to a file, a directory or S3",
		Long: `Writes a consistent snapshot of the cluster's state. The file appears atomically, and replaces
only an earlier backup of the same cluster; otherwise the command fails with exit code 6. In a
directory, backups are named by time, and --keep deletes the oldest. --secret-file encrypts the
backup with the cluster's secret. --key-file encrypts it with that file's contents instead: a
passphrase or random bytes.

With --follow, the command keeps running and appends changes every two seconds, so losing every
disk in the cluster loses only those seconds.

s3://BUCKET/PREFIX/ works as a directory. Credentials come from the standard AWS chain (environment,
profile or role), and AWS_ENDPOINT_URL selects a compatible server.

With --data, the backup is taken from a stopped node's data directory, including its whole log.
Use this to recover when a majority of the nodes have lost their disks, or a single node's
directory is damaged. If a part of the data is lost, the command fails with exit code 75, unless
--allow-incomplete asks for what is left.`,
		Example: cli.Examples(
			"fanfold backup fanfold.backup",
			"fanfold backup /backups/ --follow --keep 48 --hosts a,b,c --secret-file /etc/fanfold/secret",
		),
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			to, name, err := openBackups(a, args[0], f.keyFile, f.files)
			if err != nil {
				return err
			}
			for _, flag := range []string{"keep", "follow", "files"} {
				if name != "" && cmd.Flags().Changed(flag) {
					return exit.Usagef("--%s requires a directory, but %s is not one: check that its volume is "+
						"mounted; to create it, end the path with a slash", flag, args[0])
				}
			}
			switch {
			case f.follow && f.disk != "":
				return exit.Usagef("--follow requires a running cluster and cannot be used with --data")
			case f.allowIncomplete && (f.disk == "" || name == ""):
				// In a directory, it would be restored in place of better backups, and displace
				// them.
				return exit.Usagef("--allow-incomplete requires --data, and a file as the destination")
			case f.follow && f.keep == 0:
				return exit.Usagef("--follow takes a full backup every %v: set --keep to limit how many are retained",
					f.every)
			case !f.follow && cmd.Flags().Changed("every"):
				return exit.Usagef("--every requires --follow")
			}
			if _, err := os.Stat(f.files); err != nil && f.files != "" && !strings.Contains(f.files, "://") {
				return exit.Usagef("--files must be the store that workers have in %s: %v", data.AddressVariable, err)
			}
			if err := checkKeyOfContext(a, to, f); err != nil {
				return err
			}
			err = takeBackup(cmd.Context(), a, to, name, f)
			if code, _ := exit.Of(err); code == exit.Failure && to.Dir == "" && errors.Is(err, os.ErrPermission) {
				return exit.With(exit.Denied, "", err)
			}
			return err
		},
	}
	cmd.AddCommand(backupVerifyCmd(a))
	flags := cmd.Flags()
	flags.StringVar(&f.keyFile, "key-file", "", "encrypt the backup with the key in this file")
	flags.StringVar(&f.disk, "data", "", "back up this data directory of a stopped node instead of a running cluster")
	flags.BoolVar(&f.allowIncomplete, "allow-incomplete", false,
		"with --data, back up what is intact even if later writes are lost")
	flags.StringVar(&f.files, "files", "", "also back up job files from this worker data store (FANFOLD_DATA)")
	flags.BoolVar(&f.follow, "follow", false, "keep running, and back up changes continuously")
	userinput.PositiveDurationVar(flags, &f.every, "every", time.Hour, "omit the flag for the default of 1h",
		"interval between full backups, with --follow")
	userinput.CountVar(flags, &f.keep, "keep", 0, "omit the flag to keep all backups",
		"number of backups to retain in the directory")
	return cmd
}

// checkKeyOfContext rejects an unencrypted backup through a context with a secret. That secret admits the
// command, so its user would expect encryption, but a key must be a deliberate choice: it has to be kept.
func checkKeyOfContext(a *cli.App, to *backupstore.Repository, f backupFlags) error {
	const advice = "because a context supplies no key: add --secret-file %q"
	if to.Key != nil {
		return nil
	}
	_, _ = a.Client() // it finds the context; a backup that needs the client reports its error
	switch path := a.Target.ContextSecret; {
	case path == "":
	case f.disk != "": // the directory may be another cluster's
		a.Note("warning: the backup is not encrypted, "+advice, path)
	default:
		return exit.Usagef("the backup would not be encrypted, "+advice, path)
	}
	return nil
}

func takeBackup(ctx context.Context, a *cli.App, to *backupstore.Repository, name string, f backupFlags) (err error) {
	if name == "" {
		if err := to.MakeDir(); err != nil {
			return err
		}
	}
	if err := checkBackupTarget(to, name); err != nil {
		return err
	}
	var from string
	var written backupstore.Backup
	if f.disk != "" {
		written, from, err = backupOfDisk(ctx, a, to, name, f)
		if err == nil {
			err = to.CopyFiles(ctx)
		}
	} else {
		nodes := &backupstore.Nodes{Note: to.Note, SkipBlocked: f.follow}
		if nodes.Client, err = a.Client(); err != nil {
			return err
		}
		if f.follow {
			return followCluster(ctx, a, to, nodes, f)
		}
		written, err = to.Take(ctx, nodes, name)
		from = "from node " + written.Node
	}
	if f.keep > 0 {
		to.NoteIfFull(err)
	}
	if err != nil {
		return err
	}
	to.Note("%s: %s, %s; check it with `fanfold backup verify`",
		to.Path(written.Name), output.Bytes(written.Bytes), from)
	if name == "" {
		to.WarnIfMixed(ctx)
	}
	if f.keep > 0 {
		return to.RemoveOld(ctx, written, f.keep)
	}
	return nil
}

// openBackups opens the backup repository at address, with the optional key file and data store.
// name is empty if address is a directory.
func openBackups(a *cli.App, address, keyFile, files string) (v *backupstore.Repository, name string, err error) {
	if keyFile != "" && isSecretFile(keyFile) {
		a.Note("warning: --key-file takes the whole of %s as a passphrase, which stops working when that file "+
			"changes: use --secret-file", keyFile)
	}
	key, err := backupKey(keyFile, a.Target.SecretFile)
	if err != nil {
		return nil, "", err
	}
	if v, name, err = backupstore.Open(address); err != nil {
		return nil, "", err
	}
	v.Key = key
	v.Note = log.New(a.Err, "", 0).Printf
	if files != "" {
		v.Files, err = backupstore.OpenStore(files)
	}
	return v, name, exit.With(exit.Usage, "", err)
}

func backupOfDisk(
	ctx context.Context, a *cli.App, to *backupstore.Repository, name string, f backupFlags,
) (written backupstore.Backup, from string, err error) {
	// Create the scratch directory next to the backup, where there is room. For a bucket, to.Dir is
	// "", which selects the temporary directory.
	scratch, err := os.MkdirTemp(to.Dir, ".backup-*")
	if err != nil {
		return written, "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	logger, err := cli.NewLogger(a.Err, "warn")
	if err != nil {
		return written, "", err
	}
	var w fsm.SnapshotMeta
	written, err = to.WriteBackup(ctx, name, backup.Header{Node: f.disk, Taken: time.Now().UTC()},
		func(file io.Writer) (err error) {
			w, err = cluster.SnapshotOfDisk(ctx, f.disk, scratch, logger, file)
			if f.allowIncomplete && errors.Is(err, cluster.ErrIncomplete) {
				to.Note("warning: %v", err)
				return nil
			}
			return err
		})
	if errors.Is(err, cluster.ErrIncomplete) {
		return written, "", exit.With(exit.Corruption, "unless another disk or a backup has more, add "+
			"--allow-incomplete to save the state up to that entry; later writes are lost", err)
	}
	if errors.Is(err, cluster.ErrInUse) {
		return written, "", exit.With(exit.Conflict,
			"stop that node permanently, or omit --data to back up the running cluster", err)
	}
	from = fmt.Sprintf("from disk %s, up to entry %d of term %d: other disks and the regular backups may have more "+
		"(see docs/backup.md#recovering-from-the-loss-of-a-majority)", f.disk, w.Index, w.Term)
	return written, from, cli.NodeError(err)
}

// backupKey returns the key of a key file, or else that of the cluster's secret, or nil.
func backupKey(keyFile, secretFile string) (*backup.Key, error) {
	if keyFile != "" || secretFile == "" {
		content, err := readKeyFile(keyFile)
		return backup.NewKey(content), err
	}
	file, err := secret.Read(secretFile)
	if err == nil {
		err = file.CheckPrivate(secretFile)
	}
	if err != nil {
		return nil, exit.With(exit.Usage, "", err)
	}
	return file.BackupKey(), nil
}

const minKeyBytes, maxKeyBytes = 8, 64 << 10

func readKeyFile(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, exit.With(exit.Usage, "", err)
	}
	if n := len(strings.TrimSpace(string(content))); n < minKeyBytes || n > maxKeyBytes {
		return nil, exit.Usagef("--key-file %s: the key must be %d to %d bytes long, but is %d", path,
			minKeyBytes, maxKeyBytes, n)
	}
	return content, nil
}

// verifyResult is the output of `fanfold backup verify`.
type verifyResult struct {
	Cluster string    `json:"cluster"`
	Node    string    `json:"node"`
	Taken   time.Time `json:"taken"`
	Reaches time.Time `json:"reaches"` // the time of the state, after the recorded changes
	Until   uint64    `json:"until"`
	Hash    string    `json:"hash"`
	Files   int       `json:"files"`
}

func backupVerifyCmd(a *cli.App) *cobra.Command {
	var from restorePoint
	var scratch string
	cmd := &cobra.Command{
		Use:     "verify FILE|DIR",
		Short:   "Verify a backup by restoring it to a temporary directory",
		Example: cli.Examples("fanfold backup verify /backups/ --secret-file /etc/fanfold/secret"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := os.MkdirTemp(scratch, "fanfold-verify-*")
			if err != nil {
				return err
			}
			defer os.RemoveAll(dir)
			logger, err := cli.NewLogger(a.Err, "warn")
			if err != nil {
				return err
			}
			var row verifyResult
			v, err := readBackup(cmd.Context(), a, args[0], from,
				func(_ *backupstore.Repository, h backup.Header, snapshot io.Reader, advance advanceFunc) error {
					machine, _, err := fsm.Restore(vfs.Default, filepath.Join(dir, "state"), snapshot,
						fsm.Options{Logger: logger})
					if err != nil {
						return err
					}
					row = verifyResult{Cluster: machine.ClusterID(), Node: h.Node, Taken: h.Taken}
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
			return a.Printer().Value(row, func(rows *output.Rows) {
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
	from.addFlags(cmd)
	cmd.Flags().StringVar(&scratch, "scratch", "",
		"directory with enough space for the restored state (default: the temporary directory)")
	return cmd
}
