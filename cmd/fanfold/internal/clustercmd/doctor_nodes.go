package clustercmd

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/engine"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

const twoClustersAdvice = "do not remove or empty any node: nodes that lost their disks may have bootstrapped a new " +
	"cluster beside the one that has the data; see docs/troubleshooting.md#two-clusters"

const clockAdvice = "compare `date -u` on the nodes and on this machine, and correct the clock that is wrong"

func checkCluster(ctx context.Context, a *cli.App, withEvidence bool) []Finding {
	client, err := a.Client()
	if err != nil {
		return []Finding{{"address", Fail, err.Error(), "set the node addresses with --address or FANFOLD_ADDR"}}
	}
	var all []Finding
	if a.Target.TLS != "" {
		all = append(all, checkCertificateDir(a.Target.TLS))
	}
	survey := client.Survey(ctx, checkTimeout)
	var newest *apiv1.ClusterStatusResponse
	for i, p := range nodeProbes(survey) {
		found := checkProbe(p)
		if i >= len(survey.Given) && found.Result == Fail { // unreachable only from this machine
			found.Result = Warn
		}
		all = slices.Concat(all, []Finding{found}, checkBootstrap(p.Status, survey.Given),
			findings(statusview.NodeChecks(p.Status)), checkSecretFile(p))
		if a.Target.TLS != "" && p.Status != nil && !apiclient.Relayed(p.Address) {
			all = append(all, checkNodeCertificate(ctx, a.Target.TLS, p.Address))
		}
		if supersedes(p.Status, newest) {
			newest = p.Status
		}
	}
	if err := survey.Conflict(); err != nil {
		return append(all, Finding{"cluster", Fail, err.Error(), twoClustersAdvice})
	}
	if newest == nil || len(newest.GetAbsentFounders()) > 0 {
		return all
	}
	identities, foreign := checkIdentities(survey)
	probes := nodeProbes(survey)
	hasTokens := slices.ContainsFunc(probes, requiresToken)
	if !hasTokens && len(foreign) == 0 && newest.GetLeaderId() != "" { // every node may be ignoring them
		tokens, _, _ := listTokens(ctx, client) // other checks report a cluster that does not respond
		hasTokens = len(tokens) > 0
	}
	all = slices.Concat(all, identities, findings(statusview.ClusterChecks(newest, foreign)), []Finding{checkVersions(newest)},
		checkSafeguards(newest, probes, hasTokens))
	if hasTokens {
		all = append(all, checkSecrets(ctx, client, probes, a.Target.SecretInUse())...)
		all = append(all, checkIgnoredTokens(probes)...)
	}
	if len(foreign) > 0 { // a load balancer could pass further calls to either cluster
		return all
	}
	return append(all, checkNamespaces(ctx, client, withEvidence)...)
}

// supersedes reports whether the cluster should be judged by status a rather than b. Terms of two
// clusters cannot be compared, so among those the one with more entries counts.
func supersedes(a, b *apiv1.ClusterStatusResponse) bool {
	if a != nil && b != nil && a.GetClusterId() != b.GetClusterId() {
		return a.GetAppliedIndex() > b.GetAppliedIndex()
	}
	return apiclient.BetterInformed(a, b)
}

// nodeProbes returns the probes of the given addresses, followed by those of the other running
// members.
func nodeProbes(s apiclient.Survey) []apiclient.Probe {
	all := slices.Clone(s.Given)
	for _, m := range s.Members {
		id := m.Node.GetId()
		given := slices.ContainsFunc(s.Given,
			func(p apiclient.Probe) bool { return p.Status.GetNodeId() == id || p.Address == m.Node.GetApiAddress() })
		if !given && s.Foreign(m) == "" && (m.Status.GetNodeId() == id || (m.Err != nil && m.Node.GetReachable())) {
			all = append(all, m.Probe)
		}
	}
	return all
}

// checkIdentities finds addresses that lead to another cluster. foreign lists the members that
// belong to one.
func checkIdentities(s apiclient.Survey) (all []Finding, foreign []string) {
	for _, m := range s.Members {
		about := "member " + m.Node.GetId()
		if why := s.Foreign(m); why != "" {
			all = append(all, Finding{about, Fail, why, twoClustersAdvice})
			foreign = append(foreign, m.Node.GetId())
		} else if m.WrongClock() {
			all = append(all, Finding{about, Fail, m.Err.Error(), clockAdvice})
		} else if id := m.Advertised.GetClusterId(); id != "" && id != s.Cluster {
			all = append(all, Finding{about, Fail,
				fmt.Sprintf("advertises %s, which from this machine leads to another cluster: %s",
					m.Node.GetApiAddress(), apiclient.Describe(m.Advertised)),
				"correct its --api-advertise: clients cannot reach the node directly"})
		}
	}
	return all, foreign
}

func checkBootstrap(s *apiv1.ClusterStatusResponse, probes []apiclient.Probe) []Finding {
	absent := s.GetAbsentFounders()
	if len(absent) == 0 {
		return nil
	}
	var running, down, next []string
	for _, id := range absent {
		if host, reason, hasReason := strings.Cut(id, " "); hasReason {
			next = append(next, absenceAdvice(host, reason))
		} else if slices.ContainsFunc(probes, func(p apiclient.Probe) bool { return p.Status.GetNodeId() == id }) {
			running = append(running, id)
		} else {
			down = append(down, id)
		}
	}
	if len(down) > 0 {
		next = append(next, "start "+strings.Join(down, ", ")+"; if the cluster has run before, they may have its data")
	}
	if len(running) > 0 {
		next = append(next, fmt.Sprintf("this machine reaches %s, but %s does not: check --peers and the firewall",
			strings.Join(running, ", "), s.GetNodeId()))
	}
	next = append(next, "nodes need both the API port and the Raft port of each other")
	return []Finding{{"bootstrap of " + s.GetNodeId(), Fail,
		"has no data, and waits for " + strings.Join(absent, ", "), strings.Join(next, "; ")}}
}

// absenceAdvice returns what to do about a peer that responds, but prevents a bootstrap.
func absenceAdvice(host, reason string) string {
	switch reason {
	case statusview.AbsentOtherClock:
		return "compare `date -u` on " + host + " and on this node, and correct the clock that is wrong"
	case statusview.AbsentOtherCluster:
		return "correct the name " + host + " in DNS, or this node's --hosts or --peers; " +
			"leave the node that answers there as it is"
	}
	return "give " + host + " the same secret file and --hosts as this node"
}

// checkProbe reports whether a node responded and, if not, the likely cause.
func checkProbe(p apiclient.Probe) Finding {
	about := "node " + p.Address
	if p.Err == nil {
		return Finding{about, Pass,
			fmt.Sprintf("%s responded in %v", p.Status.GetNodeId(), p.Took.Round(100*time.Microsecond)), ""}
	}
	if p.WrongClock() {
		return Finding{about, Fail, p.Err.Error(), clockAdvice}
	}
	if info := wire.ErrorInfo(p.Err); info != nil {
		return Finding{about, Fail, info.GetMessage(), ""}
	}
	next := "check that the node is running and that its port is reachable from this machine"
	if _, ok := errors.AsType[*net.DNSError](p.Err); ok {
		next = "the host name does not resolve on this machine"
	}
	if errors.Is(p.Err, http.ErrSchemeMismatch) || errors.Is(p.Err, wire.ErrNoTLS) {
		next = "the node does not use TLS: write http:// before its address"
	}
	if errors.Is(p.Err, secret.ErrOther) {
		next = "install the same secret file on that node and here; under systemd, restart the node"
	}
	return Finding{about, Fail, p.Err.Error(), next}
}

func checkCertificateDir(dir string) Finding {
	folder, err := certs.Open(dir)
	if err != nil {
		return Finding{"certificates", Fail, err.Error(), "create certificates with fanfold tls add"}
	}
	own := folder.Current().Cert
	if own == nil { // a node that wants one says so when it is probed
		return Finding{"certificates", Pass,
			dir + " has a CA but no client certificate, which suits nodes with --secret-file or --any-client", ""}
	}
	return checkCertificate("certificates", own.Leaf)
}

func checkCertificate(about string, cert *x509.Certificate) Finding {
	f := Finding{about, Pass, fmt.Sprintf("%s, valid until %s", certs.Of(cert), cert.NotAfter.Format(time.DateOnly)), ""}
	left := time.Until(cert.NotAfter)
	if left < expiryWarning {
		f.Result, f.Next = Warn, "renew the certificates with fanfold tls renew"
	}
	if left < 0 {
		f.Result = Fail
	}
	return f
}

// checkNodeCertificate checks the certificate that the node at address presents.
func checkNodeCertificate(ctx context.Context, dir, address string) Finding {
	about := "certificate of " + address
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	folder, err := certs.Open(dir)
	if err != nil {
		return Finding{about, Fail, err.Error(), ""}
	}
	address = strings.TrimSuffix(strings.TrimPrefix(address, "https://"), "/")
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return Finding{about, Fail, err.Error(), ""}
	}
	secured, err := folder.Dialed(ctx, conn, address, certs.HTTP1)
	if err != nil {
		return Finding{about, Fail, err.Error(), ""}
	}
	defer secured.Close()
	return checkCertificate(about, secured.ConnectionState().PeerCertificates[0])
}

func checkVersions(s *apiv1.ClusterStatusResponse) Finding {
	switch line := upgradeLine(s); {
	case line != "" && s.GetClusterVersion() < engine.MinVersion:
		return Finding{"versions", Fail, line, "see docs/upgrade-older.md"}
	case line != "":
		return Finding{"versions", Warn, line, "see docs/upgrade.md"}
	}
	return Finding{"versions", Pass, fmt.Sprintf("the cluster and all its binaries are at version %d", max(1, s.GetClusterVersion())), ""}
}

func findings(results []statusview.Check) (all []Finding) {
	for _, c := range results {
		all = append(all, Finding{c.About, c.Result, c.Says, c.Next})
	}
	return all
}
