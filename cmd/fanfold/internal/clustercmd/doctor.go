package clustercmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/proctuning"
)

// Finding is the result of one check of `fanfold doctor`.
type Finding struct {
	About  string `json:"about"`
	Result string `json:"result"` // Pass, Warn or Fail
	Says   string `json:"says"`
	Next   string `json:"next,omitempty"` // suggested action
}

// The results of a check.
const (
	Pass = statusview.Pass
	Warn = statusview.Warn
	Fail = statusview.Fail
)

const (
	checkTimeout   = 5 * time.Second
	slowFsync      = 20 * time.Millisecond // the p95 fsync latency that causes a warning
	fsyncSamples   = 40
	minOpenFiles   = 8192
	expiryWarning  = 30 * 24 * time.Hour
	minFreePercent = 10
)

func doctorCmd(a *cli.App) *cobra.Command {
	var data string
	cmd := &cobra.Command{
		Use:     "doctor [--data DIR]",
		Short:   "Diagnose problems with the cluster and this machine",
		Example: cli.Examples("fanfold doctor --data /var/lib/fanfold"),
		Args:    cli.Args(cobra.NoArgs),
		Long: `Checks the cluster from this machine: name resolution, ports, certificates, clock skew, versions
and replication lag. Lists the problems of queues, tasks and workers in every namespace, as the
dashboard's overview does. Also checks this machine's fsync latency, free disk space and open file
limit; --data selects the disk. Changes nothing. Exits with 1 if a check fails. Problems of queues,
tasks and workers are only warnings.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all := append(checkCluster(cmd.Context(), a, true), checkMachine(data)...)
			err := a.Printer().Value(all, func(rows *output.Rows) { doctorTable(rows, all) })
			if failed := slices.ContainsFunc(all, func(f Finding) bool { return f.Result == Fail }); err == nil && failed {
				return exit.With(exit.Failure, "", errors.New("one or more checks failed"))
			}
			return err
		},
	}
	cmd.Flags().StringVar(&data, "data", "", "data directory of a node on this machine (default: the temporary directory)")
	return cmd
}

// doctorTable prints the checks, and then the problems of the namespaces. The texts of those are
// long, so they would make the columns of the checks too wide.
func doctorTable(rows *output.Rows, all []Finding) {
	var problems []Finding
	rows.Add("", "CHECK", "RESULT", "NEXT")
	for _, f := range all {
		if slices.Contains([]string{"queues", "tasks", "workers", "isolation", "webhooks"}, f.About) {
			problems = append(problems, f)
		} else {
			rows.Add(f.Result, f.About, f.Says, output.Dash(f.Next))
		}
	}
	if len(problems) > 0 {
		rows.Add()
	}
	for _, f := range problems {
		rows.Add(f.Result, f.About, f.Says)
		rows.Add("", "", "next: "+f.Next)
	}
}

func checkMachine(data string) []Finding {
	dir := cmp.Or(data, os.TempDir())
	all := []Finding{checkFsync(dir)}
	if disk, err := vfs.Default.GetDiskUsage(dir); err == nil && disk.TotalBytes > 0 {
		f := Finding{"disk space in " + dir, Pass,
			output.Bytes(int64(disk.AvailBytes)) + " of " + output.Bytes(int64(disk.TotalBytes)) + " free", ""}
		if disk.AvailBytes*100/disk.TotalBytes < minFreePercent {
			f.Result, f.Next = Warn, "free up disk space: a node exits when it cannot write its log"
		}
		all = append(all, f)
	}
	if files, known := proctuning.OpenFilesLimit(); known {
		f := Finding{"open files", Pass, fmt.Sprintf("limit is %d per process", files), ""}
		if files < minOpenFiles {
			f.Result, f.Next = Warn, fmt.Sprintf("raise the limit to at least %d: LimitNOFILE= in systemd, or ulimit -n", minOpenFiles)
		}
		all = append(all, f)
	}
	return all
}

// checkFsync measures the latency of small synchronous appends, like those of the Raft log.
func checkFsync(dir string) Finding {
	about := "fsync in " + dir
	took, err := measureFsync(dir)
	if err != nil {
		return Finding{about, Fail, err.Error(), "set --data to a node's data directory"}
	}
	slices.Sort(took)
	median, p95 := took[len(took)/2], took[len(took)*95/100]
	f := Finding{about, Pass,
		fmt.Sprintf("median %v, p95 %v", median.Round(10*time.Microsecond), p95.Round(10*time.Microsecond)), ""}
	if p95 > slowFsync {
		f.Result, f.Next = Warn, "every write waits for an fsync: use a faster or dedicated disk"
	}
	return f
}

func measureFsync(dir string) (took []time.Duration, err error) {
	f, err := os.CreateTemp(dir, "fanfold-doctor-*")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(filepath.Clean(f.Name()))) }()
	block := make([]byte, 4096)
	for range fsyncSamples {
		begun := time.Now()
		if _, err := f.Write(block); err != nil {
			return nil, err
		}
		if err := f.Sync(); err != nil {
			return nil, err
		}
		took = append(took, time.Since(begun))
	}
	return took, nil
}
