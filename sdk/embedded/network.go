package embedded

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"

	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// noAddress is recorded for a port that the node does not have. A server that opens the directory
// probes the recorded address, and this one fails without a lookup and without reaching a stranger.
const noAddress = "127.0.0.1:0"

// network connects the application to its node: in memory, or over the port if there is one.
type network struct {
	address  string
	listener net.Listener
	pipes    *pipenet.Network // nil with a port
}

func listen(address string, logger *slog.Logger) (*network, error) {
	if address == "" {
		pipes := pipenet.New()
		listener, err := pipes.Listen(noAddress)
		return &network{noAddress, listener, pipes}, err
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	own := *listener.Addr().(*net.TCPAddr)
	if !own.IP.IsLoopback() {
		logger.Warn("OPEN TO THE NETWORK: traffic is not encrypted, and without tokens anyone who can reach this address can "+
			"read and change everything", "address", own.String())
	}
	if own.IP.IsUnspecified() {
		own.IP = net.IPv4(127, 0, 0, 1)
	}
	return &network{address: own.String(), listener: listener}, nil
}

func (n *network) dial(ctx context.Context, kind, address string) (net.Conn, error) {
	switch {
	case address != n.address:
		return nil, fmt.Errorf("an embedded node cannot reach other nodes, such as %s: run it with `fanfold server`", address)
	case n.pipes != nil:
		return n.pipes.Dialer("application")(ctx, kind, address)
	}
	return new(net.Dialer).DialContext(ctx, kind, address)
}

// transport returns a transport that sends every request to the node.
func (n *network) transport() http.RoundTripper {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true) // its flow control limits what a connection in memory buffers
	dial := func(ctx context.Context, kind, _ string) (net.Conn, error) { return n.dial(ctx, kind, n.address) }
	return &http.Transport{DialContext: dial, Protocols: protocols}
}

// close ends the connections in memory, so that the node need not wait for them.
func (n *network) close() {
	if n.pipes != nil {
		n.pipes.Kill("application")
	}
}
