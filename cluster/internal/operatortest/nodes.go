package operatortest

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster"
)

// membership is what the operator can know of a node's vote from its own actions. Asking the
// cluster would let a wrong answer excuse an outage.
type membership int

const (
	outside membership = iota
	joining            // may be a voter
	emptied            // may be a voter, even one that has lost its data
	voter
	leaving // may be a voter, and may exit
	removed
)

// node is the operator's record of a machine.
type node struct {
	id         string
	machine    Machine
	host       string
	command    Command // of the latest start
	membership membership
	enabled    bool // it is meant to run, and so is started after a repair
	running    bool
	failed     bool
}

func (n *node) healthy() bool { return n.enabled && n.running && !n.failed }
func (n *node) member() bool  { return n.membership != outside && n.membership != removed }
func (n *node) api() string   { return net.JoinHostPort(n.host, APIPort) }

func (n *node) peer() cluster.Peer {
	return cluster.Peer{ID: n.id, RaftAddress: net.JoinHostPort(n.host, RaftPort), APIAddress: n.api()}
}

func peersOf(nodes []*node) (peers []cluster.Peer) {
	for _, n := range nodes {
		peers = append(peers, n.peer())
	}
	return peers
}

func filter(nodes []*node, keep func(*node) bool) []*node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return !keep(n) })
}

// hasMajority reports whether healthy voters with their data are a majority of every configuration
// that the cluster may have. The membership of at most one node is in doubt at a time.
func hasMajority(nodes []*node) bool {
	holds := func(voters []*node) bool {
		able := filter(voters, func(n *node) bool { return n.healthy() && n.membership != emptied })
		return 2*len(able) > len(voters)
	}
	certain := filter(nodes, func(n *node) bool { return n.membership == voter })
	return holds(certain) && holds(filter(nodes, (*node).member))
}

func (r *run) selectNodes(keep func(*node) bool) []*node {
	r.mu.Lock()
	defer r.mu.Unlock()
	return filter(r.nodes, keep)
}

func (r *run) members() []*node { return r.selectNodes((*node).member) }

func (r *run) healthyMembers() []*node {
	return r.selectNodes(func(n *node) bool { return n.member() && n.healthy() })
}

// newNode provides a machine with an address and a certificate.
func (r *run) newNode() *node {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := &node{id: fmt.Sprint("n", len(r.nodes)+1)}
	var err error
	if n.machine, err = r.site.NewMachine(n.id); err != nil {
		r.must(err)
		return n
	}
	r.assignHost(n)
	r.nodes = append(r.nodes, n)
	return n
}

func (r *run) assignHost(n *node) {
	r.hosts++
	n.host = fmt.Sprint(Subnet, r.hosts)
	r.must(n.machine.SetHost(n.host))
	r.must(r.issueNodeCertificate(n))
}

// onMachine is an action that waits while its machine has a fault. do runs with mu held.
func (r *run) onMachine(verb string, n *node, do func() error) action {
	return action{name: verb + " " + n.id, needs: n, try: func(context.Context) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if n.failed {
			return fmt.Errorf("the machine of %s has failed", n.id)
		}
		return do()
	}}
}

// seeding is how a command names the other nodes.
type seeding int

const (
	alone seeding = iota
	withPeers
	withJoin
	asBefore // the flag of its previous start, with the present members
)

func (r *run) start(n *node, how seeding) action {
	return r.onMachine("start", n, func() error {
		if n.membership == outside {
			n.membership = joining
		}
		n.command = r.commandOf(n, how)
		r.launch(n)
		return nil
	})
}

// launch starts a node with its latest command. The caller holds mu.
func (r *run) launch(n *node) {
	n.enabled = true
	err := n.machine.Start(n.command)
	n.running = err == nil
	r.must(err)
}

func (r *run) commandOf(n *node, how seeding) Command {
	c := Command{Self: n.peer(), Certificates: r.certificatesOf(n.id)}
	members := filter(r.nodes, (*node).member)
	switch {
	case how == withJoin, how == asBefore && len(n.command.Join) > 0:
		for _, other := range members {
			if other != n {
				c.Join = append(c.Join, other.api())
			}
		}
	case how != alone:
		c.Peers = peersOf(members)
	}
	if r.plan.ShortLog {
		c.SnapshotThreshold = 8
		c.TrailingLogs = 8
	}
	return c
}

func (r *run) stop(n *node) action {
	a := r.onMachine("stop", n, func() error {
		if n.enabled && n.running {
			n.machine.Stop()
		}
		n.enabled = false
		if n.running {
			return fmt.Errorf("%s is still running", n.id)
		}
		return nil
	})
	a.span = time.Second
	return a
}

// crash ends a node without warning, and leaves its machine off.
func (r *run) crash(n *node) action {
	return r.onMachine("switch off", n, func() error {
		n.enabled = false
		n.running = false
		return n.machine.Fail(PowerLoss)
	})
}

func (r *run) switchOn(n *node) action {
	return r.onMachine("switch on", n, func() error { return n.machine.Repair() })
}

func (r *run) erase(n *node, becomes membership) action {
	return r.onMachine("empty the directory of", n, func() error {
		n.membership = becomes
		return n.machine.Erase()
	})
}

func (r *run) readdress(n *node) action {
	return r.onMachine("give a new address to", n, func() error {
		r.assignHost(n)
		return nil
	})
}
