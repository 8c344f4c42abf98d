package runcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

const (
	// defaultDataDir is the data directory of a node with --hosts.
	defaultDataDir = "/var/lib/fanfold"
	lookupTimeout  = 10 * time.Second
	recheckTimeout = time.Second
	// staleDNSTimeout is a common lifetime of DNS records.
	staleDNSTimeout = 5 * time.Minute
)

// applyHosts turns --hosts into the peers, addresses and ID of this node. given reports whether the
// user has chosen a setting.
func applyHosts(
	ctx context.Context, a *cli.App, config *cluster.Config, hosts []string, given func(name string) bool,
) (err error) {
	switch {
	case config.SecretFile == "":
		return exit.Usagef("--hosts requires --secret-file: generate one with `fanfold secret create FILE`, " +
			"and copy it to every host")
	case given("peers") || given("join"):
		return exit.Usagef("--hosts excludes --peers and --join: a new node finds the cluster among the hosts")
	}
	if config.Peers, err = cli.ParseHosts(hosts); err != nil {
		return err
	}
	config.WaitForPeers = true
	config.DataDir = cmp.Or(config.DataDir, defaultDataDir)
	// A host's name may resolve to a loopback address on the host itself, or to none of its own.
	if !given("api") {
		config.APIAddress = ":" + cli.APIPort
	}
	if !given("raft") {
		config.RaftAddress = ":" + cli.RaftPort
	}
	m := thisMachine()
	m.note = a.Note
	m.hadPeers = cluster.HasHadPeers(config.DataDir)
	config.NodeID, err = m.identify(ctx, config.Peers, config.NodeID, cluster.StoredNodeID(config.DataDir))
	return err
}

// warnIfRenamed warns while a node's ID is not among the hosts. Its machine could not be rebuilt with
// the usual command, because the new node would find its address taken by this member.
func warnIfRenamed(logger *slog.Logger, id string, hosts []string) {
	listed := func(host string) bool { return strings.EqualFold(strings.TrimSpace(host), id) }
	if len(hosts) > 0 && !slices.ContainsFunc(hosts, listed) {
		logger.Warn("this node keeps its stored ID, which is not in --hosts: before you start this host with an "+
			"empty directory, run `fanfold cluster remove "+id+"`", "node", id)
	}
}

// machine is what a node can learn about where it runs.
type machine struct {
	name      string
	addresses []netip.Addr // of its network interfaces
	hadPeers  bool         // its data directory has run in a cluster with others
	lookup    func(ctx context.Context, network, host string) ([]netip.Addr, error)
	note      func(format string, args ...any)
}

// thisMachine ignores errors, which only leave a node with fewer clues.
func thisMachine() machine {
	m := machine{lookup: net.DefaultResolver.LookupNetIP}
	m.name, _ = os.Hostname()
	own, _ := net.InterfaceAddrs()
	for _, address := range own {
		if prefix, err := netip.ParsePrefix(address.String()); err == nil {
			m.addresses = append(m.addresses, prefix.Addr())
		}
	}
	return m
}

// identify returns this node's ID. chosen is the value of --id, and stored the ID in the data
// directory; both may be "". A stored ID is permanent, so after the host was renamed, identify puts
// that ID into the host's entry of peers.
func (m machine) identify(ctx context.Context, peers []cluster.Peer, chosen, stored string) (id string, err error) {
	indexOf := func(id string) int {
		return slices.IndexFunc(peers, func(p cluster.Peer) bool { return p.ID == strings.ToLower(id) })
	}
	own := indexOf(chosen)
	switch {
	case indexOf(stored) >= 0 && own >= 0 && own != indexOf(stored):
		return peers[own].ID, nil // Open explains that the directory is another node's
	case own >= 0:
	case indexOf(stored) >= 0:
		own = indexOf(stored)
		if err := m.checkStored(ctx, peers, own); err != nil {
			return "", err
		}
	case chosen != "" && chosen != stored:
		return "", exit.Usagef("--id %s is not in --hosts: a node's ID is its host name", chosen)
	default:
		if stored == "" {
			if err := m.awaitAgreement(ctx, peers); err != nil {
				return "", err
			}
		}
		own, err = m.findAmong(ctx, peers)
		if err != nil && stored != "" {
			// Not a usage error: a renamed member's settings have worked before, so DNS may be stale.
			return "", errors.New(err.Error())
		}
		if err != nil {
			return "", err
		}
	}
	peers[own].ID = cmp.Or(stored, peers[own].ID)
	return peers[own].ID, nil
}

// checkStored fails if this machine is not peers[own], to which its data directory belongs. A member
// must also start while DNS is down or stale, so this waits only briefly, and any doubt lets it start.
func (m machine) checkStored(ctx context.Context, peers []cluster.Peer, own int) error {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	resolved, _ := m.resolve(ctx, peers) // a host that has no addresses is handled below
	found, err := m.match(peers, resolved)
	if err != nil || found < 0 || found == own || len(resolved[own]) == 0 {
		return nil
	}
	stored := peers[own].ID
	other := peers[found].ID
	switch {
	case m.byName(peers) == found:
		return exit.Usagef("the data directory belongs to host %s, but this machine is %s: move it to %[1]s, "+
			"or restore again with --id %[2]s; if this machine is %[1]s, start it with --id %[1]s", stored, other)
	case m.hadPeers:
		m.note("warning: the data directory belongs to host %s, but the name %s resolves to this machine; the other "+
			"nodes cannot reach this one until you correct DNS, or move the directory to %[1]s", stored, other)
		return nil
	}
	// Not a usage error, so that a supervisor tries again.
	return fmt.Errorf("the data directory belongs to host %s, but the name %s resolves to this machine: if this "+
		"machine is %[1]s, correct DNS or start it with --id %[1]s; otherwise move the directory to %[1]s",
		stored, other)
}

// awaitAgreement gives stale DNS time to agree with the host name before a node without data chooses its
// ID. A wrong guess would be stored, and could displace the member with that ID. The wait ends, because
// a machine may have another entry's host name for good, and DNS has always decided then.
func (m machine) awaitAgreement(ctx context.Context, peers []cluster.Peer) error {
	named := m.byName(peers)
	warned := false
	for began := time.Now(); named >= 0 && time.Since(began) < staleDNSTimeout; {
		resolved, _ := m.resolve(ctx, peers) // findAmong reports a failure
		found, err := m.match(peers, resolved)
		if err != nil || found == named || len(resolved[named]) == 0 {
			return nil
		}
		if !warned {
			m.note("warning: this machine's host name is %s, but the name %s resolves to it; the node starts as %[2]s "+
				"in %[3]v, unless you correct DNS or restart it with --id", m.name, peers[found].ID, staleDNSTimeout)
			warned = true
		}
		if err := apiclient.Sleep(ctx, recheckTimeout); err != nil {
			return err
		}
	}
	return nil
}

// findAmong returns the index of the peer that is this machine.
func (m machine) findAmong(ctx context.Context, peers []cluster.Peer) (int, error) {
	resolved, failure := m.resolve(ctx, peers)
	found, err := m.match(peers, resolved)
	switch {
	case err != nil || found >= 0:
		return found, err
	case failure != nil: // not a usage error, so that a supervisor tries again
		return 0, fmt.Errorf("cannot tell which of --hosts is this machine; say so with --id: %w", failure)
	}
	return 0, exit.Usagef("none of --hosts is the name of this machine, %s, or resolves to one of its addresses: "+
		"say which it is with --id", m.name)
}

// A clue reports whether the peer with an index seems to be this machine.
type clue func(i int) bool

// match returns the index of the peer that is this machine, or -1.
func (m machine) match(peers []cluster.Peer, resolved [][]netip.Addr) (int, error) {
	isOwn := func(a netip.Addr) bool { return !a.IsLoopback() && slices.Contains(m.addresses, a.Unmap()) }
	byAddress := []clue{
		func(i int) bool { return slices.ContainsFunc(resolved[i], isOwn) },
		// Debian maps a machine's own name to 127.0.1.1.
		func(i int) bool { return slices.ContainsFunc(resolved[i], netip.Addr.IsLoopback) },
	}
	// Behind NAT, the name resolves to an address that the machine does not have.
	return follow(peers, append(byAddress, m.nameClues(peers)...))
}

// byName returns the index of the only peer that has this machine's host name, or -1.
func (m machine) byName(peers []cluster.Peer) int {
	found, err := follow(peers, m.nameClues(peers))
	if err != nil {
		return -1
	}
	return found
}

func (m machine) nameClues(peers []cluster.Peer) []clue {
	name := strings.ToLower(m.name)
	return []clue{
		func(i int) bool { return strings.HasPrefix(peers[i].ID+".", name+".") },
		func(i int) bool { return strings.HasPrefix(name, peers[i].ID+".") },
	}
}

// follow returns the index of the peer that the clues point to, or -1. The first clue that matches
// any peer decides, and must match only one.
func follow(peers []cluster.Peer, clues []clue) (int, error) {
	for _, matches := range clues {
		var names []string
		found := 0
		for i, p := range peers {
			if matches(i) {
				names = append(names, p.ID)
				found = i
			}
		}
		if len(names) == 1 {
			return found, nil
		}
		if len(names) > 1 {
			return 0, exit.Usagef("%s all seem to be this machine: say which it is with --id", strings.Join(names, ", "))
		}
	}
	return -1, nil
}

// resolve returns the addresses of each peer, and why some have none.
func (m machine) resolve(ctx context.Context, peers []cluster.Peer) ([][]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	resolved := make([][]netip.Addr, len(peers))
	failures := make([]error, len(peers))
	var lookups sync.WaitGroup
	for i, p := range peers {
		lookups.Go(func() { resolved[i], failures[i] = m.lookup(ctx, "ip", p.ID) })
	}
	lookups.Wait()
	return resolved, errors.Join(failures...)
}
