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

	"connectrpc.com/connect"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/glance"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/remote"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// finding is what a look has found.
type finding struct {
	About  string `json:"about"`
	Result string `json:"result"` // ok, warn, bad
	Says   string `json:"says"`
	Next   string `json:"next,omitempty"` // what to do
}

const (
	fine, doubtful, bad = "ok", "warn", "bad"

	doctorPatience = 5 * time.Second
	syncSlow       = 20 * time.Millisecond // of a write that is on the disk when it returns
	syncTries      = 40
	filesFew       = 8192
	expiresSoon    = 30 * 24 * time.Hour
	diskLittle     = 10 // per cent
)

func (a *app) doctor() *cobra.Command {
	var data string
	cmd := &cobra.Command{
		Use: "doctor [--data DIR]", Short: "Look for what ails the cluster and this machine", Args: arguments(cobra.NoArgs),
		Long: `Looks at the nodes from here: names, ports, certificates, clocks, versions, who lags. And at this machine: how long a write to the disk takes, how much room there is, and its
limits; --data names the disk. Nothing is changed. It ends with 1 when something is bad.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all := append(a.examineCluster(cmd.Context()), examineMachine(data)...)
			err := a.printer().Value(all, func(rows *output.Rows) {
				rows.Add("", "ABOUT", "FOUND", "NEXT")
				for _, f := range all {
					rows.Add(f.Result, f.About, f.Says, output.Dash(f.Next))
				}
			})
			if ailing := slices.ContainsFunc(all, func(f finding) bool { return f.Result == bad }); err == nil && ailing {
				return exit.With(exit.Failure, "", errors.New("something is bad: see above"))
			}
			return err
		},
	}
	cmd.Flags().StringVar(&data, "data", "", "data directory of a node on this machine (default: the folder for temporary files)")
	return cmd
}

func (a *app) examineCluster(ctx context.Context) []finding {
	client, err := a.client()
	if err != nil {
		return []finding{{"address", bad, err.Error(), "--address or FANFOLD_ADDR says where the nodes are"}}
	}
	var all []finding
	if a.target.tls != "" {
		all = append(all, examineFolder(a.target.tls))
	}
	var newest *apiv1.ClusterStatusResponse
	given := remote.Addresses(a.address)
	for i, address := range a.withMembers(ctx, client, given) {
		status, found := examineNode(ctx, client, address)
		if i >= len(given) && found.Result == bad { // behind a proxy that is as it should be
			found.Result, found.Next = doubtful, "callers are sent to this address when its node leads: see its --api-advertise, and the way from here to there"
		}
		all = append(all, found)
		all = append(all, examineStateChecks(status)...)
		if a.target.tls != "" && status != nil {
			all = append(all, examineCertificateOf(ctx, a.target.tls, address))
		}
		if newest == nil || status.GetAppliedIndex() > newest.GetAppliedIndex() {
			newest = cmp.Or(status, newest)
		}
	}
	if newest == nil {
		return all
	}
	return append(all, examineStatus(newest)...)
}

// withMembers adds to the addresses that were given those of the other members that run.
func (a *app) withMembers(ctx context.Context, client *remote.Client, given []string) []string {
	all, known := slices.Clone(given), map[string]bool{}
	var members []*apiv1.Node
	for _, address := range given {
		status, _ := examineNode(ctx, client, address)
		known[status.GetNodeId()], members = true, append(members, status.GetNodes()...)
		if strings.HasPrefix(address, "https://") && a.target.tls == "" { // a proxy's TLS: past it the token would go in the clear
			return all
		}
	}
	for _, n := range members {
		if n.GetReachable() && !known[n.GetId()] && !slices.Contains(all, n.GetApiAddress()) {
			all = append(all, n.GetApiAddress())
		}
	}
	return all
}

func examineFolder(dir string) finding {
	folder, err := certs.Open(dir)
	if err != nil {
		return finding{"certificates", bad, err.Error(), "fanfold tls add makes them"}
	}
	own := folder.Current().Cert
	if own == nil {
		return finding{"certificates", doubtful, dir + " has a CA and no certificate: only nodes with --any-client answer", "fanfold tls add makes one"}
	}
	return examineCertificate("certificates", own.Leaf)
}

func examineCertificate(about string, cert *x509.Certificate) finding {
	f := finding{about, fine, fmt.Sprintf("%s, until %s", certs.Of(cert), cert.NotAfter.Format(time.DateOnly)), ""}
	left := time.Until(cert.NotAfter)
	if left < expiresSoon {
		f.Result, f.Next = doubtful, "fanfold tls renew makes new ones"
	}
	if left < 0 {
		f.Result = bad
	}
	return f
}

// examineCertificateOf looks at the one that a node shows.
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

// examineNode asks one node, and says which part of the way to it does not work.
func examineNode(ctx context.Context, client *remote.Client, address string) (*apiv1.ClusterStatusResponse, finding) {
	ctx, cancel := context.WithTimeout(ctx, doctorPatience)
	defer cancel()
	about := "node " + address
	asked := time.Now()
	answer, err := client.At(address).ClusterStatus(ctx, connect.NewRequest(&apiv1.ClusterStatusRequest{}))
	if err == nil {
		return answer.Msg, finding{about, fine, fmt.Sprintf("%s answers in %v", answer.Msg.GetNodeId(), time.Since(asked).Round(100*time.Microsecond)), ""}
	}
	if info := remote.Info(err); info != nil {
		return nil, finding{about, bad, info.GetMessage(), ""}
	}
	var name *net.DNSError
	next := "is the node running, and the port open between here and there?"
	if errors.As(err, &name) {
		next = "the name is not known on this machine"
	}
	return nil, finding{about, bad, err.Error(), next}
}

func examineStatus(s *apiv1.ClusterStatusResponse) (all []finding) {
	if s.GetLeaderId() == "" {
		all = append(all, finding{"leader", bad, "there is none", "more than half of the nodes have to run and reach each other: look at those below"})
	} else {
		all = append(all, finding{"leader", fine, fmt.Sprintf("%s, since term %d", s.GetLeaderId(), s.GetTerm()), ""})
	}
	for _, n := range s.GetNodes() {
		about := "member " + n.GetId()
		switch {
		case n.GetId() != s.GetNodeId() && !n.GetReachable():
			all = append(all, finding{about, bad, "does not answer " + s.GetNodeId(), "start it, look at the ports between them (--api and --raft), or fanfold cluster remove " + n.GetId()})
			continue
		case n.GetBehind() > glance.BehindMax:
			all = append(all, finding{about, doubtful, fmt.Sprintf("%d entries behind", n.GetBehind()), "it catches up, unless its disk is too slow: run this on its machine, with --data"})
		}
		if ahead := n.GetClockAheadMs(); ahead > clockTolerance || ahead < -clockTolerance {
			all = append(all, finding{about, doubtful, "its clock is " + aheadOrBehind(ahead), "set it, and let NTP keep it"})
		}
	}
	if line := upgradeLine(s); line != "" {
		all = append(all, finding{"versions", doubtful, line, "see docs/upgrade.md"})
	} else {
		all = append(all, finding{"versions", fine, fmt.Sprintf("the cluster is at version %d, as are its programs", max(1, s.GetClusterVersion())), ""})
	}
	return all
}

func examineMachine(data string) []finding {
	dir := cmp.Or(data, os.TempDir())
	all := []finding{examineDisk(dir)}
	if disk, err := vfs.Default.GetDiskUsage(dir); err == nil && disk.TotalBytes > 0 {
		f := finding{"room in " + dir, fine, output.Bytes(int64(disk.AvailBytes)) + " of " + output.Bytes(int64(disk.TotalBytes)) + " are free", ""}
		if disk.AvailBytes*100/disk.TotalBytes < diskLittle {
			f.Result, f.Next = doubtful, "make room: a node ends when it cannot write its log"
		}
		all = append(all, f)
	}
	if files, known := openFilesLimit(); known {
		f := finding{"open files", fine, fmt.Sprintf("a process may have %d", files), ""}
		if files < filesFew {
			f.Result, f.Next = doubtful, fmt.Sprintf("give nodes %d or more: LimitNOFILE= of systemd, ulimit -n", filesFew)
		}
		all = append(all, f)
	}
	return all
}

// examineDisk writes as the log does, and says how long the slowest of most writes took.
func examineDisk(dir string) finding {
	about := "writes to " + dir
	took, err := syncTimes(dir)
	if err != nil {
		return finding{about, bad, err.Error(), "--data names the directory of a node"}
	}
	slices.Sort(took)
	half, most := took[len(took)/2], took[len(took)*95/100]
	f := finding{about, fine, fmt.Sprintf("on the disk in %v, 95%% of them in %v", half.Round(10*time.Microsecond), most.Round(10*time.Microsecond)), ""}
	if most > syncSlow {
		f.Result, f.Next = doubtful, "every change waits for such a write: a disk of its own, and a faster one, makes the cluster faster"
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
