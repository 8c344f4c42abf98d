package main

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/glance"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// Finding is the result of one check of `fanfold doctor`.
type finding struct {
	About  string `json:"about"`
	Result string `json:"result"` // Pass, Warn or Fail
	Says   string `json:"says"`
	Next   string `json:"next,omitempty"` // suggested action
}

// The results of a check.
const (
	fine     = "ok"
	doubtful = "warn"
	bad      = "bad"
)

const (
	doctorPatience = 5 * time.Second
	syncSlow       = 20 * time.Millisecond // the p95 fsync latency that causes a warning
	syncTries      = 40
	filesFew       = 8192
	expiresSoon    = 30 * 24 * time.Hour
	diskLittle     = 10
)

func (a *app) doctor() *cobra.Command {
	var data string
	cmd := &cobra.Command{
		Use: "doctor [--data DIR]", Short: "Diagnose problems with the cluster and this machine", Args: arguments(cobra.NoArgs),
		Long: `Checks the cluster from this machine: name resolution, ports, certificates, clock skew, versions
and replication lag. Also checks this machine's fsync latency, free disk space and open file limit;
--data selects the disk. Changes nothing. Exits with 1 if a check fails.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all := append(a.examineCluster(cmd.Context()), examineMachine(data)...)
			err := a.printer().Value(all, func(rows *output.Rows) {
				rows.Add("", "CHECK", "RESULT", "NEXT")
				for _, f := range all {
					rows.Add(f.Result, f.About, f.Says, output.Dash(f.Next))
				}
			})
			if failed := slices.ContainsFunc(all, func(f finding) bool { return f.Result == bad }); err == nil && failed {
				return exit.With(exit.Failure, "", errors.New("one or more checks failed"))
			}
			return err
		},
	}
	cmd.Flags().StringVar(&data, "data", "", "data directory of a node on this machine (default: the temporary directory)")
	return cmd
}

func examineFolder(dir string) finding {
	folder, err := certs.Open(dir)
	if err != nil {
		return finding{"certificates", bad, err.Error(), "create certificates with fanfold tls add"}
	}
	own := folder.Current().Cert
	if own == nil {
		return finding{"certificates", doubtful, dir + " has a CA but no client certificate: only nodes started with --any-client will accept connections", "create one with fanfold tls add"}
	}
	return examineCertificate("certificates", own.Leaf)
}

func examineCertificate(about string, cert *x509.Certificate) finding {
	f := finding{about, fine, fmt.Sprintf("%s, valid until %s", certs.Of(cert), cert.NotAfter.Format(time.DateOnly)), ""}
	left := time.Until(cert.NotAfter)
	if left < expiresSoon {
		f.Result, f.Next = doubtful, "renew the certificates with fanfold tls renew"
	}
	if left < 0 {
		f.Result = bad
	}
	return f
}

// checkNodeCertificate checks the certificate that the node at address presents.
func examineCertificateOf(ctx context.Context, dir, address string) finding {
	about := "certificate of " + address
	ctx, cancel := context.WithTimeout(ctx, doctorPatience)
	defer cancel()
	folder, err := certs.Open(dir)
	if err != nil {
		return finding{about, bad, err.Error(), ""}
	}
	address = strings.TrimSuffix(strings.TrimPrefix(address, "https://"), "/")
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return finding{about, bad, err.Error(), ""}
	}
	secured, err := folder.Dialed(ctx, conn, address, certs.HTTP1)
	if err != nil {
		return finding{about, bad, err.Error(), ""}
	}
	defer secured.Close()
	return examineCertificate(about, secured.ConnectionState().PeerCertificates[0])
}

// checkStatus checks the leader, members and versions. It skips the members in foreign, which
// belong to another cluster.
func examineStatus(s *apiv1.ClusterStatusResponse, foreign []string) (all []finding) {
	all = examineIntake(s)
	if s.GetLeaderId() == "" {
		all = append(all, finding{"leader", bad, "no leader", "a majority of the nodes must be running and connected: check the members below"})
	} else {
		all = append(all, finding{"leader", fine, fmt.Sprintf("%s, term %d", s.GetLeaderId(), s.GetTerm()), ""})
	}
	for _, n := range s.GetNodes() {
		about := "member " + n.GetId()
		switch {
		case slices.Contains(foreign, n.GetId()):
			continue
		case n.GetId() != s.GetNodeId() && !n.GetReachable():
			all = append(all, finding{about, bad, "is unreachable from " + s.GetNodeId(), "start the node, or check its --api and --raft ports; replace it only if its disk is lost"})
			continue
		case n.GetBehind() > glance.BehindMax:
			all = append(all, finding{about, doubtful, fmt.Sprintf("%d log entries behind", n.GetBehind()), "it will catch up unless its disk is too slow: run fanfold doctor --data DIR on its machine"})
		}
		if ahead := n.GetClockAheadMs(); ahead > clockTolerance || ahead < -clockTolerance {
			all = append(all, finding{about, doubtful, "its clock is " + aheadOrBehind(ahead), "synchronize the clock with NTP"})
		}
	}
	if line := upgradeLine(s); line != "" {
		all = append(all, finding{"versions", doubtful, line, "see docs/upgrade.md"})
	} else {
		all = append(all, finding{"versions", fine, fmt.Sprintf("the cluster and all its binaries are at version %d", max(1, s.GetClusterVersion())), ""})
	}
	return all
}

func examineMachine(data string) []finding {
	dir := cmp.Or(data, os.TempDir())
	all := []finding{examineDisk(dir)}
	if disk, err := vfs.Default.GetDiskUsage(dir); err == nil && disk.TotalBytes > 0 {
		f := finding{"disk space in " + dir, fine, output.Bytes(int64(disk.AvailBytes)) + " of " + output.Bytes(int64(disk.TotalBytes)) + " free", ""}
		if disk.AvailBytes*100/disk.TotalBytes < diskLittle {
			f.Result, f.Next = doubtful, "free up disk space: a node exits when it cannot write its log"
		}
		all = append(all, f)
	}
	if files, known := openFilesLimit(); known {
		f := finding{"open files", fine, fmt.Sprintf("limit is %d per process", files), ""}
		if files < filesFew {
			f.Result, f.Next = doubtful, fmt.Sprintf("raise the limit to at least %d: LimitNOFILE= in systemd, or ulimit -n", filesFew)
		}
		all = append(all, f)
	}
	return all
}

// checkFsync measures the latency of small synchronous appends, like those of the Raft log.
func examineDisk(dir string) finding {
	about := "fsync in " + dir
	took, err := syncTimes(dir)
	if err != nil {
		return finding{about, bad, err.Error(), "set --data to a node's data directory"}
	}
	slices.Sort(took)
	median, p95 := took[len(took)/2], took[len(took)*95/100]
	f := finding{about, fine, fmt.Sprintf("median %v, p95 %v", median.Round(10*time.Microsecond), p95.Round(10*time.Microsecond)), ""}
	if p95 > syncSlow {
		f.Result, f.Next = doubtful, "every write waits for an fsync: use a faster or dedicated disk"
	}
	return f
}

func syncTimes(dir string) (took []time.Duration, err error) {
	f, err := os.CreateTemp(dir, "fanfold-doctor-*")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(filepath.Clean(f.Name()))) }()
	block := make([]byte, 4096)
	for range syncTries {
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
