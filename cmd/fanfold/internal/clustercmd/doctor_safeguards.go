package clustercmd

import (
	"net"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// maxBackupAge leaves a daily backup some slack.
const maxBackupAge = 48 * time.Hour

// checkSafeguards warns about what a cluster on network addresses lacks for production.
func checkSafeguards(s *apiv1.ClusterStatusResponse, nodes []apiclient.Probe, hasTokens bool) (all []Finding) {
	g := s.GetSafeguards()
	exposed := slices.ContainsFunc(nodes, func(p apiclient.Probe) bool { return p.Exposed })
	if g == nil || (!exposed && !slices.ContainsFunc(s.GetNodes(), onNetwork)) {
		return nil
	}
	if g.GetCertificateExpiresMs() == 0 {
		all = append(all, Finding{"TLS", Warn, "the nodes are on network addresses, without encryption", "see docs/security.md"})
	}
	if !hasTokens {
		all = append(all, Finding{"tokens", Warn, "whoever can connect may do everything", "see docs/security.md"})
	}
	backedUp := func(p apiclient.Probe) bool {
		return s.GetNowMs()-p.Status.GetSafeguards().GetBackupMs() < maxBackupAge.Milliseconds()
	}
	_, continuous := statusview.Protection(s)
	if continuous.Result == "" && !slices.ContainsFunc(nodes, backedUp) {
		all = append(all, Finding{"backup", Warn, "no node has served one in the last two days, or since it started", "see docs/backup.md"})
	}
	return all
}

func requiresToken(p apiclient.Probe) bool { return p.Status.GetSafeguards().GetTokens() }

// checkIgnoredTokens warns about each node that requires no token, in a cluster that has tokens.
// One such node opens the whole cluster, because it forwards calls to the leader.
func checkIgnoredTokens(nodes []apiclient.Probe) (all []Finding) {
	for _, p := range nodes {
		if p.Status.GetSafeguards() == nil || requiresToken(p) {
			continue
		}
		f := Finding{
			About: "tokens on " + p.Status.GetNodeId(), Result: Warn,
			Says: "not required, although the cluster has tokens: it runs with --ignore-tokens, or lags behind",
			Next: "restart it without --ignore-tokens, which lets whoever can connect do everything",
		}
		if !slices.Contains(all, f) { // several addresses may lead to one node
			all = append(all, f)
		}
	}
	return all
}

func onNetwork(n *apiv1.Node) bool {
	host, _, err := net.SplitHostPort(n.GetApiAddress())
	return err == nil && host != "localhost" && !net.ParseIP(host).IsLoopback()
}
