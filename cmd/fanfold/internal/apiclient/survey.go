package apiclient

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/secret"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Probe is the result of asking one address for the cluster's status.
type Probe struct {
	Address string
	Status  *apiv1.ClusterStatusResponse // nil if Err is set
	Err     error
	Took    time.Duration
	// SecretFile is the value of secret.FileHeader.
	SecretFile string
	Exposed    bool // the node listens beyond loopback
}

// WrongClock reports whether the probe has failed because one side's clock is wrong.
func (p Probe) WrongClock() bool {
	notYetValid := p.Err != nil && strings.Contains(p.Err.Error(), "check the clocks") // with --tls
	return notYetValid || secret.BlamesClock(p.Err)
}

// MemberProbe is the Probe of a member, directly or through a relay.
type MemberProbe struct {
	Probe
	Node *apiv1.Node
	// Advertised is the status returned at the member's advertised address, if another node answers
	// there from this machine.
	Advertised *apiv1.ClusterStatusResponse
}

// Survey holds the status of the given addresses, and of the members of their cluster.
type Survey struct {
	Given   []Probe
	Cluster string        // the cluster ID at the given addresses; "" if none responds, or if they disagree
	Members []MemberProbe // of Cluster
}

// Survey probes all given addresses, and then all members, each with the given timeout.
func (c *Client) Survey(ctx context.Context, timeout time.Duration) Survey {
	s := Survey{Given: make([]Probe, len(c.addresses))}
	var probes sync.WaitGroup
	for i, address := range c.addresses {
		probes.Go(func() { s.Given[i] = c.probe(ctx, address, timeout, false) })
	}
	probes.Wait()
	return c.surveyMembers(ctx, s.Given, timeout)
}

// WithoutBlocked resolves a survey's conflict if only blocked nodes cause it.
func (c *Client) WithoutBlocked(ctx context.Context, s Survey, timeout time.Duration) Survey {
	if s.Conflict() == nil {
		return s
	}
	serving := slices.DeleteFunc(slices.Clone(s.Given), func(p Probe) bool {
		return p.Status.GetSafeguards().GetBlocked() != ""
	})
	if rest := c.surveyMembers(ctx, serving, timeout); rest.Cluster != "" {
		return rest
	}
	return s
}

func (c *Client) surveyMembers(ctx context.Context, given []Probe, timeout time.Duration) Survey {
	s := Survey{Given: given}
	var probes sync.WaitGroup
	var newest *apiv1.ClusterStatusResponse
	for _, p := range s.Given {
		if p.Status.GetClusterId() != "" && (newest == nil || p.Status.GetAppliedIndex() > newest.GetAppliedIndex()) {
			newest = p.Status
		}
	}
	if newest == nil || s.Conflict() != nil {
		return s
	}
	s.Cluster, s.Members = newest.GetClusterId(), make([]MemberProbe, len(newest.GetNodes()))
	for i, address := range c.Members(ctx, newest) {
		m := &s.Members[i]
		m.Node = newest.GetNodes()[i]
		probes.Go(func() { m.Probe = c.probeMember(ctx, address, timeout) })
		if _, may := c.follow(m.Node.GetApiAddress()); may && Relayed(address) {
			probes.Go(func() { m.Advertised = c.status(ctx, m.Node.GetApiAddress()) })
		}
	}
	probes.Wait()
	return s
}

// probeMember settles for the brief status of a member that has not received the tokens yet, which
// still shows why it does not catch up.
func (c *Client) probeMember(ctx context.Context, address string, timeout time.Duration) Probe {
	p := c.probe(ctx, address, timeout, false)
	if connect.IsWireError(p.Err) && connect.CodeOf(p.Err) == connect.CodeUnavailable {
		if brief := c.probe(ctx, address, timeout, true); brief.Err == nil {
			return brief
		}
	}
	return p
}

func (c *Client) probe(ctx context.Context, address string, timeout time.Duration, brief bool) Probe {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := time.Now()
	ctx, call := connect.NewClientContext(ctx)
	res, err := c.At(address).ClusterStatus(ctx, &apiv1.ClusterStatusRequest{Brief: brief})
	if err != nil {
		return Probe{Address: address, Err: err}
	}
	file := call.ResponseHeader().Get(secret.FileHeader)
	exposed := call.ResponseHeader().Get(secret.ExposedHeader) != ""
	return Probe{Address: address, Status: res, Took: time.Since(began), SecretFile: file, Exposed: exposed}
}

// Conflict returns an error if the given addresses lead to more than one cluster.
func (s Survey) Conflict() error {
	var clusters, seen []string
	for _, p := range s.Given {
		if id := p.Status.GetClusterId(); id != "" {
			seen = append(seen, p.Address+" is "+Describe(p.Status))
			if !slices.Contains(clusters, id) {
				clusters = append(clusters, id)
			}
		}
	}
	if len(clusters) < 2 {
		return nil
	}
	return fmt.Errorf("the addresses lead to %d different clusters: %s", len(clusters), strings.Join(seen, "; "))
}

// Foreign returns the reason why a member seems to belong to a cluster other than the one that
// lists it, or "".
func (s Survey) Foreign(m MemberProbe) string {
	other := func(status *apiv1.ClusterStatusResponse) bool {
		return status.GetClusterId() != "" && status.GetClusterId() != s.Cluster
	}
	found := m.Status
	if found == nil {
		found = m.Advertised
	}
	switch {
	case other(found):
		return fmt.Sprintf("cluster %s lists %s at %s, but that is %s", s.Cluster, m.Node.GetId(),
			m.Node.GetApiAddress(), Describe(found))
	case found == nil && connect.CodeOf(m.Err) == connect.CodeUnauthenticated && !m.WrongClock():
		return fmt.Sprintf("%s is running but rejects the nodes of cluster %s, so it seems to belong to another cluster", m.Node.GetId(), s.Cluster)
	}
	return ""
}

// Describe names a node and its cluster, with a measure of how much it has done. The log index
// would mislead: among copies of one backup, it is highest in the one that was restored last.
func Describe(s *apiv1.ClusterStatusResponse) string {
	name := fmt.Sprintf("node %s of cluster %s", s.GetNodeId(), s.GetClusterId())
	c := s.GetCounters()
	if c == nil {
		return name
	}
	return fmt.Sprintf("%s (jobs submitted: %d, attempts started: %d)", name, c.GetJobsSubmitted(), c.GetGrants())
}
