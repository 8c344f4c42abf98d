package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/api"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/resourcelimit"
	"github.com/fanfold/fanfold/cluster/internal/sso"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/cluster/tzdata"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Default addresses of a node. They are on loopback, because other addresses need a secret,
// certificates or Config.Insecure.
const (
	DefaultAPIAddress  = "127.0.0.1:7400"
	DefaultRaftAddress = "127.0.0.1:7401"
)

// Peer is one of a fixed set of nodes that bootstrap a cluster together.
type Peer struct {
	ID          string
	RaftAddress string // host:port that the others dial
	APIAddress  string // host:port that clients and followers dial
}

// Config describes a node. The zero value of a field selects its default, which follows the
// semicolon in its comment. Every dependency on the outside (disk, network, process, log) is a
// field, so that tests can replace those and run the rest.
type Config struct {
	// NodeID is the node's permanent name in the cluster: at most 64 of [A-Za-z0-9._-]; required. A
	// node that has lost its disk has lost its votes too, so it rejoins as a new member.
	NodeID string
	// DataDir holds all of the node's data; required. Only one process may use it at a time.
	DataDir string

	RaftAddress   string // host:port to listen on; DefaultRaftAddress
	APIAddress    string // host:port to listen on; DefaultAPIAddress
	RaftAdvertise string // host:port that other nodes dial; the listener's address
	APIAdvertise  string // host:port that clients and other nodes dial; the listener's address

	// Peers bootstrap a new cluster together. Each is started with the same list, which includes
	// itself. If Peers and Join are both empty, the node bootstraps a single-node cluster.
	// A member of a cluster uses the list only to find nodes whose addresses have changed, and as
	// the default of its advertised addresses.
	Peers []Peer
	// WaitForPeers bootstraps a cluster only when all Peers respond and have no data. `fanfold server`
	// sets it. Otherwise a majority is enough, so nodes that lost their disks can start an empty
	// cluster while the node that has the data is down.
	WaitForPeers bool
	// Join lists API addresses of an existing cluster's nodes, through which this node asks to
	// join.
	Join []string

	// SecretFile holds the cluster's secret (package secret). The node issues its own certificates
	// from it, uses TLS on both ports, and admits only callers with a token or the secret. The file is
	// reloaded when it changes. Default: none.
	SecretFile string
	// Certificates is a directory with ca.crt, tls.crt and tls.key, which enables TLS on both ports
	// and to other nodes. The certificate names the node with the URI fanfold://node/ID. The files
	// are reloaded when they change. Default: no TLS.
	Certificates string
	// AnyClient accepts clients without a certificate, if they have a token. Other nodes always need
	// a certificate.
	AnyClient bool
	// Insecure lets a node without SecretFile and Certificates listen beyond loopback. It still
	// enforces the cluster's tokens, if there are any.
	Insecure bool
	// Token authorizes this node to join a cluster that requires tokens. Members do not need it.
	Token string
	// People configures the sign-in of users to the dashboard (single sign-on); nil disables it.
	People *sso.Config
	// NoAudit disables the audit log while this node leads.
	NoAudit bool
	// NoGivingWay disables the throttling of noisy namespaces while this node leads
	// (docs/namespaces.md).
	NoGivingWay bool
	// StrictThrottling protects the latency of quiet namespaces at any cost to a noisy one.
	StrictThrottling bool
	// ProxyGrace is how long a worker that is proxied, relayed or polling may take to reconnect
	// before it counts as lost; 10 s. A directly connected worker has one second.
	ProxyGrace time.Duration
	// IgnoreTokens accepts every API caller. It is for recovering a cluster whose admin tokens are
	// lost.
	IgnoreTokens bool
	// OwnerSecret is a random secret with which the application that embeds this node calls it. This
	// node accepts it in place of an admin token, and no other does. Beyond loopback, such a node's
	// port always requires a token, unless Insecure is set. Default: none.
	OwnerSecret string
	// Private says that the node's only clients are in its own process, and have been closed when it
	// stops. It then gives its connections no grace period, so their goroutines may outlive it briefly.
	Private bool
	// BrowserHosts protects a loopback address from DNS rebinding. A browser that connects to it
	// directly must use an IP address, localhost, the machine's or the advertised name, or one of
	// these names. If it is empty, the rule holds only while the node requires no credentials.
	BrowserHosts []string
	// Ballast keeps a file of up to 256 MiB in DataDir, which the node deletes when the disk is full,
	// so that it can still start and delete jobs. It requires the operating system's file system.
	Ballast bool
	// OpenFiles is the process's limit of open files; 0 means no limit. The node keeps back what
	// its stores and Raft need, and limits connections and streams to the rest.
	OpenFiles uint64

	// HeartbeatTimeout is how long a follower waits for the leader before it starts an election;
	// 500 ms, with which a new leader is elected within a second.
	HeartbeatTimeout time.Duration
	ElectionTimeout  time.Duration // how long a candidate waits for votes; HeartbeatTimeout
	// LeaseTimeout is how long a leader keeps leading without hearing from a majority;
	// HeartbeatTimeout, which is also its maximum. Reads do not rely on it (see
	// raftadapter.Rounds).
	LeaseTimeout time.Duration
	// TimeoutMultiplier scales the three timeouts for slow networks or starved machines; 1.
	TimeoutMultiplier int

	// SnapshotThreshold is how many log entries may accumulate before the state is flushed; 8192.
	SnapshotThreshold uint64
	SnapshotInterval  time.Duration // minimum interval between checks of the threshold; 60 s
	// TrailingLogs is how many entries stay in the log after a flush, so that a lagging follower
	// can catch up without a snapshot; 20480, at least 1.
	TrailingLogs uint64
	// LogBytes limits the size of the log. When that many bytes have been appended, the state is
	// flushed and half of them are retained; 128 MiB, or a sixteenth of a smaller disk, or an eighth
	// of MemoryBytes; at least 1 MiB. It has no effect when TrailingLogs is 1<<30 or more.
	LogBytes uint64
	// LogCacheEntries limits the entries cached in memory for followers; 64 (at most 300 KB each), or
	// fewer below 2 GiB of MemoryBytes.
	LogCacheEntries int
	// StallTimeout stops the process when a single disk write takes that long; 10 s.
	StallTimeout time.Duration
	// StateCheckInterval is the pause between two comparisons of the replicas' state hashes while
	// this node leads; 1 minute, at least 1 second. Negative disables them, as does Reliable by
	// default.
	StateCheckInterval time.Duration

	// WebhookAllow lists non-public networks to which webhooks may be delivered. By default,
	// loopback, private networks and the cloud metadata service are blocked.
	WebhookAllow []netip.Prefix
	// WebhookResolve resolves the host of a webhook endpoint; the system's resolver.
	WebhookResolve func(ctx context.Context, host string) ([]netip.Addr, error)
	// WebhookDial connects to a webhook endpoint at a resolved and allowed address; TCP.
	WebhookDial func(ctx context.Context, network, address string) (net.Conn, error)

	// FS is the file system that holds the state; the operating system's.
	FS vfs.FS
	// OpenLogs opens the log store and the stable store in a directory; WALLogs.
	OpenLogs func(dir string) (LogStores, error)
	// RaftTransport creates the transport of one Raft instance. Its LocalAddr must be the
	// ServerAddress of the advertised addresses. Default: TCP on RaftAddress.
	RaftTransport func() (raft.Transport, error)
	// APIListener serves the API; default: TCP on APIAddress.
	APIListener net.Listener
	// DialRaft connects to another node's Raft address; TCP.
	DialRaft func(address string, timeout time.Duration) (net.Conn, error)
	// DialAPI connects to another node's API; TCP.
	DialAPI func(ctx context.Context, address string) (net.Conn, error)
	// Now is the wall clock that stamps log entries; time.Now.
	Now func() time.Time
	// Logger receives the node's log; slog.Default.
	Logger *slog.Logger
	// Exit ends the process after a fatal error; os.Exit. It may be called from any goroutine.
	Exit func(code int)
	// OnFatal, if not nil, receives that error first. The goroutines that ran into it wait for it.
	OnFatal func(*ExitError)
	// Acknowledged is called with the IDs of submitted jobs just before the node acknowledges them,
	// so that a fault-injection run can check that none is lost. It may be called concurrently.
	Acknowledged func(ids []string)
	// DropLease is asked about each result of a task, and of a function's named step. If it returns
	// true, the lease ends first, so that the work runs again. It is for fault injection, and may be
	// called concurrently.
	DropLease func(m *fsm.Machine, task fsm.TaskRef, step string) bool
	// Faults delays and drops the messages of workers and clients; nil outside fault injection.
	Faults api.Faults
	// CacheBytes is the size of the state's block cache; 0 selects the default of package fsm.
	CacheBytes int64
	// MemoryBytes is the memory limit of the process, to which caches and queues are sized; 0: none.
	MemoryBytes int64
	// CheckInvariants recomputes the state's invariants after every apply; for tests.
	CheckInvariants bool
	// Reliable suspends liveness polling in tests that run under virtual time. It returns a channel
	// that is closed before any connection can fail or any node can stop, or nil if that may happen
	// at any time. The node does not poll other members until the channel is closed. Default:
	// always nil.
	Reliable func() <-chan struct{}
	// OnCommand is fsm.Options.OnCommand; for tests.
	OnCommand func(*fsmpb.Command)
	// AfterOperation and OnIncident are those of fsm.Options; for tests.
	AfterOperation func(operation string, job fsm.JobID, workflow string)
	OnIncident     func(fsm.Incident)
	// NonVoters are the IDs of joining nodes that this node never promotes; for tests.
	NonVoters []string
	// Version is shown in the cluster's status.
	Version string

	maxVersion uint32                 // newest cluster version supported; fsm.Version, except in tests
	minVersion uint32                 // oldest cluster version served; engine.MinVersion, except in tests
	zones      func() tzdata.Database // tzdata.Newest, except in tests

	stateCheckBytes uint64 // the constant of that name, except in tests

	listenRaft func(network, address string) (net.Listener, error) // net.Listen, except in tests
}

var nodeIDPattern = regexp.MustCompile(`^[A-Za-z0-9._-]{1,64}$`)

// withDefaults fills in defaults and reports every problem at once.
func (c Config) withDefaults() (Config, error) {
	c.RaftAddress = cmp.Or(c.RaftAddress, DefaultRaftAddress)
	c.APIAddress = cmp.Or(c.APIAddress, DefaultAPIAddress)
	c.TimeoutMultiplier = cmp.Or(c.TimeoutMultiplier, 1)
	c.HeartbeatTimeout = cmp.Or(c.HeartbeatTimeout, 500*time.Millisecond)
	c.ElectionTimeout = cmp.Or(c.ElectionTimeout, c.HeartbeatTimeout)
	c.LeaseTimeout = cmp.Or(c.LeaseTimeout, c.HeartbeatTimeout)
	c.SnapshotThreshold = cmp.Or(c.SnapshotThreshold, 8192)
	c.SnapshotInterval = cmp.Or(c.SnapshotInterval, time.Minute)
	c.TrailingLogs = cmp.Or(c.TrailingLogs, 20480)
	c.LogCacheEntries = cmp.Or(c.LogCacheEntries, c.plan().Entries)
	c.LogBytes = cmp.Or(c.LogBytes, logstore.DefaultSizeLimit)
	c.StallTimeout = cmp.Or(c.StallTimeout, 10*time.Second)
	c.stateCheckBytes = cmp.Or(c.stateCheckBytes, stateCheckBytes)
	if c.Reliable == nil { // a test that sleeps for days of virtual time would run thousands of checks
		c.StateCheckInterval = cmp.Or(c.StateCheckInterval, DefaultStateCheckInterval)
	}
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if c.FS == nil {
		c.FS = vfs.Default
	}
	if c.OpenLogs == nil {
		c.OpenLogs = WALLogs
	}
	if c.DialAPI == nil {
		c.DialAPI = func(ctx context.Context, address string) (net.Conn, error) {
			return (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, "tcp", address)
		}
	}
	if c.DialRaft == nil {
		c.DialRaft = transport.DialTCP
	}
	if c.listenRaft == nil {
		c.listenRaft = net.Listen
	}
	if c.zones == nil {
		c.zones = tzdata.Newest
	}
	c.maxVersion = cmp.Or(c.maxVersion, fsm.Version)
	c.minVersion = cmp.Or(c.minVersion, engine.MinVersion)
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Exit == nil {
		c.Exit = os.Exit
	}
	return c, errors.Join(c.problems()...)
}

func (c *Config) problems() (all []error) {
	problem := func(format string, args ...any) { all = append(all, fmt.Errorf("cluster: "+format, args...)) }
	if !nodeIDPattern.MatchString(c.NodeID) {
		problem("invalid node ID %q: use 1 to 64 letters, digits, dots, dashes or underscores", c.NodeID)
	}
	if c.DataDir == "" {
		problem("a data directory is required")
	}
	for _, a := range []struct{ name, address string }{
		{"Raft address", c.RaftAddress}, {"API address", c.APIAddress},
		{"advertised Raft address", c.RaftAdvertise}, {"advertised API address", c.APIAdvertise},
	} {
		if a.address == "" {
			continue
		}
		if err := checkAddress(a.address); err != nil {
			problem("%s: %v", a.name, err)
		}
	}
	if c.NoGivingWay && c.StrictThrottling {
		problem("throttling cannot be both strict and disabled")
	}
	if c.hasSecret() && (c.Certificates != "" || c.AnyClient) {
		problem("--secret-file excludes --tls and --any-client: the node issues its own certificates, " +
			"and applications need only ca.crt and a token")
	}
	if c.hasSecret() && c.IgnoreTokens {
		problem("--secret-file excludes --ignore-tokens: create a token with " +
			"`fanfold token create NAME --role admin --secret-file FILE`")
	}
	if c.Insecure && (c.hasSecret() || c.Certificates != "") {
		problem("--insecure excludes --secret-file and --tls: remove it, or FANFOLD_CONFIG_INSECURE")
	}
	if c.AnyClient && c.Certificates == "" && !c.hasSecret() {
		problem("accepting any client requires TLS: a node without certificates never asks for one")
	}
	if len(c.Peers) > 0 && len(c.Join) > 0 {
		problem("peers and join are mutually exclusive: a node either bootstraps a cluster or joins one")
	}
	all = append(all, c.peerProblems()...)
	if c.TimeoutMultiplier < 1 || c.TimeoutMultiplier > 20 {
		problem("timeout multiplier %d: must be from 1 to 20", c.TimeoutMultiplier)
	}
	if c.HeartbeatTimeout < 10*time.Millisecond || c.ElectionTimeout < c.HeartbeatTimeout ||
		c.LeaseTimeout > c.HeartbeatTimeout || c.LeaseTimeout < 5*time.Millisecond {
		problem("invalid timeouts: heartbeat %v (at least 10ms), election %v (at least the heartbeat timeout), lease "+
			"%v (from 5ms to the heartbeat timeout)",
			c.HeartbeatTimeout, c.ElectionTimeout, c.LeaseTimeout)
	}
	if c.StallTimeout < 100*time.Millisecond {
		problem("stall timeout %v: must be at least 100ms", c.StallTimeout)
	}
	if c.StateCheckInterval > 0 && c.StateCheckInterval < time.Second {
		problem("state check interval %v: must be at least 1s", c.StateCheckInterval)
	}
	if c.LogBytes < 1<<20 {
		problem("log size of %d bytes: must be at least 1 MiB", c.LogBytes)
	}
	if c.LogCacheEntries < 1 {
		problem("log cache of %d entries: must be at least 1", c.LogCacheEntries)
	}
	return all
}

func (c *Config) peerProblems() (all []error) {
	seen, self := map[string]bool{}, false
	for _, p := range c.Peers {
		if !nodeIDPattern.MatchString(p.ID) || seen[p.ID] {
			all = append(all, fmt.Errorf("cluster: peer %q: each peer needs a valid, unique ID", p.ID))
		}
		seen[p.ID] = true
		self = self || p.ID == c.NodeID
		for _, a := range []string{p.RaftAddress, p.APIAddress} {
			if err := checkAddress(a); err != nil {
				all = append(all, fmt.Errorf("cluster: peer %q: %v", p.ID, err))
			}
		}
	}
	if len(c.Peers) > 0 && !self {
		all = append(all, fmt.Errorf("cluster: the peers must include this node, %q: correct its ID, or add it to --peers. "+
			"An empty node that finds the other peers running joins their cluster", c.NodeID))
	}
	return all
}

func checkAddress(address string) error {
	if _, _, err := net.SplitHostPort(address); err != nil || strings.Contains(address, "/") {
		return fmt.Errorf("%q is not of the form host:port", address)
	}
	return nil
}

// plan divides the node's file descriptors and memory.
func (c *Config) plan() resourcelimit.Plan { return resourcelimit.NewPlan(c.OpenFiles, c.MemoryBytes) }

// peer returns this node's own entry in Peers.
func (c *Config) peer() (Peer, bool) {
	for _, p := range c.Peers {
		if p.ID == c.NodeID {
			return p, true
		}
	}
	return Peer{}, false
}

// The data directory contains LOCK, node.json and state/ (internal/datadir), and raft/
// (internal/logstore).
func (c *Config) raftDir() string  { return filepath.Join(c.DataDir, datadir.RaftSubdir) }
func (c *Config) stateDir() string { return c.FS.PathJoin(c.DataDir, datadir.StateSubdir) }
