package cluster

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/cluster/internal/api"
	"github.com/fanfold/fanfold/cluster/internal/connrecycle"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/exit"
	"github.com/fanfold/fanfold/cluster/internal/raftadapter"
	"github.com/fanfold/fanfold/cluster/internal/resourcelimit"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// openListeners opens both ports, so that a port in use is reported before anything starts.
func (n *Node) openListeners() (err error) {
	c := &n.cfg
	if p, ok := c.peer(); ok {
		c.RaftAdvertise = cmp.Or(c.RaftAdvertise, n.peerAddress(p.RaftAddress, c.RaftAddress, n.identity.ListenedRaft))
		c.APIAdvertise = cmp.Or(c.APIAdvertise, n.peerAddress(p.APIAddress, c.APIAddress, n.identity.ListenedAPI))
	}
	n.anyRaftPort = strings.HasSuffix(cmp.Or(c.RaftAdvertise, c.RaftAddress), ":0")
	n.api = c.APIListener
	if n.api == nil {
		if n.api, err = net.Listen("tcp", c.APIAddress); err != nil {
			return fmt.Errorf("cluster: the API cannot listen: %w; choose another address", err)
		}
	}
	n.closers = append(n.closers, func() error { return ignoreClosed(n.api.Close()) })
	if c.APIAdvertise, err = advertised(c.APIAdvertise, n.api.Addr()); err != nil {
		return fmt.Errorf("cluster: API: %w", err)
	}
	if c.RaftTransport != nil {
		return nil
	}
	if n.raftListener, err = c.listenRaft("tcp", c.RaftAddress); err != nil {
		return fmt.Errorf("cluster: Raft cannot listen: %w; choose another address", err)
	}
	first := n.raftListener
	n.closers = append(n.closers, func() error { return ignoreClosed(first.Close()) })
	c.RaftAddress = n.raftListener.Addr().String() // where later instances listen again
	if c.RaftAdvertise, err = advertised(c.RaftAdvertise, n.raftListener.Addr()); err != nil {
		return fmt.Errorf("cluster: Raft: %w", err)
	}
	n.self = ServerAddress(c.RaftAdvertise, c.APIAdvertise)
	return nil
}

// peerAddress returns the address that a bootstrap peer advertises by default. That is the one in
// its entry of Peers, which may be a name, a proxy or a public address in front of the listener.
// But an entry on which the node has listened itself is none of those: if the node listens
// elsewhere, it has moved.
func (n *Node) peerAddress(listed, listens, listened string) string {
	host, port, _ := net.SplitHostPort(listens)
	if listed != listened || n.identity.Cluster == "" || host == "" || port == "0" || net.ParseIP(host).IsUnspecified() {
		return listed
	}
	return listens
}

// noteListened records in id which addresses of its entry in Peers a node listens on, for
// peerAddress. c is the configuration before the ports were opened.
func noteListened(id *datadir.Identity, c *Config) {
	p, ok := c.peer()
	if ok && p.RaftAddress == c.RaftAddress {
		id.ListenedRaft = p.RaftAddress
	}
	if ok && p.APIAddress == c.APIAddress {
		id.ListenedAPI = p.APIAddress
	}
}

// advertised returns the address that others dial. A listener on all interfaces has no default.
func advertised(address string, listening net.Addr) (string, error) {
	if address != "" {
		return address, nil
	}
	if tcp, ok := listening.(*net.TCPAddr); ok && tcp.IP.IsUnspecified() {
		err := fmt.Errorf("the listener on %s accepts on all interfaces; set an address to advertise to other nodes", listening)
		return "", exit.Mark(err, ErrConfig)
	}
	return listening.String(), nil
}

// openTransport creates the transport of the next Raft instance.
func (n *Node) openTransport() (raft.Transport, error) {
	if n.cfg.RaftTransport != nil {
		return n.cfg.RaftTransport()
	}
	listener := n.raftListener
	n.raftListener = nil
	if listener == nil {
		var err error
		if listener, err = n.cfg.listenRaft("tcp", n.cfg.RaftAddress); err != nil {
			return nil, fmt.Errorf("cluster: Raft cannot listen: %w", err)
		}
	}
	layer := transport.NewStreamLayer(listener, n.cfg.DialRaft, n.self, n.ClusterID)
	layer.AdmitsCluster = n.admitsCluster
	layer.OnPeerClosed = n.notePeerClosed
	layer.LimitHandshakes(n.cfg.plan().Handshakes)
	if n.secure != nil {
		layer.TLS, layer.IDAt, layer.IsMember = n.secure, n.idAt, n.isMember
	}
	return transport.NewRaft(layer, raftadapter.NewLogger(n.logger)), nil
}

// newServer creates the API server. With TLS, it identifies callers by their certificates.
func (n *Node) newServer(handler http.Handler) *http.Server {
	if n.secure != nil && !n.cfg.AnyClient && !n.cfg.hasSecret() {
		handler = api.Guard(handler)
	}
	server := newHTTPServer(n.handover.countPolls(handler))
	server.ErrorLog = slog.NewLogLogger(n.logger.Handler(), slog.LevelWarn)
	n.connections = resourcelimit.NewConnections(n.cfg.plan())
	server.ConnState = n.connections.ConnState
	if n.secure == nil {
		return server
	}
	server.Protocols.SetHTTP2(true)
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		secured, ok := conn.(*tls.Conn)
		if !ok {
			return ctx
		}
		return api.Connected(ctx, n.callerOf(secured.ConnectionState().PeerCertificates))
	}
	return server
}

// callerOf identifies the client of an API connection by its certificates.
func (n *Node) callerOf(chain []*x509.Certificate) api.Caller {
	who, err := n.secure.Identify(chain)
	if err != nil {
		return api.Caller{Wrong: err.Error()}
	}
	return api.Caller{Identity: who}
}

// newPlainServer tells clients without TLS that the port requires it.
func newPlainServer() *http.Server {
	s := newHTTPServer(api.PlainRefused())
	s.IdleTimeout, s.MaxHeaderBytes = transport.HandshakeTimeout, 64<<10
	return s
}

func newHTTPServer(handler http.Handler) *http.Server {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{
		Handler: handler, Protocols: protocols, ReadHeaderTimeout: 5 * time.Second, IdleTimeout: 2 * time.Minute,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: 1000,
			// Pings end the streams of a client whose host has vanished.
			SendPingTimeout: 15 * time.Second, PingTimeout: 15 * time.Second, WriteByteTimeout: wire.WriteTimeout,
		},
	}
}

// newHTTPClient creates the HTTP/2 client for calls to other nodes, over DialAPI. Pings end calls
// to a frozen node. URLs use http:// even with TLS, because the connection is encrypted below HTTP.
func newHTTPClient(cfg Config, secure *transport.TLS) *http.Client {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Client{Transport: &http.Transport{
		Protocols: protocols,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			conn, err := cfg.DialAPI(ctx, address)
			if err != nil || secure == nil {
				return conn, err
			}
			ctx, cancel := context.WithTimeout(ctx, transport.HandshakeTimeout)
			defer cancel()
			return secure.DialNode(ctx, conn, "", certs.HTTP2)
		},
		IdleConnTimeout: time.Minute,
		HTTP2: &http.HTTP2Config{
			SendPingTimeout: 5 * time.Second, PingTimeout: 5 * time.Second,
			// A follower holds this much for each relayed client that does not read.
			MaxReceiveBufferPerStream: cfg.plan().RelayBytes,
		},
	}}
}

// serveAPI serves until ctx is done, and then gives calls in flight a grace period. A failed
// listener stops the node.
func (n *Node) serveAPI(ctx context.Context) error {
	n.server.BaseContext = func(net.Listener) context.Context { return api.WhileServing(ctx) }
	if n.cfg.hasSecret() {
		defer n.startDrainer(ctx)()
	}
	failed := make(chan error, 1)
	if n.secure == nil {
		go func() { failed <- n.server.Serve(n.connections.Listen(n.api)) }()
	} else {
		go func() { failed <- n.serveSecure() }()
	}
	select {
	case err := <-failed:
		err = fmt.Errorf("cluster: cannot serve the API: %w", err)
		n.stop(err)
		_ = n.server.Close() // accepted connections would outlive the node
		return err
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), n.cfg.gracePeriod())
	defer cancel()
	if n.server.Shutdown(grace) != nil {
		_ = n.server.Close() // only streams whose clients do not read remain
	}
	<-failed
	return nil
}

func (c *Config) gracePeriod() time.Duration {
	if c.Private {
		return 0 // net/http would wait half a second for each stream that has just ended
	}
	return 3 * time.Second
}

// startDrainer makes clients verify this node again when it drops a secret.
func (n *Node) startDrainer(ctx context.Context) (stop func()) {
	policy := connrecycle.Policy{Drain: n.secure.MayTrustDroppedSecret, Replace: n.secure.NeedsOlderSecret}
	drainer := connrecycle.Attach(n.server, policy)
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { drainer.Run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// serveSecure serves TLS clients, and answers plaintext clients with an error message.
func (n *Node) serveSecure() error {
	mux := transport.NewMux(n.connections.Listen(n.api), n.secure)
	plain := newPlainServer()
	plain.ConnState = n.server.ConnState
	var served errgroup.Group
	served.Go(mux.Run)
	served.Go(func() error { return plain.Serve(mux.Plain) })
	err := n.server.Serve(mux.Encrypted) // ends when the listener fails, or by Shutdown
	return errors.Join(err, plain.Close(), mux.Encrypted.Close(), served.Wait())
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}
