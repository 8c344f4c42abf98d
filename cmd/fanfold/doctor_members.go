package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

const twoClustersAdvice = "do not remove or empty any node: nodes that lost their disks may have bootstrapped a new " +
	"cluster beside the one that has the data; see \"Two clusters\" in docs/backup.md"

func (a *app) examineCluster(ctx context.Context) []finding {
	client, err := a.client()
	if err != nil {
		return []finding{{"address", bad, err.Error(), "set the node addresses with --address or FANFOLD_ADDR"}}
	}
	var all []finding
	if a.target.tls != "" {
		all = append(all, examineFolder(a.target.tls))
	}
	survey := client.Survey(ctx, doctorPatience)
	var newest *apiv1.ClusterStatusResponse
	for i, p := range nodesOf(survey) {
		found := examineProbe(p)
		if i >= len(survey.Given) && found.Result == bad { // unreachable only from this machine
			found.Result = doubtful
		}
		all = slices.Concat(all, []finding{found}, examineFounders(p.Status), examineStateChecks(p.Status), examineNodeDisk(p.Status))
		if a.target.tls != "" && p.Status != nil && !apiclient.Relayed(p.Address) {
			all = append(all, examineCertificateOf(ctx, a.target.tls, p.Address))
		}
		if p.Status != nil && (newest == nil || p.Status.GetAppliedIndex() > newest.GetAppliedIndex()) {
			newest = p.Status
		}
	}
	if err := survey.Conflict(); err != nil {
		return append(all, finding{"cluster", bad, err.Error(), twoClustersAdvice})
	}
	if newest == nil || len(newest.GetAbsentFounders()) > 0 {
		return all
	}
	identities, foreign := examineIdentities(survey)
	all = slices.Concat(all, identities, examineStatus(newest, foreign), examineIncidents(newest))
	if len(foreign) > 0 { // a load balancer could pass further calls to either cluster
		return all
	}
	return append(all, examineQueues(ctx, client)...)
}

// nodeProbes returns the probes of the given addresses, followed by those of the other running
// members.
func nodesOf(s apiclient.Survey) []apiclient.Probe {
	all := slices.Clone(s.Given)
	for _, m := range s.Members {
		id := m.Node.GetId()
		given := slices.ContainsFunc(s.Given, func(p apiclient.Probe) bool { return p.Status.GetNodeId() == id || p.Address == m.Node.GetApiAddress() })
		// A node of release 0.2 does not relay: it answers for itself.
		if !given && s.Foreign(m) == "" && (m.Status.GetNodeId() == id || m.Err != nil && m.Node.GetReachable()) {
			all = append(all, m.Probe)
		}
	}
	return all
}

// examineIdentities finds addresses that lead to another cluster. foreign lists the members that belong to one.
func examineIdentities(s apiclient.Survey) (all []finding, foreign []string) {
	for _, m := range s.Members {
		about := "member " + m.Node.GetId()
		if why := s.Foreign(m); why != "" {
			all = append(all, finding{about, bad, why, twoClustersAdvice})
			foreign = append(foreign, m.Node.GetId())
		} else if id := m.Advertised.GetClusterId(); id != "" && id != s.Cluster {
			all = append(all, finding{about, bad,
				fmt.Sprintf("advertises %s, which from this machine leads to another cluster: %s", m.Node.GetApiAddress(), apiclient.Describe(m.Advertised)),
				"correct its --api-advertise: clients before release 0.3 follow that address"})
		}
	}
	return all, foreign
}

func examineFounders(s *apiv1.ClusterStatusResponse) []finding {
	if len(s.GetAbsentFounders()) == 0 {
		return nil
	}
	return []finding{{"bootstrap of " + s.GetNodeId(), bad, "has no data, and waits for " + strings.Join(s.GetAbsentFounders(), ", "),
		"start those nodes; if the cluster has run before, they may have its data"}}
}

// checkProbe reports whether a node responded and, if not, the likely cause.
func examineProbe(p apiclient.Probe) finding {
	about := "node " + p.Address
	if p.Err == nil {
		return finding{about, fine, fmt.Sprintf("%s responded in %v", p.Status.GetNodeId(), p.Took.Round(100*time.Microsecond)), ""}
	}
	if info := apiclient.Info(p.Err); info != nil {
		return finding{about, bad, info.GetMessage(), ""}
	}
	var name *net.DNSError
	next := "check that the node is running and that its port is reachable from this machine"
	if errors.As(p.Err, &name) {
		next = "the host name does not resolve on this machine"
	}
	return finding{about, bad, p.Err.Error(), next}
}
