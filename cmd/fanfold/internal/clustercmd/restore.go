package clustercmd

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
	"github.com/fanfold/fanfold/cmd/fanfold/internal/backupstore"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

func restoreCmd(a *cli.App) *cobra.Command {
	var from restorePoint
	var logStore string
	var peers []string
	var f cluster.Restore
	cmd := &cobra.Command{
		Use:   "restore FILE|DIR --data DIR (--id ID | --hosts HOST,... | --peers ID=RAFT/API,...)",
		Short: "Restore a backup as a new cluster",
		Long: `Given a directory, restores the newest backup and the changes recorded after it, up to --until
if set. Given a file, restores only that backup.

With --id, creates the data directory of a single-node cluster that other nodes can join; for
nodes with --hosts, the ID is the name of the host that gets the directory. With
--hosts or --peers, creates one directory per node under --data: copy each to its machine and start
the nodes as usual. Restore once, not on each machine: every run creates a different cluster.

If a restore is interrupted, repeat it. No node starts from the directory until it has finished.

The result is a new cluster that knows nothing of what happened after the backup: jobs that
finished since then run again, and jobs submitted since then are lost. Stop the remaining nodes
of the old cluster first, or both clusters will run the same jobs.

The new cluster starts paused: it serves reads and administration, but accepts and runs no jobs,
sends no webhooks and deletes nothing until "fanfold cluster resume".`,
		Example: cli.Examples(
			"fanfold restore /backups/ --secret-file /etc/fanfold/secret --id a --data /var/lib/fanfold",
			"fanfold restore /backups/ --data restored --peers $PEERS",
			"fanfold restore /backups/ --data /var/lib/fanfold --id n1 --until=-10m",
		),
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := cli.Required(cmd, "data"); err != nil {
				return err
			}
			if f.Peers, err = restoredPeers(f.NodeID, a.Target.Hosts, peers); err != nil {
				return err
			}
			f.HasSecret = a.Target.SecretFile != "" || len(a.Target.Hosts) > 0
			if f.OpenLogs, err = cluster.LogsIn(logStore); err != nil {
				return exit.Usagef("invalid --log-store %q: use wal or bolt", logStore)
			}
			if f.Logger, err = cli.NewLogger(a.Err, "warn"); err != nil {
				return err
			}
			// Scripts restore if there is a backup, and otherwise start a new cluster.
			if !backupstore.MayHaveBackup(cmd.Context(), args[0]) {
				a.Note("warning: there is nothing to restore, and a node that starts on an empty directory " +
					"creates a new cluster without jobs or tokens")
			} else if err := f.MarkUnfinished(); err != nil {
				return cli.NodeError(err)
			}
			var done cluster.Restored
			var version uint32
			var missingFiles error
			v, err := readBackup(cmd.Context(), a, args[0], from,
				func(v *backupstore.Repository, _ backup.Header, snapshot io.Reader, advance advanceFunc) (err error) {
					f.Advance = func(m *fsm.Machine) (time.Time, error) {
						reached, err := advance(m)
						if err != nil {
							return reached, err
						}
						version = m.Version()
						// Here, an interruption still leaves the restore unfinished.
						missingFiles = restoreFiles(cmd.Context(), v, m.ClusterID())
						return reached, cmd.Context().Err()
					}
					done, err = f.Run(snapshot)
					return err
				})
			if err != nil {
				return err
			}
			v.Note("restored to %s as new cluster %s, from the state of cluster %s at %s", f.DataDir, done.Cluster,
				done.Before, done.At.Format(time.RFC3339))
			v.Note("%s", restoredAccess(done.Pending.GetTokens(), done.At, f.HasSecret))
			a.Note("the cluster starts paused: it accepts and runs no jobs, sends no webhooks and deletes nothing")
			notePending(a, done.Pending)
			for _, step := range stepsAfterRestore(f, peers) {
				v.Note("next: %s", step)
			}
			if version < engine.MinVersion {
				v.Note("next: run `fanfold cluster upgrade finish`: the backup is of cluster version %d, and this "+
					"release runs no jobs below version %d; see docs/upgrade-older.md", version, engine.MinVersion)
			}
			v.Note("next: %s", resumeStep(f))
			v.Note("next: give scheduled and continuous backups a new file name or destination")
			return missingFiles
		},
	}
	from.addFlags(cmd)
	flags := cmd.Flags()
	flags.StringVar(&from.files, "files", "", "also restore missing job files to this worker data store (FANFOLD_DATA)")
	flags.StringVar(&f.NodeID, "id", "", "node ID, for a single-node cluster")
	flags.StringSliceVar(&peers, "peers", nil, "all nodes of the new cluster, as ID=RAFT/API")
	flags.StringVar(&f.DataDir, "data", "",
		"target directory, which must be empty, absent or an unfinished restore (required)")
	flags.StringVar(&logStore, "log-store", "wal", "Raft log store: wal or bolt")
	return cmd
}

// restoredPeers returns the nodes of the restored cluster, or none if it has only the node id.
func restoredPeers(id string, hosts, peers []string) ([]cluster.Peer, error) {
	several := len(hosts) > 0 || len(peers) > 0
	switch {
	case len(hosts) > 0 && len(peers) > 0:
		return nil, exit.Usagef("--hosts excludes --peers")
	case id != "" && len(hosts) > 0:
		return nil, exit.Usagef("give either --id to restore on this host, which the others then join, " +
			"or --hosts to create a directory for each host")
	case several == (id != ""):
		return nil, exit.Usagef("give either --id for a single node, or --peers for several")
	case len(hosts) > 0:
		return cli.ParseHosts(hosts)
	}
	return cli.ParsePeers(peers)
}

// stepsAfterRestore says how to start the restored nodes. peers is the value of --peers.
func stepsAfterRestore(f cluster.Restore, peers []string) (steps []string) {
	const start = "start `fanfold server` with --hosts and --secret-file on every host"
	switch {
	case f.HasSecret && len(f.Peers) == 0:
		return []string{start + "; the others need empty data directories, and join " + f.NodeID +
			". If that is not this host's name in --hosts, restore again with that name as --id"}
	case f.HasSecret && len(peers) == 0:
		return []string{"copy each directory in " + f.DataDir + " to its host as the data directory, and " + start}
	case len(f.Peers) == 0:
		return []string{fmt.Sprintf("fanfold server --id %s --data %s ...; once it is up, join other nodes with "+
			"empty data directories", f.NodeID, f.DataDir)}
	}
	for _, p := range f.Peers {
		step := fmt.Sprintf("fanfold server --id %s --data %s --raft %s --api %s --peers %s",
			p.ID, filepath.Join(f.DataDir, p.ID), p.RaftAddress, p.APIAddress, strings.Join(peers, ","))
		if f.HasSecret {
			step += " --secret-file FILE"
		}
		steps = append(steps, step)
	}
	return steps
}

// resumeStep says how to resume the restored cluster.
func resumeStep(f cluster.Restore) string {
	if len(f.Peers) > 0 {
		return engine.ResumeAdvice("--address", f.Peers[0].APIAddress)
	}
	return engine.ResumeAdvice("--data", f.DataDir) + "; once the node runs, give its address instead of --data"
}

// maxNamedTokens limits the token names in the output of a restore.
const maxNamedTokens = 20

// restoredAccess says who can use a restored cluster. The backup cannot know which tokens were
// created or revoked after it, so the operator has to check.
func restoredAccess(all []string, at time.Time, hasSecret bool) string {
	if len(all) == 0 && hasSecret {
		return "the restored cluster has no tokens: nodes with --secret-file admit only commands with the secret, " +
			"until you run `fanfold token create`"
	}
	if len(all) == 0 {
		return "the restored cluster has no tokens, so it requires none: if the old cluster got its first token after " +
			at.Format(time.RFC3339) + ", run `fanfold token create` before you expose this one"
	}
	return restoredTokens(all, at)
}

func restoredTokens(all []string, at time.Time) string {
	var names []string
	for _, name := range all[:min(len(all), maxNamedTokens)] {
		names = append(names, output.OneLine(name))
	}
	if more := len(all) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return fmt.Sprintf("warning: tokens that were revoked after %s are valid again, and those created since are not: "+
		"check `fanfold token list`, and repeat each `fanfold token revoke`; the restored tokens are %s",
		at.Format(time.RFC3339), strings.Join(names, ", "))
}

func restoreFiles(ctx context.Context, v *backupstore.Repository, cluster string) error {
	if v.Files == nil {
		if n, _ := v.CountFiles(ctx); n > 0 { // only a hint, so a failure to list is ignored
			v.Note("%d job files were not restored: set --files to their data store", n)
		}
		return nil
	}
	n, err := v.RestoreFiles(ctx, cluster)
	v.Note("%d job files restored", n)
	return exit.With(exit.Failure, "the cluster can be started, but jobs that need a missing file will fail", err)
}

// restorePoint holds the flags that select a backup and a point in time.
type restorePoint struct {
	keyFile, files, until, cluster string
}

func (p *restorePoint) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.keyFile, "key-file", "", "file with the key that the backup was encrypted with")
	userinput.NonEmptyVar(cmd.Flags(), &p.cluster, "cluster", "",
		"ID of the cluster to use, if the directory has backups of several")
	cmd.Flags().StringVar(&p.until, "until", "",
		"use the state at this point in time, such as 2026-12-24T18:00:00Z or -10m")
}

// advanceFunc is the type of cluster.Restore.Advance. It applies recorded changes to a restored
// state, and returns the time reached.
type advanceFunc = func(*fsm.Machine) (time.Time, error)

// readBackup opens the selected backup. It calls use with the snapshot, and with a function that
// advances the restored state to the requested time.
func readBackup(
	ctx context.Context, a *cli.App, address string, p restorePoint,
	use func(*backupstore.Repository, backup.Header, io.Reader, advanceFunc) error,
) (*backupstore.Repository, error) {
	v, name, err := openBackups(a, address, p.keyFile, p.files)
	if err != nil {
		return nil, err
	}
	var until time.Time
	notFound := "no backup found"
	if p.until != "" {
		if until, err = userinput.ParseTime(p.until, time.Now(), time.Local); err != nil {
			return nil, exit.Usagef("--until: %v", err)
		}
		notFound += " from before " + until.Format(time.RFC3339)
	}
	if p.cluster != "" {
		notFound += " of cluster " + p.cluster
	}
	named := name != ""
	// A cluster adopts a secret from such a file. One that is only found in a directory may be planted.
	if named && v.Key.ID() != "" && v.IsPlain(ctx, name) {
		v.Note("warning: %s is not encrypted, so the secret cannot show that it is genuine", address)
		v.SetKey(nil)
	}
	if !named {
		selection := backupstore.Selection{Cluster: p.cluster, Until: until}
		if name, err = v.Choose(ctx, selection); err != nil {
			return nil, backupError(err)
		} else if name == "" {
			return nil, exit.Usagef("%s: %s", address, notFound)
		}
		v.Note("reading %s and the changes after it", v.Path(name))
	}
	return v, backupError(v.Read(ctx, name, backup.State, func(h backup.Header, snapshot io.Reader) error {
		if (!until.IsZero() && h.Taken.After(until)) || (named && p.cluster != "" && h.Cluster != p.cluster) {
			return exit.Usagef("%s: %s", address, notFound)
		}
		if named && h.Cluster == "" {
			v.Note("warning: this is a stopped node's disk, and other disks or your regular backups may have more: " +
				"see docs/backup.md#recovering-from-the-loss-of-a-majority")
		}
		return use(v, h, snapshot, func(m *fsm.Machine) (reached time.Time, err error) {
			reached = h.Taken
			if !named || !until.IsZero() {
				reached, err = v.Replay(ctx, m, h, until)
			}
			if err != nil {
				return reached, err
			}
			return stateTime(m, h, reached), nil
		})
	}))
}

// stateTime returns the time until which a restored state is known to be complete. A running node
// was up to date when its backup was taken, so that time counts. A stopped node, whose backup names
// no cluster in its header, may have missed everything since its last entry.
func stateTime(m *fsm.Machine, h backup.Header, reached time.Time) time.Time {
	v := m.View()
	defer v.Close()
	if h.Cluster != "" || v.WallMS() == 0 {
		return reached
	}
	return time.UnixMilli(v.WallMS()).UTC()
}

// backupError chooses the exit code of a backup that cannot be read.
func backupError(err error) error {
	code, _ := exit.Of(err)
	switch {
	case code != exit.Failure:
		return err
	case errors.Is(err, backup.ErrPlain):
		return exit.With(exit.Usage, "if you trust that backup, name its file instead of the directory, and "+
			untilAdvice(), err)
	case errors.Is(err, backup.ErrKey):
		return exit.With(exit.Usage, "set --key-file to the key that the backup was encrypted with, "+
			"or --secret-file to its cluster's secret", err)
	case errors.Is(err, fsm.ErrSnapshot):
		return backupError(backup.ErrDamaged) // the text of ErrSnapshot is meant for a node that received the snapshot
	case errors.Is(err, backup.ErrDamaged):
		return exit.With(exit.Corruption, "choose an older backup, and "+untilAdvice(), err)
	}
	return cli.NodeError(err)
}

// untilAdvice ends any advice to name a file, because a file alone is restored without the changes.
func untilAdvice() string {
	now := time.Now().UTC().Format(time.RFC3339)
	return "add --until " + now + " to also apply the changes after it; if you have already set --until, keep yours"
}
